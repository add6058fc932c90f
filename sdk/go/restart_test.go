// SPDX-License-Identifier: Apache-2.0

package goferbroke

import (
	"fmt"
	"testing"
	"time"
)

func TestRestartEventComesOnceWithTagsAndNewAddress(t *testing.T) {
	tags := map[string]string{"role": "db", "draining": "true"}
	observer := start(t, Config{Name: "observer"})
	events := subscribe(t, observer)
	// The tags race with the event, so one restart proves little.
	for count, want := 0, EventMemberJoined; count < 20 && !t.Failed(); count, want = count+1, EventMemberRestarted {
		db := start(t, Config{Name: "db", Seeds: seeds(observer), Tags: tags})
		generation := member(t, db, "db").Generation
		event := receive(t, events)
		for event.Member != "db" || event.Generation != generation {
			event = receive(t, events)
		}
		equal(t, []any{event.Kind, event.Address, member(t, observer, "db").Tags}, []any{want, seeds(db)[0], tags})
		must(t, db.WaitSynced(testContext(t)))
		must(t, db.Stop(testContext(t)))
		for event.Status != Left {
			if event = receive(t, events); event.Kind == EventMemberRestarted {
				t.Error("the restart was reported twice")
			}
		}
	}
}

func TestWatchReportsExpiryOfDepartedOwner(t *testing.T) {
	for _, end := range []string{"leaves", "crashes"} {
		leaves := end == "leaves"
		t.Run(end, func(t *testing.T) {
			t.Parallel()
			router, service := pair(t)
			changes, err := router.Watch(testContext(t), Selector{KeyGroup: "services"})
			must(t, err)
			must(t, service.SetWithTTL("services", "address", "b:80", 2*time.Second))
			equal(t, receive(t, changes).Kind, ChangeSet)
			if leaves {
				must(t, service.Leave(testContext(t)))
			}
			must(t, service.Close())
			eventually(t, "the value has expired", func() bool { return errorOf(router.Get("b", "services", "address")) != nil })
			select {
			case change := <-changes:
				equal(t, []any{change.Kind, change.Member, change.Value}, []any{ChangeDeleted, "b", "b:80"})
			case <-time.After(5 * time.Second): // The promise is 1 s. The rest is for a busy machine.
				t.Error("the watch did not report the expiry")
			}
		})
	}
}

func TestRestartWithDataDirectoryGivesWatcherNoEvent(t *testing.T) {
	const count = 500
	config := Config{Name: "owner", DataDirectory: t.TempDir()}
	observer := start(t, Config{Name: "observer"})
	owner := join(t, observer, config)
	for i := 0; i < count; i++ {
		must(t, owner.Set("g", fmt.Sprint(i), i))
	}
	eventually(t, "all values have arrived", func() bool {
		values, err := observer.List(Selector{KeyGroup: "g"})
		return err == nil && len(values) == count
	})
	// The watch begins with versions of the first generation, which later changes must not be compared with.
	changes, err := observer.Watch(testContext(t), Selector{KeyGroup: "g"})
	must(t, err)
	for i := 0; i < count; i++ {
		receive(t, changes)
	}
	expect := func(kind ChangeKind, key string, value any) {
		t.Helper()
		change := receive(t, changes)
		equal(t, []any{change.Kind, change.Key, change.Value}, []any{kind, key, value})
	}

	for _, leaves := range []bool{true, false} {
		must(t, owner.Sync(testContext(t)))
		if leaves {
			must(t, owner.Leave(testContext(t)))
		}
		must(t, owner.Close())
		config.Seeds = seeds(observer)
		owner = start(t, config)
		generation := member(t, owner, "owner").Generation
		eventually(t, "reads give the new generation", func() bool {
			delta, err := observer.Get("owner", "g", "7")
			must(t, err)
			return delta.Generation == generation
		})
		must(t, owner.Set("g", "marker", leaves))
		expect(ChangeSet, "marker", leaves)
	}

	must(t, owner.Delete("g", "7"))
	expect(ChangeDeleted, "7", 7)
}

func TestSnapshotHidesChangesOfAnEarlierGeneration(t *testing.T) {
	delta := func(generation, version uint64) Delta {
		return Delta{Member: "a", Generation: generation, Key: "k", Version: version}
	}
	s := snapshot{}
	s.add(delta(2, 5))
	equal(t, s.covers(Change{ChangeSet, delta(1, 8)}), true)
	equal(t, s.covers(Change{ChangeDeleted, delta(1, 8)}), true)
	equal(t, s.covers(Change{ChangeSet, delta(3, 1)}), false)
}
