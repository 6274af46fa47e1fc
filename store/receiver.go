package store

import (
	"io"

	"github.com/hashicorp/raft"
)

// hashicorp/raft departs from three of the Raft paper's rules for a follower. The receiver enforces
// them by adjusting each request before the library sees it:
//
//  1. A follower commits only up to the last entry that the request has matched (figure 2). The
//     library commits up to the end of its own log, which may be a deposed leader's.
//  2. A snapshot stands in for the entries that it covers (section 7). The library refuses a request
//     that refers to a compacted entry, so the follower might never catch up.
//  3. A snapshot that describes a prefix of the log leaves the log alone (figure 13). The library
//     deletes all of it, including later entries that the follower has acknowledged.
//
// The alternative is to correct requests at the sender or in a transport, which saves a goroutine.
// But every layer that splits, repeats or makes up requests would then have to keep the rules, and
// so would the nodes of earlier releases. The receiver is the library's only source of requests.

// receiver passes requests from a replica's transport to the library, in order.
type receiver struct {
	r       *Replica
	checked chan raft.RPC // The library reads from it.
	stop    chan struct{} // Closed after the library has shut down.

	// conflictTerm is the last term whose leader has contradicted this replica's snapshot. That
	// happens only if a majority has lost data. Requests up to that term are not adjusted for rule
	// 2.
	conflictTerm uint64
}

// receivingTransport makes the library read its requests from a receiver.
type receivingTransport struct {
	flowTransport
	checked <-chan raft.RPC
}

// Consumer implements raft.Transport.
func (t receivingTransport) Consumer() <-chan raft.RPC { return t.checked }

// run forwards requests until stop is closed.
func (rc *receiver) run() {
	requests := rc.r.trans.Consumer()
	for {
		select {
		case <-rc.stop:
			return
		case rpc := <-requests:
			switch req := rpc.Command.(type) {
			case *raft.InstallSnapshotRequest:
				rc.note(req.Term, req.LastLogIndex, false)
				answer := rc.installSnapshot(req, rpc.Reader)
				rpc.Respond(answer.Response, answer.Error)
				continue
			case *raft.AppendEntriesRequest:
				rc.note(req.Term, req.LeaderCommitIndex, len(req.Entries) > 0)
				rpc.Command = rc.skipCompacted(commitOnlyMatched(req))
			}
			rc.deliver(rpc)
		}
	}
}

// note records what a request shows of the leader's progress. The commit index is used to measure
// this replica's lag (progress.go). After new entries, the failure detector expects frequent
// heartbeats (silence.go).
func (rc *receiver) note(term, committed uint64, entries bool) {
	if term < rc.r.raft.CurrentTerm() {
		return
	}
	if rc.r.progress.expect(committed); entries {
		rc.r.noteEntries()
	}
}

// deliver passes a request to the library, unless that has shut down.
func (rc *receiver) deliver(rpc raft.RPC) {
	select {
	case rc.checked <- rpc:
	case <-rc.stop:
	}
}

// call passes a request to the library and waits for the answer.
func (rc *receiver) call(req any, data io.Reader) raft.RPCResponse {
	answer := make(chan raft.RPCResponse, 1)
	rc.deliver(raft.RPC{Command: req, Reader: data, RespChan: answer})
	select {
	case a := <-answer:
		return a
	case <-rc.stop:
		return raft.RPCResponse{Error: ErrClosed}
	}
}

// lastMatched returns the index up to which the logs are equal if the request succeeds.
func lastMatched(req *raft.AppendEntriesRequest) uint64 {
	return req.PrevLogEntry + uint64(len(req.Entries))
}

// commitOnlyMatched enforces rule 1. It does not modify req, which its sender may share.
func commitOnlyMatched(req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	if req.LeaderCommitIndex <= lastMatched(req) {
		return req
	}
	limited := *req
	limited.LeaderCommitIndex = lastMatched(req)
	return &limited
}

// skipCompacted enforces rule 2. If the request starts inside the snapshot, it returns a copy with
// only the entries after the snapshot, and without a previous entry to check. The skipped entries
// are committed, so they are the same in the log of every leader whose term the library accepts.
func (rc *receiver) skipCompacted(req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	if lastMatched(req) == 0 || req.Term <= rc.conflictTerm {
		return req
	}
	snapshot := rc.snapshotInPlaceOf(req.PrevLogEntry)
	if snapshot == nil {
		return req
	}
	covered := min(snapshot.Index-req.PrevLogEntry, uint64(len(req.Entries)))
	index, term := req.PrevLogEntry+covered, req.PrevLogTerm
	if covered > 0 {
		term = req.Entries[covered-1].Term
	}
	if term > snapshot.Term || index == snapshot.Index && term != snapshot.Term {
		rc.conflictTerm = req.Term
		return req
	}
	rest := *req
	rest.PrevLogEntry, rest.PrevLogTerm, rest.Entries = 0, 0, req.Entries[covered:]
	return &rest
}

// snapshotInPlaceOf returns the snapshot that has replaced the entry at index, or nil if the library
// can check that entry itself. After an error or a concurrent compaction, the library refuses the
// request, and the leader repeats it.
func (rc *receiver) snapshotInPlaceOf(index uint64) *raft.SnapshotMeta {
	r := rc.r
	if index >= r.raft.LastIndex() {
		return nil
	}
	if first, err := r.files.Log.FirstIndex(); err != nil || first != 0 && index >= first {
		return nil
	}
	all, err := r.files.Snapshots.List()
	// A snapshot beyond the applied index was stored, but could not be loaded.
	if err != nil || len(all) == 0 || all[0].Index < index || all[0].Index > r.raft.AppliedIndex() {
		return nil
	}
	return all[0]
}

// installSnapshot enforces rule 3. It first asks the library to commit the snapshot's last entry
// from the log, and installs the snapshot only if that fails.
func (rc *receiver) installSnapshot(req *raft.InstallSnapshotRequest, data io.Reader) raft.RPCResponse {
	answer := rc.call(rc.skipCompacted(&raft.AppendEntriesRequest{
		RPCHeader: req.RPCHeader, Term: req.Term,
		PrevLogEntry: req.LastLogIndex, PrevLogTerm: req.LastLogTerm, LeaderCommitIndex: req.LastLogIndex,
	}), nil)
	matched, ok := answer.Response.(*raft.AppendEntriesResponse)
	if !ok || !matched.Success {
		return rc.call(req, data)
	}
	_, err := io.Copy(io.Discard, data) // The sender expects all of it to be read.
	return raft.RPCResponse{Response: &raft.InstallSnapshotResponse{Term: matched.Term, Success: true}, Error: err}
}
