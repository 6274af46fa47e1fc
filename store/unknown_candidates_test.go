package store

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// ballotLink shows requests for votes to the replica before they reach Raft, as the transport between nodes does.
type ballotLink struct {
	lonely
	show func(request any)
}

// SetBallots implements balloted.
func (l *ballotLink) SetBallots(show func(request any)) { l.show = show }

// TestVoteForStranger: a voter that doesn't know a candidate votes for it only if the candidate's log goes further than its own: there
// it may have become a member. With the same log, and so the same members, it is one that was removed.
func TestVoteForStranger(t *testing.T) {
	addrA, a := raft.NewInmemTransport("")
	addrB, b := raft.NewInmemTransport("")
	a.Connect(addrB, b)
	b.Connect(addrA, a)
	link := &ballotLink{lonely: lonely{a}}
	openReplica(t, "a", link, func(o *ReplicaOptions) { o.Timeout = 20 * time.Second }) // never stands
	leader := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("b"), Addr: []byte(addrB)}
	var appended raft.AppendEntriesResponse
	err := b.AppendEntries("a", addrA, &raft.AppendEntriesRequest{RPCHeader: leader, Term: 2, LeaderCommitIndex: 2, Entries: []*raft.Log{
		{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(voters("a b c"))},
		{Index: 2, Term: 2, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(voters("a b"))},
	}}, &appended)
	if err != nil || !appended.Success {
		t.Fatal(err, appended)
	}
	for i, c := range []struct {
		what        string
		term, index uint64 // of the candidate's last entry
		want        bool
	}{
		{"the same log", 2, 2, false},
		{"an earlier term", 1, 9, false},
		{"one entry more", 2, 3, true},
		{"a later term", 3, 2, true},
	} {
		// As if a leader had asked the candidate to take over: otherwise the voter would stay with the leader that it has heard.
		q := &raft.RequestVoteRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("c"), Addr: []byte("host-c")},
			Term: uint64(10 + i), LastLogTerm: c.term, LastLogIndex: c.index, LeadershipTransfer: true}
		link.show(q)
		var vote raft.RequestVoteResponse
		if err := b.RequestVote("a", addrA, q, &vote); err != nil || vote.Granted != c.want {
			t.Errorf("%s: vote %v, want %v (%v)", c.what, vote.Granted, c.want, err)
		}
	}
}
