// SPDX-License-Identifier: Apache-2.0

package client

import (
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/kristianJW54/GoferBroke/sdk/go/catalog"
	"github.com/kristianJW54/GoferBroke/sdk/go/internal/mirror"
)

// A serviceCopy has the instances of a followed service, and the lost ones to which a pick can fall back.
type serviceCopy struct {
	name        string // empty for all services
	task        *task
	allowsStale bool
	instances   *mirror.Map[mirror.Instance]

	mu   sync.RWMutex // guards lost, and lets an instance move between the two in one step
	lost mirror.Losses
}

// lossFields are what an element of services_watch says about lost instances.
type lossFields struct {
	LostMs *uint32 `json:"lost_ms"`
	Gone   []goneInstance
}

// A goneInstance was withdrawn. Without an ID, it stands for all instances of a member that has left.
type goneInstance struct{ Node, ID string }

func (s *serviceCopy) fill(conn *Client) error {
	defer s.instances.MarkStale()
	fields := request{}
	if s.name != "" {
		fields["name"] = s.name
	}
	f := newFeed(s.task, conn, s.instances)
	if s.allowsStale {
		f.allowStale("services", fields, decodeInstance)
	}
	named := map[string]bool{}
	receive := func(item json.RawMessage) error { return s.receive(f, named, item) }
	fields["lost"] = true
	err := conn.each(s.task.life, classMarked, "services_watch", fields, receive)
	if errors.Is(err, ErrBadRequest) {
		// A node of release 0.4 refuses the field.
		delete(fields, "lost")
		err = conn.each(s.task.life, classMarked, "services_watch", fields, receive)
	}
	return err
}

// receive collects in named the keys that the watch has mentioned before its sync.
func (s *serviceCopy) receive(f *feed[mirror.Instance], named map[string]bool, item []byte) error {
	e, err := decodeInstance(item)
	if err != nil {
		return err
	}
	var loss lossFields
	if err := unmarshal(item, &loss); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case e.event == "synced" && f.state != feedLive:
		s.carryOver(f.next, named, loss.Gone)
	case e.event != "set" && e.event != "deleted":
		return nil
	case loss.LostMs != nil:
		s.lost.Add(e.value, time.Duration(*loss.LostMs)*time.Millisecond)
	case f.state == feedCollecting && e.event == "set" && e.value.Health.IsOffered():
		// It stays a fallback until readers see that it is offered.
	default:
		delete(s.lost, e.key)
	}
	if f.state != feedLive {
		named[e.key] = true
	}
	f.apply(e)
	return nil
}

// carryOver keeps as lost what the old state had and the node knows nothing about.
func (s *serviceCopy) carryOver(next map[string]mirror.Instance, named map[string]bool, gone []goneInstance) {
	s.instances.Each(func(key string, i *mirror.Instance) {
		if !named[key] && i.Health.IsOffered() {
			s.lost.Add(*i, 0)
		}
	})
	isGone := map[goneInstance]bool{}
	for _, instance := range gone {
		isGone[instance] = true
	}
	for key, loss := range s.lost {
		hasEnded := isGone[goneInstance{loss.Member, loss.ID}] || isGone[goneInstance{Node: loss.Member}]
		if next[key].Health.IsOffered() || hasEnded && !named[key] {
			delete(s.lost, key)
		}
	}
}

func (s *serviceCopy) pick(options catalog.PickOptions) (catalog.Instance, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	chosen := mirror.PickTagged(s.instances, options.Tag)
	if chosen == nil {
		chosen = s.lost.Pick(options)
	}
	switch {
	case chosen != nil:
		return chosen.Instance, nil
	case s.instances.Age() == mirror.Never:
		return catalog.Instance{}, failure(ErrNotSynced, "no synced node has listed the service %q yet", s.name)
	case options.Tag != "":
		return catalog.Instance{}, failure(ErrNotFound, "the service %q has no healthy instance with the tag %q", s.name, options.Tag)
	}
	return catalog.Instance{}, failure(ErrNotFound, "the service %q has no healthy instance", s.name)
}
