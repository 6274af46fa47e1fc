package conversation

import (
	"slices"
	"time"
)

// batch holds the pushes that one step caused for one client on the oracle.
type batch struct {
	step   step
	pushes []push
}

// position records how many pushes a client had received when its first reply in a step arrived.
// The pushes of all earlier steps must be among them. The client's own pipeline is exempt: its
// pushes are documented to follow all replies that are written together.
type position struct {
	step, pushed int
}

// lateTimeout is how long to wait for a push that was absent at a barrier. The comparison has
// already failed by then; the wait only distinguishes a late push from a missing one.
const lateTimeout = 200 * time.Millisecond

// comparePushes compares what each client has received in a round. It records failures instead of
// returning them, because the data is still the same and the program can continue.
func (r *run) comparePushes() error {
	for _, cl := range r.clients {
		c := r.sut.conns[cl.name]
		tracker, tracks := r.tracker(cl.name)
		flushed := slices.ContainsFunc(c.pushes, func(p push) bool { return p.key == allKeys })
		// Documented: when slots move, tracking clients are told to drop all keys. That covers every
		// invalidation in this round.
		flushed = flushed && tracks && r.sut.migrating
		if !flushed && !r.muted[cl.name] {
			if err := r.record(r.checkPushes(cl, slices.Contains(tracker.tracking, "BCAST"))); err != nil {
				return err
			}
		}
		if flushed || tracks && r.invalidatedMore(cl) { // both servers start again with no tracked keys
			if err := r.oracle.reconnect(tracker); err != nil {
				return err
			}
			if err := r.sut.reconnect(tracker); err != nil {
				return asFailure(err)
			}
		}
		c.pushes = nil
	}
	return nil
}

// invalidatedMore reports whether a sharded server has invalidated keys that the oracle still tracks.
func (r *run) invalidatedMore(cl client) bool {
	return r.sut.sharded && slices.ContainsFunc(r.sut.conns[cl.name].pushes, push.invalidates)
}

// comparable returns a client's pushes without those that are documented to differ in this round.
func (r *run) comparable(cl client, pushes []push) []push {
	readsStream := slices.ContainsFunc(r.expected[cl.name], func(b batch) bool { return b.step.readsStream() })
	return slices.DeleteFunc(slices.Clone(pushes), func(p push) bool {
		// XREAD causes one keymiss where Redis causes two. XREADGROUP on several shards creates its
		// consumer only when it is served.
		return readsStream && (p.event == "keymiss" || r.sut.sharded && p.event == "xgroup-createconsumer")
	})
}

// checkPushes checks that a client has received the oracle's pushes, in time and in order.
//
// With BCAST, Valkey sends each changed key once per iteration of its event loop, sorted by name.
// Neither the number nor the order of invalidations is fixed then, so they are compared as sets.
func (r *run) checkPushes(cl client, broadcast bool) error {
	c, batches := r.sut.conns[cl.name], r.expected[cl.name]
	before := func(step int) (pushes []push) {
		for _, b := range batches[:step] {
			pushes = append(pushes, r.comparable(cl, b.pushes)...)
		}
		if broadcast {
			return distinct(pushes)
		}
		return pushes
	}
	want := before(len(batches))
	complete, err := waitFor(lateTimeout, func() (bool, error) {
		if len(without(want, c.pushes)) == 0 {
			return true, nil
		}
		return false, barrier(c)
	})
	if err != nil {
		return asFailure(err)
	}
	got := r.comparable(cl, c.pushes)
	if broadcast {
		got = distinct(got)
	}
	if missing := without(want, got); !complete && len(missing) > 0 {
		r.muted[cl.name] = true
		return failf("missing "+missing[0].label(), "%s did not receive %s\n  got: %s",
			cl.name, excerpt(missing), excerpt(got))
	}
	// Documented: a cross-shard write also invalidates keys that it only locks, in the order of their
	// shards. And keymiss has no fixed place among the other pushes of a transaction that only reads.
	early := func(p push) bool { return r.sut.sharded && p.invalidates() }
	unordered := func(p push) bool { return early(p) || p.event == "keymiss" }
	if len(r.sut.addrs) > 1 && !broadcast {
		got = withoutRepeats(got, want)
	}
	// Documented: while slots migrate a read may run twice, and so repeat an expected keymiss.
	allowed := func(p push) bool {
		return early(p) || r.sut.migrating && p.event == "keymiss" && len(without([]push{p}, want)) == 0
	}
	if extra := slices.DeleteFunc(without(got, want), allowed); len(extra) > 0 {
		return failf("unexpected "+extra[0].label(), "%s also received %s\n  want: %s",
			cl.name, excerpt(extra), excerpt(want))
	}
	if !broadcast {
		ordered := slices.Clone(batches)
		for i := range ordered {
			ordered[i].pushes = slices.DeleteFunc(r.comparable(cl, ordered[i].pushes), unordered)
		}
		if err := r.record(r.checkOrder(cl.name, slices.DeleteFunc(got, unordered), ordered)); err != nil {
			return err
		}
	}
	for _, at := range r.replied[cl.name] {
		if late := without(before(at.step), c.pushes[:at.pushed]); len(late) > 0 {
			return failf("late "+late[0].class, "%s received %s after the reply to a later command",
				cl.name, excerpt(late))
		}
	}
	return nil
}

