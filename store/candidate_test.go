package store

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// owned is a link by which a replica can hand its own Raft a request.
type owned struct {
	lonely
	from *raft.InmemTransport
}

func (l owned) Own(request any) (raft.RPCResponse, error) {
	if q, ok := request.(*raft.AppendEntriesRequest); ok {
		return raft.RPCResponse{}, l.from.AppendEntries("a", l.LocalAddr(), q, &raft.AppendEntriesResponse{})
	}
	return raft.RPCResponse{}, l.from.TimeoutNow("a", l.LocalAddr(), request.(*raft.TimeoutNowRequest), &raft.TimeoutNowResponse{})
}

// TestCandidateHearsLeader: a replica was asked to stand for election and hears the leader of before, which ends then. The replica
// goes on standing, and doesn't wait for that leader.
func TestCandidateHearsLeader(t *testing.T) {
	addr, mem := raft.NewInmemTransport("")
	from, other := raft.NewInmemTransport("")
	other.Connect(addr, mem)
	r := openReplica(t, "a", owned{lonely{mem}, other}, nil)
	if err := r.Bootstrap([]raft.Server{{ID: "a", Address: addr}, {ID: "b", Address: from}}); err != nil {
		t.Fatal(err)
	}
	head := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b"), Addr: []byte(from)}
	heard := false
	for end := time.Now().Add(20 * time.Second); !heard; {
		if time.Now().After(end) {
			t.Fatal("it never was a candidate that knew a leader")
		}
		if err := other.TimeoutNow("a", addr, &raft.TimeoutNowRequest{RPCHeader: head}, &raft.TimeoutNowResponse{}); err != nil {
			t.Fatal(err)
		}
		beat := &raft.AppendEntriesRequest{RPCHeader: head, Term: r.raft.CurrentTerm()}
		if err := other.AppendEntries("a", addr, beat, &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		_, leader := r.raft.LeaderWithID()
		heard = leader == "b" && r.raft.State() == raft.Candidate
	}
	if err := other.AppendEntries("a", addr, &raft.AppendEntriesRequest{RPCHeader: head}, &raft.AppendEntriesResponse{}); err != nil { // its main loop is through
		t.Fatal(err)
	}
	if pace := r.timers.lib.Config().ElectionTimeout; pace == never {
		t.Error("it waits for a leader that has ended")
	}
}
