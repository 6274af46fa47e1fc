package store

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/knob"
)

// The Raft library normally waits for a follower's answer before it sends more entries. For a
// distant follower, this file provides a raft.AppendPipeline, so that it sends each entry at once.
// The pipeline handles only the normal case. After any failure it ends, and the library returns to
// single requests, which retry, search for the end of the follower's log and send snapshots.

const (
	// pipelineDepth limits the unanswered requests to one follower. A follower queues at most 64.
	pipelineDepth = maxInFlight + 8
	// pipelineBytes is the size of unanswered entries above which the next request waits.
	pipelineBytes = 2 * maxBytesInFlight
	// entriesPerRequest is the library's MaxAppendEntries.
	entriesPerRequest = 64
)

// errPipelineEnded makes the library return to single requests.
var errPipelineEnded = errors.New("the replication pipeline has ended")

// pipeliningTransport adds pipelines to a shard's transport.
type pipeliningTransport struct {
	overlapTransport
	r *Replica
}

// AppendEntriesPipeline implements raft.Transport. The library calls it after each single request.
// A distance of zero means that a majority of the voters is near, or that the round trip is
// unknown.
func (t pipeliningTransport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	link, ok := t.r.trans.(distantTransport)
	if !ok || !t.r.opt.pipelines || t.r.Serving() == 0 || t.r.distance() == 0 {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	p := &appendPipeline{
		t: t, link: link, id: id, addr: addr,
		sent: make(chan *appendFuture, pipelineDepth), answered: make(chan raft.AppendFuture),
		progress: wakeChannel(), closed: make(chan struct{}), ended: make(chan struct{}),
	}
	go p.collect() // Stops at the first failure or at Close.
	return p, nil
}

// appendPipeline sends entries to one follower. One goroutine of the library calls AppendEntries
// and Close, and another one reads from Consumer.
type appendPipeline struct {
	t    pipeliningTransport
	link distantTransport
	id   raft.ServerID
	addr raft.ServerAddress

	sent            chan *appendFuture
	answered        chan raft.AppendFuture
	requests, bytes atomic.Int64  // What is unanswered.
	progress        chan struct{} // Signaled after each answer.
	closed          chan struct{} // Closed by Close.
	ended           chan struct{} // Closed when collect returns.
}

// AppendEntries implements raft.AppendPipeline.
func (p *appendPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	// A full request means a backlog. In a pipeline, the library would send the rest only when the
	// next entry arrives.
	if len(args.Entries) >= knob.EntriesPerRequest.Of(entriesPerRequest) || !p.awaitFewerThan(pipelineDepth) {
		return nil, errPipelineEnded
	}
	if p.t.limitCommit(args); p.t.r.resigned(args.Term) {
		return nil, errPipelineEnded
	}
	f := &appendFuture{args: args, resp: resp, start: time.Now()}
	if f.wait = p.link.StartAppend(p.id, p.addr, args, resp); f.wait == nil {
		// The request needs several messages or a separate connection, so it might not keep its
		// order, or there is no connection. Send it alone.
		if !p.awaitFewerThan(1) {
			return nil, errPipelineEnded
		}
		err := p.t.AppendEntries(p.id, p.addr, args, resp)
		f.wait = func() error { return err }
	}
	p.requests.Add(1)
	p.bytes.Add(int64(bytesOf(args.Entries)))
	p.sent <- f
	if p.t.r.distance() == 0 { // Single requests cost less.
		p.awaitFewerThan(1)
		return nil, errPipelineEnded
	}
	return f, nil
}

// awaitFewerThan waits until fewer than n requests are unanswered, and their size is acceptable. It
// returns false if the pipeline has failed.
func (p *appendPipeline) awaitFewerThan(n int64) bool {
	for p.requests.Load() >= n || p.bytes.Load() > pipelineBytes {
		select {
		case <-p.progress:
		case <-p.ended:
			return false
		}
	}
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// collect passes the answers to the library in the order of the requests.
func (p *appendPipeline) collect() {
	defer close(p.ended)
	for {
		var f *appendFuture
		select {
		case f = <-p.sent:
		case <-p.closed:
			return
		}
		err := f.Error()
		p.t.r.noteAnswer(p.id, f.args, f.resp, err)
		if err != nil {
			return // The library ignores a future's error, and would count it as contact.
		}
		select {
		case p.answered <- f:
		case <-p.closed:
			return
		}
		if !f.resp.Success || f.resp.Term > f.args.Term {
			return // The library reads no further answers, so AppendEntries must not wait for that.
		}
		p.requests.Add(-1)
		p.bytes.Add(-int64(bytesOf(f.args.Entries)))
		wakeUp(p.progress)
	}
}

// Consumer implements raft.AppendPipeline.
func (p *appendPipeline) Consumer() <-chan raft.AppendFuture { return p.answered }

// Close implements raft.AppendPipeline. Unanswered requests may still reach the follower.
func (p *appendPipeline) Close() error {
	close(p.closed)
	return nil
}

// appendFuture is one request in a pipeline.
type appendFuture struct {
	args  *raft.AppendEntriesRequest
	resp  *raft.AppendEntriesResponse
	start time.Time
	wait  func() error
	once  sync.Once
	err   error
}

// Error implements raft.AppendFuture. It waits for the answer.
func (f *appendFuture) Error() error {
	f.once.Do(func() { f.err = f.wait() })
	return f.err
}

// Start implements raft.AppendFuture.
func (f *appendFuture) Start() time.Time { return f.start }

// Request implements raft.AppendFuture.
func (f *appendFuture) Request() *raft.AppendEntriesRequest { return f.args }

// Response implements raft.AppendFuture.
func (f *appendFuture) Response() *raft.AppendEntriesResponse { return f.resp }
