package lending

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/test/poll"
)

// TestReadsWaitForMemory reads keys of three nodes while each of the two budgets is used up.
func TestReadsWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 3, 3)
		noise := make([]byte, smallCopy) // Copies are compressed.
		_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
		l, value := c.nodes[0].l, fmt.Sprintf("%x", noise)
		if got := run(l, "SET a "+value, "SET b "+value, "SET c "+value); got != "*3 +OK +OK +OK" {
			t.Fatal(got)
		}
		c.settled()
		want := "*3" + strings.Repeat(fmt.Sprintf(" $%d %s", len(value), value), 3)
		for _, b := range []*budget.Budget{l.ownReads, c.nodes[1].l.servedReads} {
			const limit, readers = 20 * smallCopy, 10
			b.Limit = budget.New(limit).Limit
			other := budget.Share{Budget: b}
			other.Force(limit)
			var clients sync.WaitGroup
			for range readers {
				clients.Go(func() {
					if got := run(l, "MGET a b c"); got != want {
						t.Errorf("got %.100s", got)
					}
				})
			}
			if got := run(l, "MGET {a}x {b}x {c}x"); got != "*3 $-1 $-1 $-1" {
				t.Errorf("a small read: %s", got)
			}
			if !poll.Holds(t.Context(), time.Second, func() bool { return b.Waiting() == readers }) {
				t.Errorf("%d reads wait, want %d", b.Waiting(), readers)
			}
			other.Give(limit)
			clients.Wait()
			if synctest.Wait(); b.Used() != 0 {
				t.Errorf("%d bytes are still charged", b.Used())
			}
		}
		c.settled()
	})
}
