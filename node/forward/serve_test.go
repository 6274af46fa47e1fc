package forward

import (
	"errors"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// TestTruncatedRequests cuts a valid request of each service at every byte. The receiver must
// refuse it, because the sender would otherwise rely on an effect that the request has not had.
func TestTruncatedRequests(t *testing.T) {
	const number = "\x00\x00\x00\x00\x00\x00\x00\x01"
	withPrimary(t, func(t *testing.T, follower, primary *fakeNode) {
		primary.fw.Group().Lead()
		to := follower.fw.Leader()
		for svc, request := range map[byte]string{
			SvcUnit:      string(fsm.AppendForward(make([]byte, 16), unit("GET", "key"), nil)),
			SvcEndWait:   number + string(rune(fsm.Left)),
			SvcWaitEnded: number + "\x00\x00" + number + number + "\x01x",
			SvcWatch:     string(appendWatch(nil, 1, 0, [][]byte{[]byte("key")})),
			SvcUnwatch:   number,
			SvcAcked:     number,
			SvcSubscribe: number,
			SvcLetGo:     number,
			SvcShard:     "\x00\x00\x00\x01" + string(rune(SvcUnwatch)) + number,
		} {
			for size := range len(request) + 1 {
				valid := size == len(request) || svc == SvcWatch && size == len(appendWatch(nil, 1, 0, nil))
				_, err := follower.mux.Call(t.Context(), to.ID, to.PeerAddr(), svc, []byte(request[:size]))
				if _, refused := errors.AsType[*peer.RemoteError](err); valid && err != nil || !valid && !refused {
					t.Errorf("service %d, %d of %d bytes: %v", svc, size, len(request), err)
				}
			}
		}
	})
}

// TestWriteForUnknownShard sends a write to a node that has just started, and has no slot map yet. The
// sender may have no replica in which to find the outcome, so the refusal must be definite.
func TestWriteForUnknownShard(t *testing.T) {
	withPrimary(t, func(t *testing.T, follower, _ *fakeNode) {
		if err := follower.fw.Of(7).forward(follower.fw.Leader(), unit("INCR", "n")); err != store.ErrNotLeader {
			t.Errorf("the outcome is %v", err)
		}
	})
}
