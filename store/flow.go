package store

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/quorate/quorate/internal/knob"
)

// A flow sends a leader's log to one follower, with a window in bytes. The Raft library alone would send
// 64 entries of any size per round trip.
//
// The library still runs one goroutine for each follower, and calls AppendEntries on it. The flow
// takes from such a call only the position. It reads the entries itself, sends as far ahead as the window
// allows, and returns when the oldest request is answered. The library then finds in its request the
// last entry that the follower has stored, and nothing else, so it never counts one that is in transit.
//
// The alternative was a goroutine for each follower that sends independently of the library. That would
// add two switches of goroutine to every write, and two positions to keep in step. The library's own
// pipeline interface sends a backlog only as fast as new entries arrive.

const (
	// appendBytes and appendEntries limit a request, unless it has only one entry.
	appendBytes, appendEntries = 1 << 20, 1024
	// probeEntries applies instead while the follower may refuse the request.
	probeEntries = 64
	// flowDepth limits the unanswered requests. A follower queues at most 64.
	flowDepth = maxInFlight + 8
	// The window grows between these limits as long as answers take at most queueTime more than two round
	// trips. A larger one would only delay the other shards on a slow link.
	smallestWindow, largestWindow = 2 * appendBytes, 8 << 20
	queueTime                     = 50 * time.Millisecond
)

// flowSource is what the flows of a replica share.
type flowSource struct {
	leader interface {
		leads(term uint64) bool
		lastIndex() uint64
		commitIndex() uint64
		distanceTo(raft.ServerID, raft.ServerAddress) time.Duration
		noteAnswer(raft.ServerID, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse, error)
	}
	logs  *overlapLog
	sizes sizedLog         // It may be nil.
	link  distantTransport // It may be nil.
	open  context.Context  // It ends when the replica closes.
}

// flow is the state of replication to one follower in one term. The library's call owns it, except for
// its atomic fields and lag.
type flow struct {
	*flowSource
	trans  Transport
	id     raft.ServerID
	addr   raft.ServerAddress
	head   raft.AppendEntriesRequest // What all requests have in common.
	shared *semaphore.Weighted       // See nodeWindows.

	confirmed position       // The library's position, which the oldest request follows.
	end       position       // The last entry that was sent. Its term is 0 if it has yet to be read.
	sent      []*flowRequest // Unanswered, oldest first.
	bytes     int64          // Their size.
	window    int64

	state    flowState
	backlog  bool // The last request could not take all entries.
	blocked  bool // The next request must wait until all others are answered.
	lastSent time.Time
	trip     time.Duration // The network round trip, or 0 if the follower is near.
	measured time.Time

	busy     atomic.Bool   // A call of the library is running.
	failed   atomic.Bool   // The last request has not reached the follower.
	stored   atomic.Uint64 // The last entry that the follower is known to have.
	advanced atomic.Int64  // When that last grew, in monotonic ns.
	snapshot atomic.Uint64 // The last entry of the snapshot that it is receiving, or 0.
	lag      flowLag

	committed atomic.Uint64 // The highest commit index that the follower has accepted.
	wanted    atomic.Uint64 // A commit index that it should get even if there are no new entries.
}

// position identifies an entry.
type position struct{ index, term uint64 }

// flowState is what the last answer has shown of a follower.
type flowState int

const (
	probing     flowState = iota // Its log may differ, so requests go one at a time.
	streaming                    // It has accepted a request.
	unreachable                  // Requests have no entries, so that nothing is read in vain.
)

// flowRequest is one request to the follower. Its outcome is valid once done is closed.
type flowRequest struct {
	args    raft.AppendEntriesRequest
	end     position
	bytes   int64
	charged int64 // What it holds of the node's window.
	sent    time.Time

	done chan struct{} // Nil if the request was not streamed.
	resp raft.AppendEntriesResponse
	err  error
	took time.Duration
}

// carries reports whether the request has entries.
func (q *flowRequest) carries() bool { return q.end.index > q.args.PrevLogEntry }

// rewind forgets the unanswered requests, which may still reach the follower.
func (f *flow) rewind(state flowState) {
	f.end, f.sent, f.bytes, f.state = f.confirmed, nil, 0, state
}

// exchange sends what it can, and returns the oldest request once that has an outcome.
func (f *flow) exchange() (*flowRequest, error) {
	if time.Since(f.measured) > distanceLasts {
		f.trip, f.measured = f.leader.distanceTo(f.id, f.addr), time.Now()
	}
	for !f.answered() {
		var appended <-chan struct{} // A near follower gets new entries with its next request.
		if f.trip > 0 {
			appended = f.logs.nextAppend()
		}
		paused := f.pause() > 0
		if err := f.fill(); len(f.sent) == 0 {
			return nil, err
		}
		if f.answered() {
			break
		}
		var paced <-chan time.Time
		if wait := f.pause(); wait > 0 || paused {
			appended, paced = nil, time.After(wait)
		}
		select {
		case <-f.sent[0].done:
		case <-appended:
		case <-paced:
		}
	}
	q := f.sent[0]
	f.sent, f.bytes = f.sent[1:], f.bytes-q.bytes
	if q.took <= 2*f.trip+queueTime {
		f.window = min(f.window+q.bytes, largestWindow)
	} else {
		f.window = max(f.window-q.bytes, smallestWindow)
	}
	return q, nil
}

// answered reports whether the oldest request has an outcome.
func (f *flow) answered() bool {
	if len(f.sent) == 0 || f.sent[0].done == nil {
		return len(f.sent) > 0
	}
	select {
	case <-f.sent[0].done:
		return true
	default:
		return false
	}
}

