package peer

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// TestTransfersOnSlowLink sends messages that take far longer than any timeout, and that do not fit
// into the connection's buffer.
func TestTransfersOnSlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, a, b, ga, gb := pair(t)
		for _, l := range [][2]string{{"a", "b"}, {"b", "a"}} {
			network.SetBandwidth(l[0], l[1], 10<<10)
			network.SetBuffer(l[0], l[1], 256<<10)
		}
		id, value := raft.ServerID(nodeID("b")), make([]byte, 1<<20)
		go func() {
			entries := <-gb.Consumer()
			entries.Respond(&raft.AppendEntriesResponse{}, nil)
			snapshot := <-gb.Consumer()
			_, err := io.Copy(io.Discard, snapshot.Reader)
			snapshot.Respond(&raft.InstallSnapshotResponse{}, err)
		}()
		time.AfterFunc(time.Minute, func() {
			if !ga.SendingTo(id, "b:17001", time.Second) || !gb.ReceivingFrom(raft.ServerID(nodeID("a")), time.Second) {
				t.Error("the transfer does not count as contact")
			}
		})
		entries := raft.AppendEntriesRequest{RPCHeader: header("a"), Term: 1, Entries: []*raft.Log{{Index: 1, Data: value}}}
		if err := ga.AppendEntries(id, "b:17001", &entries, new(raft.AppendEntriesResponse)); err != nil {
			t.Errorf("entries: %v", err)
		}
		snapshot := raft.InstallSnapshotRequest{RPCHeader: header("a"), Size: int64(len(value))}
		if err := ga.InstallSnapshot(id, "b:17001", &snapshot, new(raft.InstallSnapshotResponse), bytes.NewReader(value)); err != nil {
			t.Errorf("snapshot: %v", err)
		}
		b.Handle(200, func(context.Context, string, []byte) ([]byte, error) { return value, nil })
		ctx, cancel := a.TransferContext(t.Context(), nodeID("b"), time.Second)
		defer cancel()
		if _, err := a.Call(ctx, nodeID("b"), "b:17001", 200, nil); err != nil {
			t.Errorf("a large answer: %v", err)
		}
		ended := make(chan error)
		a.GoTransfer(nodeID("b"), "b:17001", 200, value, time.Second, func(_ []byte, err error) { ended <- err })
		if err := <-ended; err != nil {
			t.Errorf("an asynchronous call: %v", err)
		}
		if time.Sleep(2 * time.Second); ctx.Err() == nil {
			t.Error("the timeout does not expire after the transfers")
		}
	})
}

// TestDropIfSilent checks that a long call survives the replacement of a node, unless that is silent.
func TestDropIfSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, a, b, _, _ := pair(t)
		b.Handle(200, func(ctx context.Context, _ string, _ []byte) ([]byte, error) { <-ctx.Done(); return nil, nil })
		ended := make(chan error, 2)
		call := func() { a.Go(nodeID("b"), "b:17001", 200, nil, time.Hour, func(_ []byte, err error) { ended <- err }) }
		call()
		for range 100 {
			if time.Sleep(110 * time.Millisecond); a.DropIfSilent(nodeID("b"), "b:17001") || len(ended) > 0 {
				t.Fatal("a responsive node was dropped")
			}
		}
		network.Isolate("b")
		call()
		time.Sleep(unreachableAfter + 100*time.Millisecond)
		if !a.DropIfSilent(nodeID("b"), "b:17001") {
			t.Error("a silent node was not dropped")
		}
		if err := <-ended; !errors.Is(err, errSilent) || errors.Is(err, ErrNotDelivered) {
			t.Errorf("the call ended with %v, want an unknown outcome", err)
		}
	})
}
