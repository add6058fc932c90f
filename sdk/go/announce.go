// SPDX-License-Identifier: Apache-2.0

package goferbroke

// #include "bridge.h"
import "C"

import (
	"fmt"
	"math"
	"sort"
	"time"

	"github.com/kristianJW54/GoferBroke/sdk/go/catalog"
)

// Announce adds a service instance to this node, or atomically replaces the one with the same ID.
// It lasts until it is withdrawn or the node stops. If the address and port stay the same, so do the
// states of its checks. Announcing never ends a drain. An error names the invalid field or the
// limit; a node may have 5,000 instances.
func (n *Node) Announce(definition catalog.Definition) error {
	op := fmt.Sprintf("announce %.64q", definition.Service)
	var given converter
	defer given.free()
	instance := given.instance(definition)
	if given.mistake != "" {
		return &Error{op, ErrInvalid, given.mistake}
	}
	return n.changeCatalog(op, func(_ *arena, info *C.gb_err_info) C.gb_err { return C.gb_node_announce(n.c, &instance, info) })
}

// Withdraw removes an instance of this node. It returns ErrNotFound if there is none with this ID.
func (n *Node) Withdraw(id string) error {
	return n.changeCatalog(fmt.Sprintf("withdraw %.64q", id), func(memory *arena, info *C.gb_err_info) C.gb_err {
		return C.gb_node_withdraw(n.c, memory.slice(id), info)
	})
}

// ReportHealth reports an instance of this node as Healthy, Warning, Starting or Failing, and renews
// its TTLs. Only a change of state causes gossip. All members can read the first 200 bytes of output.
func (n *Node) ReportHealth(id string, health catalog.Health, output string) error {
	return n.ReportCheck(id, "", health, output)
}

// ReportCheck is ReportHealth for one of the instance's checks.
func (n *Node) ReportCheck(id, check string, health catalog.Health, output string) error {
	return n.changeCatalog(fmt.Sprintf("report the health of %.64q", id), func(memory *arena, info *C.gb_err_info) C.gb_err {
		return C.gb_node_report_health(n.c, memory.slice(id), memory.slice(check), healthNumber(health), memory.slice(output), info)
	})
}

// DrainServices stops offering a service or an instance of this node, or all of them if name is
// empty. It also covers those that are announced later. It returns ErrNotFound for an unknown name.
func (n *Node) DrainServices(name string) error { return n.setDrained("drain services", name, true) }

// ResumeServices undoes DrainServices.
func (n *Node) ResumeServices(name string) error { return n.setDrained("resume services", name, false) }

func (n *Node) setDrained(op, name string, isDrained C.bool) error {
	return n.changeCatalog(op, func(memory *arena, info *C.gb_err_info) C.gb_err {
		return C.gb_node_drain_services(n.c, memory.slice(name), isDrained, info)
	})
}

// AnnounceRestart is for a node whose instances outlive its process; call it just before Stop. The
// members keep each instance as it is for grace, at most 5 minutes, or until a new process with this
// node's name announces it.
func (n *Node) AnnounceRestart(grace time.Duration) error {
	const op = "announce a restart"
	var given converter
	graceMs := given.milliseconds("grace", grace, C.GB_RESTART_GRACE_MAX_MS*time.Millisecond)
	if given.mistake != "" {
		return &Error{op, ErrInvalid, given.mistake}
	}
	return n.changeCatalog(op, func(_ *arena, info *C.gb_err_info) C.gb_err { return C.gb_node_announce_restart(n.c, graceMs, info) })
}

func (n *Node) changeCatalog(op string, change func(*arena, *C.gb_err_info) C.gb_err) error {
	if !n.enter() {
		return n.stoppedError(op)
	}
	defer n.exit()
	var memory arena
	defer memory.free()
	var info C.gb_err_info
	return n.checkWithInfo(op, change(&memory, &info), &info)
}

// healthNumber returns the library's number for a state. An unknown state gets one that the library refuses.
func healthNumber(health catalog.Health) (number C.uint8_t) {
	for number <= C.GB_HEALTH_UNREACHABLE && newHealth(number) != health {
		number++
	}
	return number
}

// A converter prepares values for C, and notes a number that would wrap around there.
type converter struct {
	arena
	mistake string
}

func (a *converter) number(what string, value int) C.uint16_t {
	if value < 0 || value > math.MaxUint16 {
		a.mistake = fmt.Sprintf("expected a %s from 1 to 65535, found %d", what, value)
	}
	return C.uint16_t(value)
}

// milliseconds rounds up, because 0 means "never".
func (a *converter) milliseconds(what string, value, limit time.Duration) C.uint32_t {
	if value < 0 || value > limit {
		a.mistake = fmt.Sprintf("expected a positive %s of at most %v, found %v", what, limit, value)
	}
	return C.uint32_t((value + time.Millisecond - 1) / time.Millisecond)
}

func (a *converter) instance(d catalog.Definition) C.gb_instance {
	const longest = math.MaxUint32 * time.Millisecond
	var tags []C.gb_slice
	for _, tag := range d.Tags {
		tags = append(tags, a.slice(tag))
	}
	var metadata []C.gb_tag
	for key, value := range d.Metadata {
		metadata = append(metadata, C.gb_tag{key: a.slice(key), value: a.slice(value)})
	}
	// In a map's random order, announcing the same definition again would be a change.
	sort.Slice(metadata, func(i, j int) bool { return goString(metadata[i].key) < goString(metadata[j].key) })
	var checks []C.gb_instance_check
	for _, check := range d.Checks {
		if check.Health == "" {
			check.Health = catalog.Starting
		}
		checks = append(checks, C.gb_instance_check{
			id: a.slice(check.ID), name: a.slice(check.Name), kind: a.slice(check.Kind),
			health: healthNumber(check.Health), output: a.slice(check.Output),
			ttl_ms: a.milliseconds("TTL", check.TTL, longest), grace_ms: a.milliseconds("grace", check.Grace, longest),
		})
	}
	return C.gb_instance{
		size: C.sizeof_gb_instance, service: a.slice(d.Service), id: a.slice(d.ID), address: a.slice(d.Address),
		port: a.number("port", d.Port), ttl_ms: a.milliseconds("TTL", d.TTL, longest),
		weight: a.number("weight", d.Weight), warning_weight: a.number("warning weight", d.WarningWeight),
		tags: arenaArray(&a.arena, tags), tag_count: C.uint32_t(len(tags)),
		metadata: arenaArray(&a.arena, metadata), metadata_count: C.uint32_t(len(metadata)),
		checks: arenaArray(&a.arena, checks), check_count: C.uint32_t(len(checks)),
	}
}