// pause returns how long new entries must wait. It spreads the requests over a long round trip, or a
// burst would use them all up.
func (f *flow) pause() time.Duration {
	if gap := f.trip / flowDepth; gap >= time.Millisecond {
		return gap - time.Since(f.lastSent)
	}
	return 0
}

// mayAdd reports whether another request should follow those that are unanswered.
func (f *flow) mayAdd() bool {
	return !f.blocked && len(f.sent) < flowDepth && f.bytes < f.window &&
		(f.backlog || f.trip > 0 && f.pause() <= 0)
}

// fill sends requests while the window has room. Unless it fails, one is unanswered afterwards.
func (f *flow) fill() error {
	for len(f.sent) == 0 || f.mayAdd() {
		first := len(f.sent) == 0
		q, err := f.build(first)
		if err != nil || !first && !q.carries() && !f.reports(q) {
			f.release(q)
			return err
		}
		var wait func() error
		q.sent = time.Now()
		if f.link != nil && f.state == streaming && (!first || f.backlog || f.trip > 0) {
			wait = f.link.StartAppend(f.id, f.addr, &q.args, &q.resp)
		}
		// Without a connection, or if it needs a separate one, the request might not keep its order.
		if f.blocked = wait == nil; f.blocked && !first {
			f.release(q)
			return nil
		}
		f.sent, f.bytes, f.end, f.lastSent = append(f.sent, q), f.bytes+q.bytes, q.end, q.sent
		if wait == nil {
			f.finish(q, f.trans.AppendEntries(f.id, f.addr, &q.args, &q.resp))
			return nil
		}
		q.done = make(chan struct{})
		go func() { // It ends with the answer, the connection or the transport.
			defer close(q.done)
			f.finish(q, wait())
		}()
	}
	return nil
}

// reportCommit makes a flow that is waiting for an answer send the commit index without delay.
func (f *flow) reportCommit(index uint64) {
	f.wanted.Store(max(f.wanted.Load(), index))
	f.logs.wakeFlows()
}

// reports tells whether a request is the first to carry the wanted commit index.
func (f *flow) reports(q *flowRequest) bool {
	wanted := f.wanted.Load()
	return f.sent[len(f.sent)-1].args.LeaderCommitIndex < wanted && wanted <= q.args.LeaderCommitIndex
}

// finish records the outcome of a request and frees its memory, even if nobody waits for it any more.
func (f *flow) finish(q *flowRequest, err error) {
	q.err, q.took = err, time.Since(q.sent)
	f.leader.noteAnswer(f.id, &q.args, &q.resp, err)
	if err == nil && q.resp.Success { // The library may not call again for a while. A race only delays WAIT.
		f.committed.Store(max(f.committed.Load(), q.args.LeaderCommitIndex))
	}
	if f.release(q); err == nil { // After a failure, the transport may still be using the entries.
		q.args.Entries = nil
	}
}

func (f *flow) release(q *flowRequest) {
	if q.charged > 0 {
		f.shared.Release(q.charged)
	}
}

// build returns the next request, also with an error. first is set if no other one is unanswered.
func (f *flow) build(first bool) (*flowRequest, error) {
	q := &flowRequest{args: f.head, end: f.end}
	if q.end.term == 0 && q.end.index > 0 {
		var previous raft.Log
		if err := f.logs.GetLog(q.end.index, &previous); err != nil {
			return q, err
		}
		q.end.term, f.confirmed.term = previous.Term, previous.Term
	}
	q.args.PrevLogEntry, q.args.PrevLogTerm = q.end.index, q.end.term
	if err := f.read(q, first); err != nil {
		return q, err
	}
	// Followers of releases up to 0.7.0 rely on the sender to stay within the matched entries.
	q.args.LeaderCommitIndex = min(f.logs.committed(f.leader.commitIndex()), q.end.index)
	if !f.leader.leads(f.head.Term) { // Checked last: after its term, the log may have another leader's entries.
		return q, ErrNotLeader
	}
	return q, nil
}

// read adds the entries that fit into a request and into the node's window.
func (f *flow) read(q *flowRequest, first bool) error {
	last, most := max(f.leader.lastIndex(), f.logs.appended.Load()), knob.EntriesPerRequest.Of(appendEntries)
	switch f.state {
	case probing:
		most = min(most, probeEntries)
	case unreachable:
		most = 0
	}
	defer func() { f.backlog = q.end.index < last }()
	for i := q.end.index + 1; i <= last && len(q.args.Entries) < most; i++ {
		l := new(raft.Log)
		held := f.logs.inMemory(i, l)
		size := int64(len(l.Data))
		if f.sizes != nil && !held {
			size = f.sizes.Bytes(i, i)
		}
		// A shard that keeps up never waits for the window, which others may be using to catch up.
		if q.carries() && q.bytes+size > appendBytes || !(first && held) && !f.charge(q, size, first) {
			return f.open.Err()
		}
		if !held {
			if err := f.logs.GetLog(i, l); err != nil {
				return err
			}
		}
		f.logs.amend(l)
		q.args.Entries, q.end = append(q.args.Entries, l), position{i, l.Term}
		q.bytes += max(size, int64(len(l.Data)))
	}
	return nil
}

// charge takes room for an entry from the node's window. It waits only if the flow has nothing else.
func (f *flow) charge(q *flowRequest, size int64, first bool) bool {
	size = min(size, nodeWindow)
	taken := f.shared.TryAcquire(size) || first && !q.carries() && f.shared.Acquire(f.open, size) == nil
	if taken {
		q.charged += size
	}
	return taken
}
