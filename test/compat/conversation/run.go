package conversation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/test/wire"
)

// failure is a difference from the oracle, or a violated invariant.
type failure struct {
	kind   string // the same for similar failures; used to group and to shrink them
	detail string
	steps  int // the number of steps that had run; 0 for a failure of the concurrent phase
}

func (f *failure) Error() string { return f.kind + ": " + f.detail }

func failf(kind, format string, args ...any) *failure {
	return &failure{kind: kind, detail: fmt.Sprintf(format, args...)}
}

// asFailure turns an error on a connection to the server under test into a failure.
func asFailure(err error) error {
	if f := (*failure)(nil); err == nil || errors.As(err, &f) {
		return err
	}
	return failf("connection or setup failed", "%v", err)
}

// run is one execution of a program's steps on both servers.
//
// The steps up to a barrier form a round. A round runs on the server under test without any
// delays, so that a late push has no time to catch up. It then runs on the oracle with a barrier
// after each step, which shows the step that caused each push.
type run struct {
	*program
	sut, oracle *session
	done        int                   // the number of steps in earlier rounds and in this one
	watching    map[string]bool       // the clients that have watched keys
	expected    map[string][]batch    // this round's pushes on the oracle, by client
	replied     map[string][]position // this round's replies on the server under test, by client
	muted       map[string]bool       // the clients whose pushes are no longer comparable
	failures    []*failure
}

// compare runs p on both servers and returns the failures, at most one of each kind. An error
// means that the oracle failed, so that no comparison was possible.
func compare(ctx context.Context, p *program, sut, oracle *server) ([]*failure, error) {
	r := &run{program: p, watching: map[string]bool{}, muted: map[string]bool{}}
	if len(p.steps) > 0 {
		if err := r.record(r.runSteps(ctx, sut, oracle)); err != nil {
			return nil, err
		}
	}
	if p.phase != nil {
		err := p.phase.check(ctx, p.strict, oracle)
		if err != nil { // Valkey's clock occasionally steps back by some microseconds
			err = p.phase.check(ctx, p.strict, oracle)
		}
		if err != nil {
			return nil, fmt.Errorf("the oracle violates an invariant: %v", err)
		}
		r.done = 0
		if err := r.record(asFailure(p.phase.check(ctx, p.strict, sut))); err != nil {
			return nil, err
		}
	}
	return r.failures, nil
}

// record keeps err if it is a failure, and returns it otherwise.
func (r *run) record(err error) error {
	var f *failure
	if !errors.As(err, &f) {
		return err
	}
	if !slices.ContainsFunc(r.failures, func(g *failure) bool { return g.kind == f.kind }) {
		f.steps, r.failures = r.done, append(r.failures, f)
	}
	return nil
}

