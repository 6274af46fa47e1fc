package lending

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
)

// TestLostCompletion lets the members of a batch wait for a participant that has applied its
// write-back, and whose report is lost. Large messages between the nodes must not prolong the wait
// without limit, and the members must not wait one after the other.
func TestLostCompletion(t *testing.T) {
	const members = 10
	for name, c := range map[string]struct {
		hasReplies bool
		left       int // How many clients have disconnected.
		want       time.Duration
	}{
		"without replies":       {want: 2 * lockCheckInterval},
		"with replies":          {hasReplies: true, want: lockCheckInterval + longestWriteBack},
		"one client is waiting": {hasReplies: true, left: members - 1, want: lockCheckInterval + longestWriteBack},
		"all clients have left": {hasReplies: true, left: members, want: 2 * lockCheckInterval},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newReal(t, 3, 1)
				defer cluster.close()
				n := cluster.node(0)
				defer sendLargeMessages(t, cluster.node(1), n)()
				in := &inbox{prepared: &prepared{}}
				for i := range members {
					in.units = append(in.units, &fsm.Unit{Abandoned: func() bool { return i < c.left }})
				}
				began := time.Now()
				for range members {
					if n.l.await(in, &fsm.Loan{Group: 1}, c.hasReplies) {
						t.Error("the lost report counts as received")
					}
				}
				if took := time.Since(began); (took - c.want).Abs() > time.Second {
					t.Errorf("the waits took %v, want %v", took, c.want)
				}
			})
		})
	}
}

// sendLargeMessages sends one message per second until stop is called.
func sendLargeMessages(t *testing.T, from, to *realNode) (stop func()) {
	done, message := make(chan struct{}), make([]byte, 1<<20)
	var sender sync.WaitGroup
	sender.Go(func() { // It ends when done is closed.
		for {
			// The receiver refuses the content, but only after it has arrived.
			_, _ = from.mux.Call(t.Context(), to.id, to.c.m.Nodes[to.id].PeerAddr(), svcStatus, message)
			select {
			case <-done:
				return
			case <-time.After(time.Second):
			}
		}
	})
	return func() {
		close(done)
		sender.Wait()
	}
}
