package mixed

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/quorate/quorate/test/wire"
)

// queue checks blocked clients in database 0. Each job that is pushed must be popped once, unless a
// pop with an unknown outcome took it. It is safe for concurrent use.
type queue struct {
	features Features
	report   func(*Finding)

	mu          sync.Mutex
	jobs        []job
	unknownPops int
}

type job struct {
	pushed outcome
	popped int
}

func (q *queue) keys() []string { return q.features.together("{a}queue", "{d}queue") }

func (s *Server) outcomeOf(replies []wire.Reply, err error) outcome {
	switch {
	case err != nil:
		return s.withoutReply()
	case !replies[0].IsError():
		return answered
	case isRefusal(replies[0]):
		return refused
	}
	return unknown
}

func (q *queue) locked(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	f()
}

// push adds jobs through one node until ctx ends.
func (q *queue) push(ctx context.Context, s *Server, node int, pause time.Duration) {
	s.client(ctx, node, pause, func(c *wire.Conn) []wire.Reply {
		var id int
		q.locked(func() { id, q.jobs = len(q.jobs), append(q.jobs, job{pushed: unknown}) })
		replies, err := exchange(c, [][]string{{"RPUSH", q.keys()[rand.N(2)], strconv.Itoa(id)}})
		s.failed("RPUSH", replies, err, q.report)
		q.locked(func() { q.jobs[id].pushed = s.outcomeOf(replies, err) })
		return replies
	})
}

// pop waits for jobs at one node until ctx ends.
func (q *queue) pop(ctx context.Context, s *Server, node int, pause time.Duration) {
	s.client(ctx, node, pause, func(c *wire.Conn) []wire.Reply {
		keys := [][]string{q.keys(), q.keys()[:1], q.keys()[1:]}[rand.N(3)]
		replies, err := exchange(c, [][]string{append(append([]string{"BLPOP"}, keys...), "2")})
		s.failed("BLPOP", replies, err, q.report)
		if outcome := s.outcomeOf(replies, err); outcome == unknown {
			q.locked(func() { q.unknownPops++ })
		} else if outcome == answered && !replies[0].Null {
			q.take(replies[0].Elems[1:])
		}
		return replies
	})
}

// waitInVain blocks at one node on keys that nobody writes. The wait must last until its timeout.
func (q *queue) waitInVain(s *Server, node int) {
	keys, began := q.features.together("{b}nothing", "{c}nothing")[rand.N(2):], time.Now()
	r, err := s.Ask(s.addr(node), 0, slices.Concat([]string{"BLPOP"}, keys, []string{fmt.Sprint(s.LongWait.Seconds())})...)
	if err == nil && (!r.Null || time.Since(began) < s.LongWait-time.Millisecond) {
		q.report(&Finding{Kind: "a wait ends early", Detail: time.Since(began).String()})
	} else if err != nil && s.Healthy && !(readOnlyReply(r) && s.mayRefuse(s.addr(node))) {
		q.report(&Finding{Kind: "unexpected error", Subject: "a long BLPOP", Detail: err.Error(), Context: s.topology()})
	}
}

// take counts the jobs in a reply.
func (q *queue) take(ids []wire.Reply) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range ids {
		if id, err := strconv.Atoi(string(r.Str)); err != nil || id >= len(q.jobs) {
			q.report(&Finding{Kind: "a job was never pushed", Subject: string(r.Str)})
		} else {
			q.jobs[id].popped++
		}
	}
}

// finish checks the jobs, on a server that must be healthy.
func (q *queue) finish(s *Server) {
	for _, key := range q.keys() {
		r, err := s.Ask(s.addr(0), 0, "LRANGE", key, "0", "-1")
		if err != nil {
			q.report(&Finding{Kind: "data cannot be read", Subject: key, Detail: err.Error()})
			return
		}
		q.take(r.Elems)
	}
	var missing []int
	for id, j := range q.jobs {
		if j.popped > 1 || j.popped > 0 && j.pushed == refused {
			q.report(&Finding{Kind: "a job was delivered twice or after its refusal", Detail: fmt.Sprintf("job %d: %+v", id, j)})
		}
		if j.pushed == answered && j.popped == 0 {
			missing = append(missing, id)
		}
	}
	if len(missing) > q.unknownPops {
		q.report(&Finding{Kind: "jobs are lost", Detail: fmt.Sprintf("jobs %v, after %d unknown pops", missing, q.unknownPops)})
	}
}
