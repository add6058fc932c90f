package client

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"sort"
	"strings"
	"syscall"
	"time"
)

// A socket is named CLUSTER.NAME.sock, or by a hash if the names do not fit into a path.
var hashedSocket = regexp.MustCompile(`^[0-9a-f]{32}\.sock$`)

// A socketFolder is searched only if this user owns it and nobody else can write to it.
type socketFolder struct {
	path  string
	owner int
}

func socketFolders() []socketFolder {
	var folders []socketFolder
	user := os.Geteuid()
	add := func(path string) { folders = append(folders, socketFolder{path, user}) }
	if runtime := os.Getenv("XDG_RUNTIME_DIR"); filepath.IsAbs(runtime) {
		add(filepath.Join(runtime, "goferbroke"))
	}
	add(fmt.Sprintf("/run/user/%d/goferbroke", user))
	if user == 0 {
		add("/run/goferbroke")
	}
	add(fmt.Sprintf("/tmp/goferbroke-%d", user))
	if service, ok := serviceFolder("/run", user); ok {
		folders = append(folders, service)
	}
	return folders
}

// serviceFolder returns the folder of gofer.service. Users other than the service's and root get the
// folder that only the group gofer-clients can read. It trusts the owner
// of the service's runtime directory only if nobody but root can have created that.
func serviceFolder(run string, user int) (socketFolder, bool) {
	if owner, ok := soleWriter(os.Stat(run)); !ok || owner != 0 {
		return socketFolder{}, false
	}
	owner, ok := soleWriter(os.Lstat(filepath.Join(run, "gofer")))
	name := "clients"
	if user == 0 || user == owner {
		name = "goferbroke"
	}
	return socketFolder{filepath.Join(run, "gofer", name), owner}, ok
}

// otherNodesWait is how long a search that has found a node waits for the remaining sockets, whose process may be stopped.
const otherNodesWait = 2 * time.Second

// findNode connects to the only node with that name, or to the only node at all for "". It never chooses between two,
// because they may belong to different clusters.
func findNode(ctx context.Context, folders []socketFolder, name string, o Options) (*Client, error) {
	found, silent := dialSockets(ctx, listSockets(folders, name), name, o)
	// Without a name, a node that does not answer may be the one that is meant.
	if len(found) == 1 && (name != "" || len(silent) == 0) {
		return found[0], nil
	}
	if len(found) > 0 {
		sockets := silent
		for _, c := range found {
			sockets = append(sockets, c.socket.RemoteAddr().String())
			c.Close()
		}
		sort.Strings(sockets)
		return nil, failure(ErrNoNode, "several nodes match; dial one of %s", strings.Join(sockets, ", "))
	}
	var paths []string
	for _, folder := range folders {
		paths = append(paths, folder.describe())
	}
	what := "no node"
	if name != "" {
		what = fmt.Sprintf("no node named %q", name)
	}
	return nil, failure(ErrNoNode, "%s answers in %s; give a socket path or HOST:PORT", what, strings.Join(paths, ", "))
}

// describe returns the path, with advice if it is the service's folder and this user may not read it.
func (f socketFolder) describe() string {
	if filepath.Base(f.path) == "clients" {
		if _, err := os.ReadDir(f.path); os.IsPermission(err) {
			return f.path + " (no permission; add this user to its group, usually gofer-clients)"
		}
	}
	return f.path
}

// listSockets returns the sockets that may belong to a node with that name. Each comes once, although several paths
// may lead to its folder.
func listSockets(folders []socketFolder, name string) (paths []string) {
	suffix := ".sock"
	if name != "" {
		suffix = "." + name + suffix
	}
	var seen []os.FileInfo
	isNew := func(path string) bool {
		socket, err := os.Stat(path)
		if err != nil {
			return false
		}
		for _, other := range seen {
			if os.SameFile(socket, other) {
				return false
			}
		}
		seen = append(seen, socket)
		return true
	}
	for _, folder := range folders {
		// Another user could create the folder in /tmp and pose as a node.
		if owner, ok := soleWriter(os.Lstat(folder.path)); !ok || owner != folder.owner {
			continue
		}
		files, _ := os.ReadDir(folder.path) // A folder that cannot be read has no usable socket.
		for _, file := range files {
			path := filepath.Join(folder.path, file.Name())
			if (strings.HasSuffix(file.Name(), suffix) || hashedSocket.MatchString(file.Name())) && isNew(path) {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// dialSockets returns the nodes with that name, and the sockets whose process has not admitted the client. It dials all
// at once, so that a stopped node does not hide the others.
func dialSockets(ctx context.Context, paths []string, name string, o Options) (found []*Client, silent []string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		path   string
		client *Client
		err    error
	}
	results := make(chan result)
	for _, path := range paths {
		go func(path string) {
			c, err := connect(ctx, "unix", path, o)
			results <- result{path, c, err}
		}(path)
	}
	for range paths {
		switch r := <-results; {
		case errors.Is(r.err, syscall.ECONNREFUSED), errors.Is(r.err, os.ErrNotExist), errors.Is(r.err, os.ErrPermission):
			// A node that was killed leaves its socket behind, and a forbidden socket is not this user's node.
		case r.err != nil:
			silent = append(silent, r.path)
		case name == "" || r.client.node == name: // Names may contain dots, so only WELCOME says whose socket this is.
			found = append(found, r.client)
			defer time.AfterFunc(otherNodesWait, cancel).Stop()
		default:
			r.client.Close()
		}
	}
	return found, silent
}
