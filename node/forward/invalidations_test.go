package forward

import (
	"bytes"
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/test/poll"
)

// flushCounter counts how often all keys are invalidated.
type flushCounter struct {
	fsm.Tracker
	flushes atomic.Int32
}

func (c *flushCounter) Replaced() { c.flushes.Add(1) }

func TestRenewalOfExpiredSubscription(t *testing.T) {
	withPrimary(t, func(t *testing.T, follower, primary *fakeNode) {
		f, clients := follower.fw.Group(), &flushCounter{}
		follower.fw.opt.Tracker = clients
		primary.fw.Group().Lead()
		renew := func(flushes int32) uint64 {
			t.Helper()
			err := f.subscribe(f.Leader(), 0)
			if got := clients.flushes.Swap(0); err != nil || got != flushes {
				t.Errorf("%d flushes, want %d: %v", got, flushes, err)
			}
			return f.invalidations.numberFor(primary.id)
		}
		expired := renew(1)
		renew(0)
		time.Sleep(2 * subscriptionTTL)
		if number := renew(1); number == expired || primary.fw.Group().subscribers.of(follower.id, number) == nil {
			t.Error("there is no new subscription")
		}
	})
}

func TestHungPrimaryDelaysNoOtherRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newFakes(t, 3)
		defer closeFakes(nodes)
		n, hung, healthy := nodes[0], nodes[1], nodes[2]
		for i, id := range []uint32{First, First + 1} {
			n.m.Groups[id], n.m.Slots[i] = &slots.Group{ID: id}, id
		}
		n.leader.Store(hung)
		n.second, n.fw.opt.Tracker = healthy, &flushCounter{}
		healthy.fw.Of(First + 1).Lead()
		hung.mux.Handle(SvcSubscribe, func(context.Context, string, []byte) ([]byte, error) {
			<-hung.stopping
			return nil, nil
		})
		n.Spawn(func() { n.fw.keepSubscribed(func() bool { return true }) })
		for range 10 {
			if time.Sleep(renewEvery); !n.fw.Of(First+1).invalidations.freshFor(healthy.id, 2*renewEvery) {
				t.Fatal("the subscription at the healthy primary is not renewed")
			}
		}
	})
}

func TestLeavingSubscriberKeepsSuccessor(t *testing.T) {
	f := &Group{}
	s, old, next := &f.subscribers, &subscriber{of: f, node: "a", number: 1}, &subscriber{number: 3}
	s.set("a", old)
	s.mu.Lock()
	var leaving sync.WaitGroup
	leaving.Go(old.leave) // Waited for below.
	stacks := make([]byte, 1<<20)
	poll.True(t, time.Minute, "leave waits for the lock", func() bool {
		for stack := range bytes.SplitSeq(stacks[:runtime.Stack(stacks, true)], []byte("\n\n")) {
			if bytes.Contains(stack, []byte("[sync.Mutex.Lock")) && bytes.Contains(stack, []byte(".leave")) {
				return true
			}
		}
		return false
	})
	s.byNode.Store(&map[string]*subscriber{"a": next})
	s.mu.Unlock()
	if leaving.Wait(); s.of("a", next.number) != next {
		t.Error("the newer subscription was removed")
	}
}
