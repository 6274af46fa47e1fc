package store

import (
	"context"
	"io"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/retry"
)

// retryingTransport stays with a follower that can't be reached, or that doesn't have the group yet, and so
// reaches it as soon as it is there. The library itself doubles its pause with each attempt that fails, and after
// twenty seconds sleeps for ten, in which a node that has come back lacks what the others have.
type retryingTransport struct {
	Transport
	r *Replica
}

// AppendEntries implements raft.Transport. Heartbeats, which have no previous entry, fail at once: the
// library counts on that.
func (t retryingTransport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if args.PrevLogEntry == 0 && len(args.Entries) == 0 && !t.r.awaitBeat(id, args.Term) {
		return ErrNotLeader
	}
	for {
		if t.r.resigned(args.Term) {
			return errResigned
		}
		err := t.Transport.AppendEntries(id, addr, args, resp)
		t.r.noteAnswer(id, args, resp, err)
		// The library would go back by one entry each time that a follower has no room for the next, down to those for which it sends a
		// snapshot, and wait longer and longer.
		refused := err == nil && len(args.Entries) > 0 && !resp.Success && !resp.NoRetryBackoff && resp.Term == args.Term
		if err == nil && !refused || args.PrevLogEntry == 0 || !t.again(id, args.Term) {
			return err
		}
	}
}

// noteAnswer informs failure detection of the outcome of a request to a follower.
func (r *Replica) noteAnswer(id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, err error) {
	if r.Serving() != 0 {
		r.timers.calm.tried(r.timers, id, err, resp.LastLog < r.raft.LastIndex())
	}
	// The transport may answer other requests from its cache.
	if err == nil && resp.Term <= args.Term && (args.PrevLogEntry == 0 || len(args.Entries) > 0) {
		r.contacts.add(id)
	}
}

// InstallSnapshot implements raft.Transport. The data can be read once only, so it asks before.
func (t retryingTransport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	for {
		if _, err := statusOf(context.Background(), t.Transport, id, addr, 2*t.r.opt.Timeout); err == nil || !t.again(id, args.Term) {
			return t.Transport.InstallSnapshot(id, addr, args, resp, data)
		}
	}
}

// again pauses, as long as the library does between two heartbeats that fail, and reports whether this replica
// still leads in that term and the other one is still a member.
func (t retryingTransport) again(id raft.ServerID, term uint64) bool {
	if !retry.SleepOrStop(context.Background(), t.r.stop, t.r.opt.Timeout/2) {
		return false
	}
	return t.r.Serving() == term && slices.ContainsFunc(t.r.members(), func(s raft.Server) bool { return s.ID == id })
}
