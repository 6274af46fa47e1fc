package lending

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A read over several groups writes nothing. It looks at all keys, and when it has all values it asks each group whether something has
// changed since. If not, there was a moment, between the last look and the first question, at which all keys had these
// values. The question is confirmed by a majority, so the looks needn't be.

// maxLooks is how often a read looks before it borrows the keys, which can't fail because others write.
const maxLooks = 3

// look is what a group has shown.
type look struct {
	group  uint32
	values []fsm.HeldKey

	answers [][]byte // to what the group was asked

	// Where the group watches the keys: here, or at another node.
	here   Group
	watch  *fsm.Watch
	there  *slots.Node
	number uint64

	touched func()     // called once when a key may have changed; nil: nobody wants to know
	place   *fsm.Place // nil: it has none
}

// looksInPlace is added to what svcLook says of notices if the look has a place among those who wait.
const looksInPlace = 1 << 1

// answered is what another node has sent.
type answered struct {
	i   int
	b   []byte
	err error
}

// each has other nodes answer requests, all at once, and calls take with what they say. meanwhile runs when all are sent.
func (l *Coordinator) each(n int, request func(i int) (to *slots.Node, svc byte, req []byte), meanwhile func(), take func(i int, r *reader, err error)) {
	got := make(chan answered, n)
	waits := 0
	to := make([]*slots.Node, n)
	for i := range n {
		var svc byte
		var req []byte
		if to[i], svc, req = request(i); to[i] == nil {
			continue
		}
		req, err := l.wrap(to[i], req)
		if err != nil {
			take(i, nil, err)
			continue
		}
		waits++
		l.n.Mux().GoTransfer(to[i].ID, to[i].PeerAddr(), svc, req, callLimit, func(b []byte, err error) { got <- answered{i, b, err} })
	}
	meanwhile()
	for range waits {
		a := <-got
		r, err := l.unwrap(to[a.i], a.b, a.err)
		take(a.i, r, err)
	}
}

// lookOnce looks at keys, all groups at once. False: some are lent, so that nobody knows their values. touched, if set, is called
// when something may have changed, from any goroutine and under a lock; with a place only if something else than the keys has. The caller calls leave in the end.
func (l *Coordinator) lookOnce(meter *budget.Meter, parts []part, touched func(), place *fsm.Place) (looks []*look, ok bool, err error) {
	looks, ok = make([]*look, len(parts)), true
	l.each(len(parts), func(i int) (*slots.Node, byte, []byte) {
		k := &look{group: parts[i].group, touched: touched, place: place}
		looks[i] = k
		if k.here = l.n.Led(k.group); k.here != nil {
			return nil, 0, nil
		}
		if k.there = l.n.Leader(k.group); k.there == nil {
			err = store.ErrNotLeader
			return nil, 0, nil
		}
		l.enterLook(k)
		how := byteOf(touched != nil)
		if place != nil && l.n.Map().Level.Has(rules.LendsToClients) {
			how |= looksInPlace
		}
		req := appendKeys(appendGroup(append(appendNumber(nil, k.number), how), k.group), parts[i].keys)
		if how&looksInPlace != 0 {
			req = append(appendNumber(appendNumber(req, uint64(place.At)), uint64(place.Client)), byte(place.Kind))
		}
		return k.there, svcLook, appendAsked(req, &parts[i])
	}, func() {
		for i, k := range looks {
			p := &parts[i]
			if k.here == nil || err != nil || !ok {
				continue
			}
			k.watch = &fsm.Watch{Touched: touched, Place: place}
			k.values, k.answers, ok, err = lookAndAsk(k.here, k.watch, p.keys, p.asked, p.proto)
			k.charge(meter)
			err = readError(err)
		}
	}, func(i int, r *reader, failed error) {
		switch {
		case failed != nil:
			err = readError(failed)
		case r.Byte() == 0:
			ok = false
		default:
			looks[i].values = r.values()
			if answers, bad := r.answers(len(parts[i].asked)); bad != nil {
				err = bad
			} else {
				looks[i].answers = answers
				// Release 0.7.0 sends an empty answer for a script that lacks keys.
				ok = ok && !slices.ContainsFunc(answers, func(a []byte) bool { return len(a) == 0 })
			}
			looks[i].charge(meter)
		}
	})
	if err != nil || !ok || meter.Wanted() > 0 {
		l.leave(looks)
		return nil, false, err
	}
	for i, k := range looks {
		fsm.SetModes(k.values, parts[i].keys)
	}
	return looks, true, nil
}

// enterLook gives a look at another node its number.
func (l *Coordinator) enterLook(k *look) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.number++
	k.number = l.number
	if k.touched != nil {
		l.looks[k.number] = k
	}
}

