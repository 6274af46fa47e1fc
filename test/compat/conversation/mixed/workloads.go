package mixed

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/test/wire"
)

// Workloads are the clients that run in database 0 beside the programs, and check what concurrent
// clients see.
type Workloads struct {
	features  Features
	report    func(*Finding)
	counters  counters
	queue     queue
	documents documents
	timers    timers
	clients   sync.WaitGroup
}

// NewWorkloads returns the workloads that the features enable. They call found concurrently.
func NewWorkloads(f Features, report func(*Finding)) *Workloads {
	return &Workloads{features: f, report: report, counters: counters{features: f, keys: f.counterKeys(), found: report},
		queue: queue{features: f, report: report}, documents: documents{features: f, report: report},
		timers: timers{features: f, report: report, gone: map[string]bool{}, deadlines: map[string]time.Time{}}}
}

// Start starts clients on each node of a server. They run until ctx ends, and most of them send a
// command about once per pause.
func (w *Workloads) Start(ctx context.Context, s *Server, pause time.Duration) {
	f, run := w.features, w.clients.Go // Wait waits for them.
	jobPause := pause
	if s.Orderly { // A stop must meet a job in flight.
		jobPause /= 20
	}
	for node := range s.Addrs() {
		run(func() { w.counters.write(ctx, s, node, pause) })
		run(func() { w.counters.read(ctx, s, node, pause/4) })
		run(func() { w.queue.push(ctx, s, node, 2*jobPause) })
		run(func() { w.queue.pop(ctx, s, node, jobPause) })
		if s.Secondary {
			continue
		}
		if f.Documents {
			run(func() { w.documents.write(ctx, s, node, 2*pause, f.LargestValue) })
			run(func() { w.documents.query(ctx, s, node, 2*pause) })
			run(func() { w.documents.listen(ctx, s, node, pause) })
		}
		if s.Orderly {
			run(func() { sendInParts(ctx, s, node, w.report) })
		}
		if s.Certain && !s.Cluster {
			run(func() { stayAdmitted(ctx, s, node, w.report) })
			if f.Documents { // Their listeners check the messages. A crash must meet one in flight.
				run(func() { announce(ctx, s, node, pause/20) })
			}
		}
		if s.LongWait > 0 {
			run(func() { w.queue.waitInVain(s, node) })
		}
		if f.Watch {
			run(func() { watchConflicts(ctx, s, f, node, pause, w.report) })
		}
		if f.Expiry {
			run(func() { w.timers.expire(ctx, s, node, pause) })
		}
		if f.Fence {
			run(func() { w.timers.hold(ctx, s, node, 2*pause) })
		}
	}
	if f.Documents && !s.Secondary {
		run(func() { w.documents.follow(ctx, s, 2*pause) })
	}
}

// Wait returns when all clients have stopped.
func (w *Workloads) Wait() { w.clients.Wait() }

// Finish checks the final state. Call it after Wait, with a server that is healthy.
func (w *Workloads) Finish(s *Server) {
	w.counters.finish(s)
	w.queue.finish(s)
	if w.features.Documents {
		w.documents.finish(s)
	}
}

// together returns names for keys that one command uses. They start with hash tags. If they must
// share a slot, all get the tag of the first.
func (f Features) together(keys ...string) []string {
	keys = slices.Clone(keys)
	for i, key := range keys {
		if tag := keys[0][:len(tags[0])]; f.OneSlot && !strings.HasPrefix(key, tag) {
			keys[i] = tag + key
		}
	}
	return keys
}

// client repeats an operation at one node until ctx ends. do returns the replies, or nil if the
// connection is broken. If a replica refuses a write, the client tries the next node.
func (s *Server) client(ctx context.Context, node int, pause time.Duration, do func(*wire.Conn) []wire.Reply) {
	addr := s.addr(node)
	for ctx.Err() == nil {
		c, err := s.Dial(addr)
		addr = s.addr(node)
		for connected := err == nil; ; {
			time.Sleep(rand.N(2 * pause))
			if !connected || ctx.Err() != nil {
				break
			}
			replies := do(c)
			if i := slices.IndexFunc(replies, func(r wire.Reply) bool { return redirect(r) != "" }); i >= 0 {
				addr, replies = redirect(replies[i]), nil
			} else if slices.ContainsFunc(replies, readOnlyReply) {
				node++
				addr, replies = s.addr(node), nil
			}
			connected = len(replies) > 0
		}
		if err == nil {
			c.Close()
		}
	}
}

// failed reports whether an exchange has ended with an error. That is a finding unless a fault or a
// redirect explains it.
func (s *Server) failed(subject string, replies []wire.Reply, err error, report func(*Finding)) bool {
	if err != nil {
		if f := s.unanswered(subject, err); f != nil {
			report(f)
		}
		return true
	}
	last := replies[len(replies)-1]
	if last.IsError() && !slices.ContainsFunc(replies, s.excuses) {
		report(&Finding{Kind: "unexpected error", Subject: subject, Detail: string(last.Str), Context: s.topology()})
	}
	return last.IsError()
}

// excuses reports whether a redirect, a replica, a fault or a documented limit can explain an
// error.
func (s *Server) excuses(r wire.Reply) bool {
	timeout := bytes.HasPrefix(r.Str, []byte("Timeout limit was reached")) // A query's word for a silent shard.
	backlog := s.SmallBacklog && bytes.HasPrefix(r.Str, []byte("TRYAGAIN the backlog of capture"))
	if readOnlyReply(r) {
		return s.Replicas
	}
	return backlog || s.Cluster && redirect(r) != "" || !s.Healthy && (isRefusal(r) || r.IsError() && (errorCode(r) == "UNCERTAIN" && !s.Certain || timeout))
}