// runSteps stops at the first different reply, because the data may differ from then on.
func (r *run) runSteps(ctx context.Context, sut, oracle *server) (err error) {
	r.oracle, err = oracle.open(ctx, r.program)
	defer r.oracle.close()
	if err != nil {
		return err
	}
	r.sut, err = sut.open(ctx, r.program)
	defer r.sut.close()
	if err != nil {
		r.done = 1
		return asFailure(err)
	}
	for r.done < len(r.steps) {
		round := nextRound(r.steps[r.done:])
		r.done += len(round)
		r.expected, r.replied = map[string][]batch{}, map[string][]position{}
		if len(round[0].waits) > 0 {
			err = r.runBlocking(round[0])
		} else {
			err = r.runRound(round)
		}
		if err == nil {
			err = r.comparePushes()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// nextRound returns the steps up to the next barrier. A step with blocked clients is a round.
func nextRound(steps []step) []step {
	for i, s := range steps[:len(steps)-1] {
		if s.barrier || len(s.waits) > 0 || len(steps[i+1].waits) > 0 {
			return steps[:i+1]
		}
	}
	return steps
}

func (r *run) runRound(round []step) error {
	got := make([][]wire.Reply, len(round))
	for i, s := range round {
		replies, pushed, err := r.sut.conns[s.client].exchange(s.commands()...)
		if err != nil {
			return asFailure(fmt.Errorf("client %s: %w", s.client, err))
		}
		got[i] = replies
		r.replied[s.client] = append(r.replied[s.client], position{step: i, pushed: pushed})
	}
	if err := r.sutBarrier(len(round)); err != nil {
		return err
	}
	for i, s := range round {
		commands := s.commands()
		discarded := r.mirrorAborts(s.client, commands, got[i])
		want, _, err := r.oracle.conns[s.client].exchange(commands...)
		if err != nil {
			return err
		}
		for _, at := range discarded {
			want[at] = got[i][at]
		}
		if err := r.compareReplies(s.client, commands, got[i], want); err != nil {
			return err
		}
		if err := r.oracleBarrier(s); err != nil {
			return err
		}
	}
	return nil
}

// mirrorAborts keeps the oracle in step while slots migrate, when EXEC after WATCH is documented
// to reply null without a conflict. It replaces each such EXEC in commands with DISCARD, and
// returns the indexes.
func (r *run) mirrorAborts(client string, commands []command, got []wire.Reply) (discarded []int) {
	for i, c := range commands {
		if c[0] == "EXEC" && got[i].Null && r.watching[client] && r.sut.migrating {
			commands[i], discarded = command{"DISCARD"}, append(discarded, i)
		}
		switch c[0] {
		case "WATCH":
			r.watching[client] = true
		case "EXEC", "DISCARD", "UNWATCH":
			r.watching[client] = false
		}
	}
	return discarded
}

func (r *run) compareReplies(client string, commands []command, got, want []wire.Reply) error {
	for i, c := range commands {
		if render(got[i], false) == render(want[i], false) {
			continue
		}
		kind := "reply to " + c[0]
		if source := r.source(c); source != "" {
			kind = "reply of script " + scriptName(source)
		}
		switch {
		case got[i].IsError():
			kind += " is " + render(got[i], false)
		case c[0] == "EXEC" && got[i].Null:
			kind = "WATCH aborts without a conflict"
		case c[0] == "EXEC" && want[i].Null:
			kind = "WATCH misses a conflict"
		}
		return failf(kind, "%s> %s (command %d of its step)\n  got:  %.400s\n  want: %.400s",
			client, r.format(c), i+1, render(got[i], true), render(want[i], true))
	}
	return nil
}

// listeners returns the connections of a session that can receive pushes.
func (r *run) listeners(s *session) (conns []*conn) {
	for _, c := range r.clients {
		if c.listens() {
			conns = append(conns, s.conns[c.name])
		}
	}
	return conns
}

// sutBarrier ends a round of so many steps on the server under test.
func (r *run) sutBarrier(steps int) error {
	if err := barrier(r.listeners(r.sut)...); err != nil {
		return asFailure(err)
	}
	for name, c := range r.sut.conns {
		r.replied[name] = append(r.replied[name], position{step: steps, pushed: len(c.pushes)})
	}
	return nil
}

// oracleBarrier collects the pushes that a step caused on the oracle.
func (r *run) oracleBarrier(s step) error {
	if err := barrier(r.listeners(r.oracle)...); err != nil {
		return err
	}
	for name, c := range r.oracle.conns {
		r.expected[name] = append(r.expected[name], batch{step: s, pushes: c.pushes})
		c.pushes = nil
	}
	return nil
}

// client returns the client with that name.
func (p *program) client(name string) client {
	return p.clients[slices.IndexFunc(p.clients, func(c client) bool { return c.name == name })]
}

// tracker returns the tracking client whose invalidations the named client receives.
func (p *program) tracker(name string) (client, bool) {
	for _, c := range p.clients {
		if c.redirect == name || c.name == name && c.tracking != nil {
			return c, true
		}
	}
	return client{}, false
}