// unchanged reports whether no key was touched since all were looked at. Afterwards the groups watch the keys no more.
func (l *Coordinator) unchanged(looks []*look) (same bool, err error) {
	defer func() {
		if err != nil { // other nodes may not have heard it
			l.leave(looks)
			return
		}
		for _, k := range looks {
			if k.watch != nil {
				k.here.Unwatch(k.watch)
			}
		}
	}()
	same = true
	l.each(len(looks), func(i int) (*slots.Node, byte, []byte) {
		k := looks[i]
		if k.there == nil {
			return nil, 0, nil
		}
		return k.there, svcUnchanged, append(appendNumber(nil, k.number), 1)
	}, func() {
		here, failed := l.unchangedHere(looks)
		if same = same && here; failed != nil {
			err = failed
		}
	}, func(_ int, r *reader, failed error) {
		if failed != nil {
			err = readError(failed)
		} else if r.Byte() == 0 {
			same = false
		}
	})
	return same && err == nil, err
}

// unchangedHere is unchanged for the shards that this node leads. Each waits for a majority, so all are
// asked at once.
func (l *Coordinator) unchangedHere(looks []*look) (bool, error) {
	here := slices.DeleteFunc(slices.Clone(looks), func(k *look) bool { return k.here == nil })
	same, errs := make([]bool, len(here)), make([]error, len(here))
	shardrpc.Each(len(here), func(i int) { same[i], errs[i] = here[i].here.Unchanged(here[i].watch) })
	return !slices.Contains(same, false), readError(cmp.Or(errs...))
}

// leave has the groups watch the keys no more.
func (l *Coordinator) leave(looks []*look) {
	for _, k := range looks {
		switch {
		case k == nil:
		case k.watch != nil:
			k.here.Unwatch(k.watch)
		case k.there != nil:
			l.mu.Lock()
			delete(l.looks, k.number)
			l.mu.Unlock()
			// Nobody waits for it: a look that stays is dropped with the connection.
			req := append(appendNumber([]byte{requestWhole}, k.number), 0)
			l.n.Mux().Go(k.there.ID, k.there.PeerAddr(), svcUnchanged, req, time.Second, func([]byte, error) {})
		}
	}
}

func valuesOf(looks []*look) []fsm.HeldKey {
	values := looks[0].values
	for _, k := range looks[1:] {
		values = append(values[:len(values):len(values)], k.values...)
	}
	return values
}

// read runs a step that only reads on values that belong together. It reports false if the keys have to be borrowed.
func (l *Coordinator) read(s *step) (done bool, err error) {
	failed := 0
	err = l.retryUntil(s.Budget, func() (time.Duration, error) {
		parts, err := l.partsOf(s)
		if err != nil || len(parts) < 2 {
			return 0, err // transact sends it to the one
		}
		for ; failed < maxLooks && !done; failed++ {
			if failed > 0 {
				time.Sleep(time.Duration(rand.Int64N(int64(retryAfter)))) // keys on loan are back in a moment
			}
			if done, err = l.readOnce(s.Unit, parts); err != nil {
				return 0, err
			}
		}
		return 0, nil
	})
	return done || err != nil, err
}

// asCounted returns a copy of parts for which the shards count no hits and misses.
func asCounted(parts []part) []part {
	parts = slices.Clone(parts)
	for i := range parts {
		p := &parts[i]
		p.keys = slices.Clone(p.keys)
		for j := range p.keys {
			p.keys[j].Counted = true
		}
		(&fsm.Unit{Ops: p.asked}).MarkReported()
	}
	return parts
}

func (l *Coordinator) readOnce(u *fsm.Unit, parts []part) (done bool, err error) {
	q := l.ask(u, parts)
	if q != nil {
		parts = q.parts
	}
	if u.Ops[0].Counted {
		parts = asCounted(parts)
	}
	meter := l.ownReads.NewMeter(budget.Repeatable)
	defer meter.Close()
	began := time.Now()
	looks, ok, err := l.lookAt(meter, parts, nil, nil)
	if err != nil || !ok {
		return false, err
	}
	u.Ops[0].Counted = true
	values := valuesOf(looks)
	defer l.noteTransfers([]*fsm.Unit{u}, values, began)
	mark := u.Mark()
	if op := &u.Ops[0]; q != nil {
		tx, errorReplies := q.answered(op.Tx, looks)
		defer func(tx []fsm.Op) { op.Tx = tx }(op.Tx)
		op.Tx, u.Reply.Errors = tx, u.Reply.Errors+errorReplies
	}
	report, ok, err := l.scratchPool.Read(u, values, l.n.Map().Level, time.Now().UnixMilli(), rand.Uint64())
	if err != nil || !ok {
		l.leave(looks)
		u.Rewind(mark)
		return false, err
	}
	if u.Ops[0].Result.Status == fsm.Killed { // final, even if the keys have changed meanwhile
		l.leave(looks)
		return true, nil
	}
	same, err := l.unchanged(looks)
	if planted.On(planted.TwoMomentsRead) {
		same = true
	}
	if !same {
		u.Rewind(mark)
		return false, err
	}
	if u.Missing == 0 { // A measured read runs again.
		report()
	}
	return true, nil
}

