// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/kristianJW54/GoferBroke/sdk/go/catalog"
)

// The node's rules for the HTTP check of an announcement.
const (
	checkInterval     = 2 * time.Second
	checkTimeout      = 5 * time.Second
	checkFailureLimit = 2
	maxHealthPath     = 1024
)

type checkRunner int

const (
	runByNode   checkRunner = iota
	runByClient             // from the first node that does not run it, for the rest of the announcement
)

// A serverCheck requests Options.HealthPath from a server. There is no TCP check, because ServeListener itself sees
// its listener close.
type serverCheck struct {
	scheme   string // "http" or "https"
	path     string
	listener net.Addr
	runner   checkRunner // guarded by Announcement.turn
}

func (c *serverCheck) is(runner checkRunner) bool { return c != nil && c.runner == runner }

func isHealthPath(path string) bool {
	isForbidden := func(r rune) bool { return r < '!' || r > '~' || r == '#' }
	return strings.HasPrefix(path, "/") && len(path) <= maxHealthPath && strings.IndexFunc(path, isForbidden) < 0
}

// sendWithCheck returns ErrCheckRefused if the node does not run the check.
func (a *Announcement) sendWithCheck(ctx context.Context, conn *Client) error {
	runsChecks, err := conn.supports(ctx, "announce", "checks")
	if err != nil {
		return err
	}
	if !runsChecks {
		return failure(ErrCheckRefused, "the node is embedded in an application, or of release 0.5 or earlier")
	}
	fields := a.fields(conn)
	fields["checks"] = []request{{"kind": a.check.scheme, "path": a.check.path}}
	return a.sendFields(ctx, conn, fields)
}

// takeOverCheck waits for the first result. Announcing `starting` instead would interrupt an instance that is offered.
func (a *Announcement) takeOverCheck(reason error) {
	a.check.runner = runByClient
	if !a.isRunning() {
		return
	}
	a.task.client.options.Logger.Printf("goferbroke: the node does not check the server of %q, so this process does: %v", a.key, reason)
	state := checkState{health: catalog.Starting}.after(a.check.run(a.task.life))
	a.noteReport(state.health, state.output)
	go a.keepChecking(state)
}

func (a *Announcement) keepChecking(state checkState) {
	life := a.task.life
	started := time.Now()
	for sleep(life, checkInterval-time.Since(started)) == nil {
		started = time.Now()
		previous := state.health
		state = state.after(a.check.run(life))
		if state.health == previous {
			continue
		}
		if err := a.Report(life, state.health, state.output); err != nil && a.isRunning() {
			a.task.client.options.Logger.Printf("goferbroke: cannot report that %q is %s: %v", a.key, state.health, err)
		}
	}
}

type checkState struct {
	health   catalog.Health
	output   string
	failures int // in a row
}

func (s checkState) after(result error) checkState {
	if result == nil {
		return checkState{health: catalog.Healthy}
	}
	s.output = result.Error()
	s.failures++
	if s.failures >= checkFailureLimit {
		s.health = catalog.Failing
	}
	return s
}

// run makes one request on a new connection, without a proxy, and follows no redirect.
func (c *serverCheck) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	transport := http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, c.listener.Network(), c.listener.String())
		},
		TLSClientConfig:     &tls.Config{InsecureSkipVerify: true}, // The peer is this process.
		TLSHandshakeTimeout: checkTimeout,
		DisableKeepAlives:   true,
	}
	get, err := http.NewRequestWithContext(ctx, http.MethodGet, c.scheme+"://localhost"+c.path, nil)
	if err != nil {
		return err
	}
	response, err := transport.RoundTrip(get)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("GET %s got no answer within %v", c.path, checkTimeout)
	}
	if err != nil {
		return fmt.Errorf("GET %s failed: %w", c.path, err)
	}
	defer response.Body.Close()
	if response.StatusCode < 200 || response.StatusCode > 299 {
		return fmt.Errorf("GET %s got the status %d", c.path, response.StatusCode)
	}
	return nil
}
