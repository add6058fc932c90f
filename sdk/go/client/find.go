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

func socketFolders() []string {
	var folders []string
	if runtime := os.Getenv("XDG_RUNTIME_DIR"); filepath.IsAbs(runtime) {
		folders = append(folders, filepath.Join(runtime, "goferbroke"))
	}
	user := os.Geteuid()
	folders = append(folders, fmt.Sprintf("/run/user/%d/goferbroke", user))
	if user == 0 {
		folders = append(folders, "/run/goferbroke")
	}
	return append(folders, fmt.Sprintf("/tmp/goferbroke-%d", user))
}

// findNode connects to the node with that name, or to any node for "", in the first folder that has one.
func findNode(ctx context.Context, folders []string, name string, o Options) (*Client, error) {
	for _, folder := range folders {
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
	return nil, failure(ErrNoNode, "%s answers in %s; give a socket path or HOST:PORT", what, strings.Join(folders, ", "))
}

func nodesIn(ctx context.Context, folder, name string, o Options) (found []*Client) {
	// Another user could create the folder in /tmp and pose as a node.
	if info, err := os.Lstat(folder); err != nil || !info.IsDir() || !isPrivate(info) {
		return nil
	}
	files, _ := os.ReadDir(folder) // A folder that cannot be read has no usable socket.
	suffix := ".sock"
	if name != "" {
		suffix = "." + name + suffix
	}
	for _, file := range files {
		if !strings.HasSuffix(file.Name(), suffix) && !hashedSocket.MatchString(file.Name()) {
			continue
		}
		c, err := connect(ctx, "unix", filepath.Join(folder, file.Name()), o)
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
