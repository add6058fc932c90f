// SPDX-License-Identifier: Apache-2.0

package follow

import (
	"encoding/json"
	"strconv"
	"testing"

	"github.com/kristianJW54/GoferBroke/sdk/go/catalog"
	"github.com/kristianJW54/GoferBroke/sdk/go/internal/mirror"
)

func TestZeroValuesAreEmpty(t *testing.T) {
	var value Value[bool]
	var group Group
	var service Service
	for _, c := range []Copy{value, group, service} {
		if c.Age() != Never || c.Changed() == nil || c.Close() != nil {
			t.Errorf("a zero %T is not an unfilled copy", c)
		}
	}
	_, err := service.Pick()
	if err == nil || value.Value() || Get(&group, "k", 7) != 7 || len(group.Snapshot())+len(service.Instances()) != 0 {
		t.Error("a zero value is not empty")
	}
}

func TestStatusAsJSON(t *testing.T) {
	values := mirror.New[any](nil)
	group := NewGroup("g", values, t.Logf)
	for _, want := range []string{`{"current":false,"age_seconds":null}`, `{"current":true,"age_seconds":0}`} {
		if got, err := json.Marshal(group.Status()); string(got) != want {
			t.Errorf("got %s and %v, want %s", got, err, want)
		}
		values.Replace(nil)
	}
}

func TestLossesAreBounded(t *testing.T) {
	losses := mirror.Losses{}
	losses.Add(mirror.Instance{}, mirror.MaxLostTime)
	if losses.Pick(catalog.PickOptions{Fallback: Never}) != nil {
		t.Error("a fallback lasted longer than the limit")
	}
	for id := 0; id < 1030; id++ {
		losses.Add(mirror.Instance{Instance: catalog.Instance{ID: strconv.Itoa(id)}}, 0)
	}
	if len(losses) != 1024 {
		t.Errorf("got %d losses, want 1,024", len(losses))
	}
}
