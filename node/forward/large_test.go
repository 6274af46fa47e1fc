package forward

import (
	"errors"
	"strconv"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/store"
)

// TestLargeReplyFaults covers replies that travel in chunks. If the reply to a write is lost, the
// error must not suggest that the write has not run, and the write must not be repeated.
func TestLargeReplyFaults(t *testing.T) {
	loseChunk := func(primary *fakeNode) { primary.loseFirst(SvcRest) }
	fill := func(primary *fakeNode) { // Another node does not fetch its replies.
		reply := make([]byte, 1<<20)
		for range shardrpc.MaxBytes / len(reply) {
			if _, err := primary.fw.Group().serving.large.Keep("other", reply, func() {}); err != nil {
				primary.t.Fatal(err)
			}
		}
	}
	for name, test := range map[string]struct {
		fault       func(primary *fakeNode)
		read, write error
	}{
		"lost chunk":       {loseChunk, nil, store.ErrUncertain},
		"too many replies": {fill, store.ErrOverloaded, store.ErrUncertain},
	} {
		withPrimary(t, func(t *testing.T, follower, primary *fakeNode) {
			primary.mustDo(unit("SETRANGE", "large", strconv.Itoa(shardrpc.PieceBytes), "x"))
			for commands, want := range map[string]error{"GET large": test.read, "INCR n; GET large": test.write} {
				primary.fw.Lost("other")
				test.fault(primary)
				u := &fsm.Unit{Ops: []fsm.Op{parse(commands)}, Reply: newReply(2)}
				err := follower.fw.Group().Do(u)
				if complete := len(u.Reply.Buf) > shardrpc.PieceBytes; !errors.Is(err, want) || complete != (want == nil) {
					t.Errorf("%s, %s: got %d bytes and %v, want %v", name, commands, len(u.Reply.Buf), err, want)
				}
			}
			if got := primary.has("n"); got != "1" {
				t.Errorf("%s: the counter is %q, want 1", name, got)
			}
		})
	}
}
