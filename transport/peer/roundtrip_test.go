package peer

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// TestRoundTrip checks that the estimate ignores slow answers, and follows a slower network.
func TestRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, _, ga, gb := pair(t)
		defer answerAppend(gb, success)()
		id := raft.ServerID(nodeID("b"))
		if _, known := ga.RoundTrip(id, "b:17001"); known {
			t.Error("the round trip is known before the first request")
		}
		const ms = time.Millisecond
		for _, step := range []struct{ pause, delay, want time.Duration }{
			{0, 2 * ms, 2 * ms}, {0, 9 * ms, 2 * ms}, {roundTripPeriod, 9 * ms, 2 * ms},
			{roundTripPeriod, 9 * ms, 9 * ms}, {0, ms, ms},
		} {
			n.SetDelay("a", "b", step.delay, 0)
			time.Sleep(step.pause)
			if err := ga.AppendEntries(id, "b:17001", oneEntry(1, 1), &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
			if got, _ := ga.RoundTrip(id, "b:17001"); got != step.want {
				t.Errorf("%+v: got %v", step, got)
			}
		}
	})
}

func oneEntry(index uint64, size int) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{RPCHeader: header("a"), Term: 1, PrevLogEntry: index - 1,
		Entries: []*raft.Log{{Index: index, Term: 1, Data: make([]byte, size)}}}
}

// TestStartAppendKeepsOrder checks that small requests do not overtake large ones.
func TestStartAppendKeepsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, _, ga, gb := pair(t)
		last, id := uint64(0), raft.ServerID(nodeID("b"))
		defer answerAppend(gb, func(rpc raft.RPC) {
			if prev := rpc.Command.(*raft.AppendEntriesRequest).PrevLogEntry; prev != last {
				t.Errorf("entry %d arrived after %d others", prev+1, last)
			}
			last++
			success(rpc)
		})()
		if err := ga.AppendEntries(id, "b:17001", oneEntry(1, 1), &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		var requests []*raft.AppendEntriesRequest
		for i := range 30 {
			requests = append(requests, oneEntry(uint64(i+2), []int{1 << 20, bulkSize, 1}[i%3]))
		}
		var waits []func() error
		for _, r := range requests {
			waits = append(waits, ga.StartAppend(id, "b:17001", r, &raft.AppendEntriesResponse{}))
		}
		for _, wait := range waits {
			if err := wait(); err != nil {
				t.Error(err)
			}
		}
		if ga.StartAppend(id, "b:17001", oneEntry(32, largeRequest), &raft.AppendEntriesResponse{}) != nil {
			t.Error("a request for the separate connection was accepted")
		}
	})
}