// withoutRepeats drops an invalidation that repeats an expected one. Documented: a node that is not
// the primary sends it again if the key changes while a second read of it is under way.
func withoutRepeats(got, want []push) []push {
	got = slices.Clone(got)
	for _, extra := range without(got, want) {
		same := func(p push) bool { return p.text == extra.text }
		if !extra.invalidates() || !slices.ContainsFunc(want, same) {
			continue
		}
		for i, p := range slices.Backward(got) {
			if same(p) {
				got = slices.Delete(got, i, i+1)
				break
			}
		}
	}
	return got
}

// checkOrder checks the order of got, which is a permutation of the batches' pushes. It reports
// the most serious kind of disorder.
func (r *run) checkOrder(name string, got []push, batches []batch) error {
	disorder := func(kind string, got, want []push) error {
		for i := range want {
			if got[i].text != want[i].text {
				return failf("order of "+want[i].class+"s "+kind, "%s, after %d equal pushes"+
					"\n  got:  %s\n  want: %s", name, i, excerpt(got[i:]), excerpt(want[i:]))
			}
		}
		return nil
	}
	var want []push
	lanes := map[string]string{}
	for _, b := range batches {
		want = append(want, b.pushes...)
		for _, p := range b.pushes {
			lanes[p.text] = lane(p, b.step)
		}
	}
	checked := map[string]bool{}
	for _, first := range want {
		if l := lanes[first.text]; !checked[l] {
			checked[l] = true
			other := func(p push) bool { return lanes[p.text] != l }
			err := disorder("of one key", slices.DeleteFunc(slices.Clone(got), other),
				slices.DeleteFunc(slices.Clone(want), other))
			if err != nil {
				return err
			}
		}
	}
	var withinStep error
	for _, b := range batches {
		part := got[:len(b.pushes)]
		if len(without(b.pushes, part)) > 0 {
			return disorder("of consecutive steps", got, want)
		}
		got, want = got[len(part):], want[len(part):]
		switch {
		case withinStep != nil:
		case len(b.step.units)+len(b.step.waits) == 1:
			withinStep = disorder("within a command, script or transaction", part, b.pushes)
		case r.sut.ordered:
			// Documented: with several shards, a pipeline keeps the order between different keys
			// only with quorate-pipeline-order strict.
			withinStep = disorder("within a pipeline", part, b.pushes)
		}
	}
	return withinStep
}

// lane names the sequence within which a push keeps its order even in a pipeline that runs on
// several shards in parallel. For a message, that is its channel together with the first key of
// the script or transaction that sent it.
func lane(p push, s step) string {
	if p.channel == "" {
		return p.class + " " + p.key
	}
	for _, u := range s.units {
		if slices.Contains(slices.Concat(u...), p.payload) {
			return p.class + " " + p.channel + " " + u.firstKey()
		}
	}
	return p.text
}
