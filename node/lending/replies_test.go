package lending

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// TestLostCompletion waits for a participant that has applied its write-back, and whose report is
// lost. Large messages between the nodes must not prolong the wait without limit.
func TestLostCompletion(t *testing.T) {
	for name, c := range map[string]struct {
		hasReplies, abandoned bool
		limit                 time.Duration
	}{
		"without replies":     {limit: retryLimit},
		"with replies":        {hasReplies: true, limit: retryLimit + longestWriteBack},
		"the client has left": {hasReplies: true, abandoned: true, limit: retryLimit},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newReal(t, 3, 1)
				defer cluster.close()
				n := cluster.node(0)
				defer sendLargeMessages(t, cluster.node(1), n)()
				in := &inbox{prepared: &prepared{}}
				u := &fsm.Unit{Reply: &resp.Writer{}, Abandoned: func() bool { return c.abandoned }}
				began := time.Now()
				if n.l.await(in, &fsm.Loan{Group: 1}, u, c.hasReplies) {
					t.Error("the lost report counts as received")
				}
				took := time.Since(began)
				if took > c.limit+time.Second {
					t.Errorf("the wait took %v, want at most %v", took, c.limit)
				}
				if c.hasReplies && !c.abandoned && took < longestWriteBack {
					t.Errorf("the wait took only %v, although the messages could have been the replies", took)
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
