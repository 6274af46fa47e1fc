package delivery

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// TestMessagesDuringPartition publishes at node c while it cannot reach the subscriber at b. That
// subscriber must get all messages in order, or be disconnected.
func TestMessagesDuringPartition(t *testing.T) {
	for name, test := range map[string]struct {
		isolated string
		lasts    time.Duration
		logged   bool // The first message comes from a shard.
		stays    bool
	}{
		"the sender is cut off":     {isolated: "c", lasts: 20 * time.Second, stays: true},
		"the sender stays cut off":  {isolated: "c", lasts: 2 * holdLimit},
		"a shard's message is late": {isolated: "c", lasts: 20 * time.Second, logged: true},
		"the receiver is cut off":   {isolated: "b", lasts: 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := startNodes(t, "a", "b", "c")
				receiver, sender := nodes[1], nodes[2]
				sender.net.Isolate(test.isolated)
				time.AfterFunc(test.lasts, func() { sender.net.Rejoin(test.isolated) })
				if test.logged {
					sender.hub.Emit(Position{Group: 1, Index: 7}, true, Published, nil, nil)
				}
				began, want := time.Now(), []string{"first", "second", "third"}
				for _, payload := range want {
					sender.hub.Publish(Published, []byte("channel"), []byte(payload))
				}
				if took := time.Since(began); took > ackLimit+2*heartbeat {
					t.Errorf("the publisher has waited for %v", took)
				}
				time.Sleep(test.lasts + 3*ackLimit)
				synctest.Wait()
				if receiver.disconnected.Load() == test.stays || test.stays && !slices.Equal(receiver.received, want) {
					t.Errorf("the subscriber has received %q; disconnected: %v", receiver.received, receiver.disconnected.Load())
				}
			})
		})
	}
}

// TestShortPartitions lets a sender return at any time around a batch's time limit.
func TestShortPartitions(t *testing.T) {
	for lasts := time.Second; lasts < 2*ackLimit; lasts += 70 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			nodes := startNodes(t, "a", "b", "c")
			receiver, sender := nodes[1], nodes[2]
			sender.net.Isolate("c")
			time.AfterFunc(lasts, func() { sender.net.Rejoin("c") })
			sender.hub.Publish(Published, []byte("channel"), []byte("late"))
			time.Sleep(4 * ackLimit)
			synctest.Wait()
			if receiver.disconnected.Load() || !slices.Equal(receiver.received, []string{"late"}) {
				t.Errorf("after %v, the subscriber has received %q; disconnected: %v", lasts, receiver.received, receiver.disconnected.Load())
			}
		})
	}
}
