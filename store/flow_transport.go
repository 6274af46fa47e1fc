package store

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/retry"
)

// flowTransport runs the library's requests to followers through their flows (flow.go). It also stays with
// a follower that cannot be reached, or does not have the group yet. The library would double its pause
// after each failure, up to ten seconds, in which a node that has returned gets no entries.
type flowTransport struct {
	Transport
	r *Replica
}

// AppendEntriesPipeline implements raft.Transport. Flows take the place of pipelines.
func (flowTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// AppendEntries implements raft.Transport. It never sends the entries of args, which may lack their
// content, and replaces them with the last one that the follower has stored, if any.
func (t flowTransport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if args.PrevLogEntry == 0 && len(args.Entries) == 0 {
		return t.heartbeat(id, addr, args, resp)
	}
	f := t.r.flows.take(id, args.Term)
	defer f.busy.Store(false)
	args.Entries = nil
	if f.trans, f.addr, f.head = t.Transport, addr, *args; f.confirmed.index != args.PrevLogEntry {
		f.confirmed = position{args.PrevLogEntry, args.PrevLogTerm}
		f.rewind(probing)
	}
	for {
		q, err := f.exchange()
		if err != nil {
			if !t.r.leads(args.Term) || !t.again(id, args.Term) {
				return err
			}
			// An entry was compacted, or will be because it is damaged. The library finds that out at its
			// next attempt, and sends a snapshot.
			*resp = raft.AppendEntriesResponse{Term: args.Term, Success: true}
			return nil
		}
		f.failed.Store(q.err != nil)
		if q.err == nil {
			*resp = q.resp
			t.noticeLoss(f, resp)
		}
		switch {
		case q.err == nil && resp.Success && resp.Term <= args.Term:
			if f.confirmed, f.state = q.end, streaming; q.carries() {
				args.Entries = []*raft.Log{{Index: q.end.index, Term: q.end.term}}
			}
			f.noteStored(q.end.index)
			return nil
		case q.err != nil && args.PrevLogEntry > 0:
			f.rewind(unreachable)
		default:
			f.rewind(probing)
		}
		// If the follower has no room for an entry, the library would go back by one each time.
		noRoom := q.err == nil && q.carries() && !resp.NoRetryBackoff && resp.Term == args.Term
		if q.err == nil && !noRoom || args.PrevLogEntry == 0 || q.done == nil && !t.again(id, args.Term) {
			return q.err
		}
	}
}

// noticeLoss warns if a follower's log ends before an entry that it has acknowledged in this term.
func (t flowTransport) noticeLoss(f *flow, resp *raft.AppendEntriesResponse) {
	if had := f.stored.Load(); !resp.Success && resp.Term == f.head.Term && resp.LastLog < had {
		f.stored.Store(resp.LastLog)
		t.r.log.Warn("a replica has lost entries that it had acknowledged, and gets them again: unless its log "+
			"was damaged or is not synced, it was started from an old copy of its directory, which can lose writes",
			"replica", f.id, "acknowledged", had, "has", resp.LastLog)
	}
}

// heartbeat sends a heartbeat. It fails at once, because the library counts on that.
func (t flowTransport) heartbeat(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if !t.r.awaitBeat(id, args.Term) {
		return ErrNotLeader
	}
	if t.r.resigned(args.Term) {
		return errResigned
	}
	err := t.Transport.AppendEntries(id, addr, args, resp)
	t.r.noteAnswer(id, args, resp, err)
	return err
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

var errSnapshotClosed = errors.New("the follower was unreachable, so the snapshot must be opened again")

// InstallSnapshot implements raft.Transport. If the follower is not there, it waits for that without the
// file, whose disk space could otherwise not be freed.
func (t flowTransport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	there := func() bool {
		_, err := statusOf(context.Background(), t.Transport, id, addr, 2*t.r.opt.Timeout)
		return err == nil
	}
	if !there() && t.again(id, args.Term) {
		if file, ok := data.(io.Closer); ok {
			_ = file.Close() // It was opened only for reading.
		}
		for !there() && t.again(id, args.Term) {
		}
		return errSnapshotClosed
	}
	f := t.r.flows.take(id, args.Term)
	defer f.busy.Store(false)
	f.failed.Store(false)
	f.snapshot.Store(args.LastLogIndex)
	defer f.snapshot.Store(0)
	err := t.Transport.InstallSnapshot(id, addr, args, resp, data)
	if err == nil && resp.Success {
		f.noteStored(args.LastLogIndex)
	}
	return err
}

// again pauses, as long as the library does between two heartbeats that fail, and reports whether this replica
// still leads in that term and the other one is still a member.
func (t flowTransport) again(id raft.ServerID, term uint64) bool {
	if !retry.SleepOrStop(context.Background(), t.r.stop, t.r.opt.Timeout/2) {
		return false
	}
	return t.r.Serving() == term && slices.ContainsFunc(t.r.members(), func(s raft.Server) bool { return s.ID == id })
}
