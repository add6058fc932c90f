// SPDX-License-Identifier: Apache-2.0

package client

import (
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// sharedRows reads a section of a table that all languages share. A null becomes an empty string.
func sharedRows[Row any](t *testing.T, file, section string) (rows []Row) {
	text, err := os.ReadFile("../../../Tests/" + file)
	if errors.Is(err, os.ErrNotExist) {
		t.Skip("Tests is only in the repository")
	}
	check(t, err)
	var sections map[string]json.RawMessage
	check(t, json.Unmarshal(text, &sections))
	check(t, json.Unmarshal(sections[section], &rows))
	equal(t, len(rows) > 0, true)
	return rows
}

func TestTokenFilesGiveTheListedToken(t *testing.T) {
	p := place{t: t, folder: t.TempDir()}
	for _, row := range sharedRows[struct{ Name, Text, Token string }](t, "Vectors/clients.json", "token_files") {
		p.write("token", row.Text)
		token, err := readToken(p.path("token"))
		if token != row.Token || errors.Is(err, ErrUnauthorized) != (row.Token == "") {
			t.Errorf("%s: got %q and the error %v, want %q", row.Name, token, err, row.Token)
		}
	}
}

func TestAddressesHaveTheListedKind(t *testing.T) {
	kinds := map[string]targetKind{"name": targetName, "path": targetPath, "tcp": targetTCP}
	for _, row := range sharedRows[struct{ Name, Address, Kind string }](t, "Vectors/clients.json", "addresses") {
		target, err := parseTarget(strings.ReplaceAll(row.Address, "PORT", "7081"))
		kind, isValid := kinds[row.Kind]
		if isValid && (err != nil || target.kind != kind) || !isValid && !errors.Is(err, ErrInvalidArgument) {
			t.Errorf("%s: got %v and the error %v, want the kind %q", row.Name, target, err, row.Kind)
		}
	}
}

func TestSearchesFindTheListedNode(t *testing.T) {
	t.Parallel()
	type search struct {
		Name, Wanted, Found string
		Folders             [][]string
	}
	rows := sharedRows[search](t, "Vectors/clients.json", "searches")
	p, ctx := newPlace(t), testContext(t)
	stale, err := net.ListenUnix("unix", &net.UnixAddr{Name: p.path("a.stale")})
	check(t, err)
	stale.SetUnlinkOnClose(false)
	check(t, stale.Close())
	// Each node starts once, with its socket outside the searched folders.
	socketOf := func(socket string) string {
		if _, err := os.Stat(p.path(socket)); err != nil {
			_, name, _ := strings.Cut(socket, ".")
			p.start(name, "--client-socket", p.path(socket))
			check(t, errorOf(dial(t, p.path(socket), nil).SetTags(ctx, map[string]string{"socket": socket})))
		}
		return p.path(socket)
	}
	for number, row := range rows {
		var folders []socketFolder
		for index, sockets := range row.Folders {
			folder := p.path(strconv.Itoa(number) + "-" + strconv.Itoa(index))
			check(t, os.Mkdir(folder, 0o700))
			for _, socket := range sockets {
				check(t, os.Link(socketOf(socket), filepath.Join(folder, socket+".sock")))
			}
			folders = append(folders, socketFolder{folder, os.Geteuid()})
		}
		var tags map[string]string
		c, err := findNode(ctx, folders, row.Wanted, Options{})
		if err == nil {
			tags, err = c.Tags(ctx)
			c.Close()
		}
		if tags["socket"] != row.Found || errors.Is(err, ErrNoNode) != (row.Found == "") {
			t.Errorf("%s: got %q and the error %v, want %q", row.Name, tags["socket"], err, row.Found)
		}
	}
}

func TestListedWritesThatWaitAreConfirmed(t *testing.T) {
	type write struct{ Name, Call, Group, Key, Value, Wait, Error string }
	rows := sharedRows[write](t, "conformance/refusals.json", "cases")
	ctx, beside, _ := oneNode(t)
	standIn := NewStandIn()
	defer standIn.Close()
	waits := map[string]int{"all": AllMembers, "majority": Majority}
	for label, c := range map[string]*Client{"node": beside, "stand-in": standIn.Client()} {
		for _, row := range rows {
			if row.Wait == "" {
				continue
			}
			options := &WriteOptions{Wait: waits[row.Wait]}
			var receipt *Receipt
			var err error
			if row.Call == "set_shared" {
				receipt, err = c.SetShared(ctx, row.Group, row.Key, row.Value, options)
			} else {
				receipt, err = c.DeleteShared(ctx, row.Group, row.Key, options)
			}
			var refusal *Error
			isConfirmed := row.Error == "" && err == nil && receipt != nil
			if isRefused := errors.As(err, &refusal) && refusal.Code == row.Error; !isConfirmed && !isRefused {
				t.Errorf("%s: the %s gave %v and the error %v, want the error %q", row.Name, label, receipt, err, row.Error)
			}
		}
	}
}
