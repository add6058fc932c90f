// SPDX-License-Identifier: Apache-2.0

package follow

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"reflect"
	"testing"

	"github.com/kristianJW54/GoferBroke/sdk/go/internal/mirror"
)

func scanned[T any](text string) (any, error) {
	var value T
	_, err := fmt.Sscan(text, &value)
	return value, err
}

// vectorValue reads a value in the notation of Tests/Vectors/clients.json.
func vectorValue(t *testing.T, valueType, text string) any {
	value, err := map[string]func(string) (any, error){
		"string": func(text string) (any, error) { return text, nil },
		"bytes":  func(text string) (any, error) { return hex.DecodeString(text) },
		"bool":   scanned[bool], "float64": scanned[float64],
		"int": scanned[int], "int8": scanned[int8], "uint8": scanned[uint8], "uint64": scanned[uint64],
	}[valueType](text)
	if err != nil {
		t.Fatal(err)
	}
	return value
}

// resultAs returns nil if the value does not fit, which Get logs.
func resultAs[T Type](stored any) any {
	values, fits := mirror.New[any](nil), true
	values.Replace(map[string]any{"k": stored})
	var fallback T
	if result := Get(NewGroup("g", values, func(string, ...any) { fits = false }), "k", fallback); fits {
		return result
	}
	return nil
}

func TestConversionsGiveTheListedResult(t *testing.T) {
	text, err := os.ReadFile("../../../Tests/Vectors/clients.json")
	if errors.Is(err, os.ErrNotExist) {
		t.Skip("Tests/Vectors is only in the repository")
	}
	var vectors struct {
		Conversions []struct {
			Type, Value, As string
			Result          *string
		}
	}
	if err := json.Unmarshal(text, &vectors); err != nil || len(vectors.Conversions) == 0 {
		t.Fatalf("no conversions were read: %v", err)
	}
	readers := map[string]func(any) any{
		"string": resultAs[string], "bytes": resultAs[[]byte], "bool": resultAs[bool], "int": resultAs[int], "float64": resultAs[float64],
	}
	for _, row := range vectors.Conversions {
		var want any
		if row.Result != nil {
			want = vectorValue(t, row.As, *row.Result)
		}
		if got := readers[row.As](vectorValue(t, row.Type, row.Value)); !reflect.DeepEqual(got, want) {
			t.Errorf("%s %q as %s: got %#v, want %#v", row.Type, row.Value, row.As, got, want)
		}
	}
}
