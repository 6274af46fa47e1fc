//go:build linux && !race

package nonblock

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"sync"
	"testing"

	"github.com/quorate/quorate/internal/aio"
	"github.com/quorate/quorate/test/seeds"
)

// TestTogether has 150 clients answered at the same time, with one and with several processors, with the kernel's help and where it gives
// none. Some close at any moment. Everyone gets what was meant for them.
func TestTogether(t *testing.T) {
	seed := seeds.New(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	after := map[contextState]contextState{unopened: opened, denied: denied}
	var try aio.Context
	if err := try.Open(1); err != nil {
		t.Logf("the kernel gives no contexts: %v", err)
		after[unopened] = denied
	} else {
		try.Close()
	}
	for _, processors := range []int{1, 4} {
		runtime.GOMAXPROCS(processors)
		for _, state := range []contextState{unopened, denied} {
			setState(t, state)
			var wg sync.WaitGroup
			for i := range 150 {
				client, server := pairOf(t, Together)
				r := rand.New(rand.NewPCG(seed, uint64(i)))
				wg.Go(func() { // ends with the connection
					defer server.Close()
					_, _ = io.Copy(struct{ io.Writer }{server}, struct{ io.Reader }{server}) // fails if the client is gone
				})
				wg.Go(func() {
					defer client.Close()
					if err := talk(r, client); err != nil {
						t.Error(err)
					}
				})
			}
			wg.Wait()
			if used := queues[0].state; used != after[state] {
				t.Errorf("the queue's state is %d, want %d: no two calls were made together", used, after[state])
			}
		}
	}
	setState(t, unopened)
}

// TestTogetherFilesOnly: where the kernel makes such calls for files only, clients are served as well.
func TestTogetherFilesOnly(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	setState(t, unopened)
	setOffset(1) // which sockets refuse as a kernel would that knows none
	defer func() { setOffset(0); setState(t, unopened) }()
	var wg sync.WaitGroup
	for i := range 20 {
		client, server := pairOf(t, Together)
		wg.Go(func() { // ends with the connection
			defer server.Close()
			_, _ = io.Copy(struct{ io.Writer }{server}, struct{ io.Reader }{server}) // fails if the client is gone
		})
		wg.Go(func() {
			defer client.Close()
			if err := talk(rand.New(rand.NewPCG(1, uint64(i))), client); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if queues[0].state != denied {
		t.Errorf("the queue's state is %d", queues[0].state)
	}
}

// setOffset changes the place that all calls are for.
func setOffset(off int64) {
	for i := range queues {
		for j := range queues[i].calls {
			queues[i].calls[j].Offset = off
		}
	}
}

// setState has all queues begin again.
func setState(t *testing.T, state contextState) {
	t.Helper()
	for i := range queues {
		q := &queues[i]
		q.mu.Lock()
		if q.state == opened {
			q.context.Close()
		}
		if q.n > 0 {
			t.Errorf("%d calls were forgotten", q.n)
		}
		q.state = state
		q.mu.Unlock()
	}
}

// talk sends messages and compares what comes back, or leaves without that.
func talk(r *rand.Rand, c net.Conn) error {
	for range 50 {
		sent := make([]byte, 1+r.IntN(1<<r.IntN(15)))
		for i := range sent {
			sent[i] = byte(r.Uint32())
		}
		if _, err := c.Write(sent); err != nil {
			return err
		}
		if r.IntN(200) == 0 {
			return nil
		}
		got := make([]byte, len(sent))
		if _, err := io.ReadFull(c, got); err != nil {
			return err
		}
		if !bytes.Equal(got, sent) {
			return io.ErrUnexpectedEOF
		}
	}
	return nil
}