// lostLooks calls those who rely on looks at a node that is gone.
func (l *Coordinator) lostLooks(node string) {
	l.mu.Lock()
	var gone []*look
	for number, k := range l.looks {
		if k.there.ID == node {
			gone = append(gone, k)
			delete(l.looks, number)
		}
	}
	l.mu.Unlock()
	for _, k := range gone {
		k.touched()
	}
}

// serveTouched hears that a key has changed that was looked at.
func (l *Coordinator) serveTouched(_ context.Context, _ string, r *reader) ([]byte, error) {
	number, turn := r.Number(), ""
	if len(r.Rest) > 0 {
		turn = r.text()
	}
	l.mu.Lock()
	k := l.looks[number]
	delete(l.looks, number)
	l.mu.Unlock()
	switch {
	case k == nil:
	case turn != "" && k.place != nil:
		k.place.Turn(turn)
	default:
		k.touched()
	}
	return nil, r.end()
}

// lookOf names a look of another node.
type lookOf struct {
	node   string
	number uint64
}

// heldLook is a look of another node that this one watches.
type heldLook struct {
	group  Group
	watch  *fsm.Watch
	expiry *time.Timer // Only for a blocked command.
}

// blockedLookLife removes a blocked command from the queue of its keys if the request to do so is lost.
// A command that is still waiting replaces its look much sooner.
const blockedLookLife = 3 * reviewBlocked

// maxHeld is how many looks of other nodes this one watches at the most.
const maxHeld = 1 << 17

// serveLookOnce is one attempt of serveLook.
func (l *Coordinator) serveLookOnce(meter *budget.Meter, from string, r *reader) ([]byte, error) {
	of := lookOf{from, r.Number()}
	how, group, keys := r.Byte(), r.group(), r.keys()
	var place *fsm.Place
	if how&looksInPlace != 0 {
		place = &fsm.Place{At: int64(r.Number()), Client: int64(r.Number()), Kind: keyspace.Kind(r.Byte())}
	}
	asked, err := r.asked()
	if err != nil {
		return nil, err
	}
	g := l.n.Led(group)
	if g == nil {
		return nil, store.ErrNotLeader
	}
	if place != nil {
		place.Turn = func(key string) { l.later.do(func() { l.reportTouched(of, key) }) }
	}
	w := &fsm.Watch{Place: place}
	if how&1 != 0 {
		w.Touched = func() { l.later.do(func() { l.reportTouched(of, "") }) }
	}
	s := &l.serving
	s.mu.Lock()
	full := len(s.looks) >= maxHeld
	if s.looks == nil {
		s.looks = map[lookOf]heldLook{}
	}
	if !full {
		held := heldLook{group: g, watch: w}
		if w.Touched != nil {
			held.expiry = time.AfterFunc(blockedLookLife, func() { l.n.Spawn(func() { l.dropLook(of) }) })
		}
		s.looks[of] = held
	}
	s.mu.Unlock()
	if full {
		return nil, store.ErrOverloaded
	}
	var questions []fsm.Op
	proto := 0
	if asked != nil {
		questions, proto = asked.Ops, asked.Reply.Proto
	}
	values, answers, ok, err := lookAndAsk(g, w, keys, questions, proto)
	if err != nil || !ok || !charge(meter, values, answers) {
		l.dropLook(of)
		return []byte{0}, err
	}
	return appendAnswers(appendValues([]byte{1}, values), answers), nil
}

func (l *Coordinator) dropLook(of lookOf) {
	s := &l.serving
	s.mu.Lock()
	h, there := s.looks[of]
	delete(s.looks, of)
	s.mu.Unlock()
	if h.expiry != nil {
		h.expiry.Stop()
	}
	if there {
		h.group.Unwatch(h.watch)
	}
}

func (l *Coordinator) serveUnchanged(_ context.Context, from string, r *reader) ([]byte, error) {
	of := lookOf{from, r.Number()}
	check := r.Byte() == 1
	if err := r.end(); err != nil {
		return nil, err
	}
	s := &l.serving
	s.mu.Lock()
	h, there := s.looks[of]
	s.mu.Unlock()
	same, err := false, error(nil)
	if there && check {
		same, err = h.group.Unchanged(h.watch)
	} else if check {
		err = store.ErrNotLeader // Nothing confirms that the values were ever current.
	}
	l.dropLook(of)
	return []byte{byteOf(same)}, err
}

// reportTouched says to a node that keys have changed which it relies on, or that it is the turn of a command at a key. If the node can't be reached,
// it notices that by itself.
func (l *Coordinator) reportTouched(of lookOf, turn string) {
	req := appendNumber(nil, of.number)
	if turn != "" {
		req = wire.AppendBytes(req, turn)
	}
	l.report(of.node, svcTouched, req)
}
