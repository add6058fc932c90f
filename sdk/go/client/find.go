package client

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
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

// findNode connects to the node with that name, or to any node for "", in the first folder that has one.
func findNode(ctx context.Context, folders []socketFolder, name string, o Options) (*Client, error) {
	var paths []string
	for _, folder := range folders {
		paths = append(paths, folder.describe())
		found := nodesIn(ctx, folder, name, o)
		if len(found) == 1 {
			return found[0], nil
		}
		var sockets []string
		for _, c := range found {
			sockets = append(sockets, c.socket.RemoteAddr().String())
			c.Close()
		}
		if len(found) > 1 {
			return nil, failure(ErrNoNode, "several nodes match; dial one of %s", strings.Join(sockets, ", "))
		}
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

func nodesIn(ctx context.Context, folder socketFolder, name string, o Options) (found []*Client) {
	// Another user could create the folder in /tmp and pose as a node.
	if owner, ok := soleWriter(os.Lstat(folder.path)); !ok || owner != folder.owner {
		return nil
	}
	files, _ := os.ReadDir(folder.path) // A folder that cannot be read has no usable socket.
	suffix := ".sock"
	if name != "" {
		suffix = "." + name + suffix
	}
	for _, file := range files {
		if !strings.HasSuffix(file.Name(), suffix) && !hashedSocket.MatchString(file.Name()) {
			continue
		}
		c, err := connect(ctx, "unix", filepath.Join(folder.path, file.Name()), o)
		if err != nil {
			continue // A node that was killed leaves its socket behind.
		}
		// Names may contain dots, so only WELCOME says whose socket this is.
		if name == "" || c.node == name {
			found = append(found, c)
		} else {
			c.Close()
		}
	}
	return found
}
