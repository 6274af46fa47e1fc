package conversation

import (
	"context"
	"math/rand/v2"
	"sync"
)

// phase is a workload of concurrent clients together with an invariant that its outcome must meet.
type phase struct {
	name      string
	invariant string
	events    string // the value of notify-keyspace-events
	run       func(*workload) error
	seed      uint64
}

// phases lists all concurrent phases.
var phases = []phase{
	{name: "history", run: history,
		invariant: "transactions that RPUSH and PUBLISH a value are heard in the order of the list"},
	{name: "script history", run: scriptHistory,
		invariant: "scripts that RPUSH and publish a value are heard in the order of the list"},
	{name: "events", run: eventOrder, events: "Kl",
		invariant: "the lpush and rpush events of a list are heard in the order of the writes"},
	{name: "expiry", run: expiry, events: "Ex",
		invariant: "each key expires with exactly one event"},
	{name: "clock", run: clock,
		invariant: "TIME rises strictly from one writing script on a key to the next"},
	{name: "transfers", run: transfers,
		invariant: "each transaction that passes WATCH takes effect once, on current values"},
	{name: "queue", run: queue,
		invariant: "blocked consumers receive each element exactly once"},
	{name: "cache", run: cache,
		invariant: "a tracking client is told of a write before any reply that follows the write"},
}

// workload is one execution of a phase on one server.
type workload struct {
	*session
	*rand.Rand
	name string
}

// check resets the server, runs the phase, and returns a failure if the invariant is violated.
func (ph *phase) check(ctx context.Context, strict bool, s *server) error {
	se, err := s.open(ctx, &program{strict: strict, events: ph.events})
	defer se.close()
	if err != nil {
		return err
	}
	return ph.run(&workload{session: se, Rand: rand.New(rand.NewPCG(ph.seed, 0)), name: ph.name})
}

// violated returns a failure of this phase.
func (w *workload) violated(what, format string, args ...any) error {
	return failf("phase "+w.name+": "+what, format, args...)
}

// key returns a key in a random one of four shards.
func (w *workload) key(name string) string { return pick(w, "{a}", "{b}", "{c}", "{d}") + name }

// concurrently runs n clients and waits for all of them. Most connect to the entry node. Each has
// its own random source, so the commands do not depend on scheduling.
func (w *workload) concurrently(n int, work func(i int, c *conn, rng *rand.Rand) error) error {
	conns := make([]*conn, n)
	for i := range conns {
		var err error
		if conns[i], err = w.dial(pick(w, 0, 0, 0, 1, 2), true); err != nil {
			return err
		}
	}
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i, c := range conns {
		rng := rand.New(rand.NewPCG(w.Uint64(), 0))
		wg.Go(func() { errs[i] = work(i, c, rng) })
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// subscribeEverywhere returns one subscriber for each node.
func (w *workload) subscribeEverywhere(subscribe ...string) ([]*conn, error) {
	var conns []*conn
	for node := range w.addrs {
		c, err := w.dial(node, true)
		if err != nil {
			return nil, err
		}
		if _, err := c.do(subscribe...); err != nil {
			return nil, err
		}
		conns = append(conns, c)
	}
	return conns, nil
}
