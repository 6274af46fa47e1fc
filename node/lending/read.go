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
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// This file implements optimistic cross-shard reads, which take no key locks. First, each shard
// returns its values and watches the keys (a "look"). When all values have arrived, each shard
// validates that its keys have not changed. If none has, all values were current at one instant
// between the last look and the first validation. A majority confirms each validation, so the looks
// need no confirmation.
//
// A look can also carry commands of a transaction whose keys are all in that shard. The shard runs
// them and returns their replies instead of the values, which may be much larger. The code calls
// these commands questions (part.asked), and their replies answers (answers.go).
//
// The copied values and answers are charged to a memory budget through a budget.Meter, because many
// clients may read the same large key at once (read_memory.go).
//
// Blocked commands such as BLPOP also use looks, to be notified of changes (block.go). Such a
// command has a position (fsm.Place) in each key's queue of blocked clients, and is notified when
// its turn comes.

// maxLooks is the number of optimistic attempts before a read takes locks, so that concurrent
// writes cannot starve it.
const maxLooks = 3

// A look holds the values read from one shard, and the watch on their keys.
type look struct {
	group  uint32
	values []fsm.HeldKey

	answers [][]byte // the shard's replies to the questions

	// A local primary uses local and watch, and a remote one uses remote and number.
	local  Group
	watch  *fsm.Watch
	remote *slots.Node
	number uint64

	touched func()     // if set, called once when a key may have changed
	place   *fsm.Place // a blocked command's position in the keys' queues, or nil
}

// Flags of svcLook.
const (
	lookHasPlace   = 1 << 1 // The request includes an fsm.Place.
	lookHasCommand = 1 << 2 // Its only command is the Op of that place. It requires rules.OneWait.
)

// answered is the response to request i of callAll.
type answered struct {
	i   int
	b   []byte
	err error
}

// callAll sends up to n requests concurrently, skipping those without a node. It then runs
// meanwhile, and passes each response to take. All callbacks run in the caller's goroutine.
func (l *Coordinator) callAll(n int, request func(i int) (to *slots.Node, svc byte, req []byte), meanwhile func(), take func(i int, r *reader, err error)) {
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
		l.n.Mux().GoTransfer(to[i].ID, to[i].PeerAddr(), svc, req, callTimeout, func(b []byte, err error) { got <- answered{i, b, err} })
	}
	meanwhile()
	for range waits {
		a := <-got
		r, err := l.unwrap(to[a.i], a.b, a.err)
		take(a.i, r, err)
	}
}

// lookOnce reads and watches the keys in all shards concurrently. Each part has the keys of one
// shard. ok is false if a key is locked for writing, a shard cannot answer its questions, or the
// copies exceed the budget. On success, the caller must end the looks with unwatch or unchanged.
//
// If touched is set, it is called when a key may have changed, from any goroutine and possibly
// under a mutex. If place is set, changes to the keys lead to place.Turn instead, and touched
// reports only other reasons to read again.
func (l *Coordinator) lookOnce(meter *budget.Meter, parts []part, touched func(), place *fsm.Place) (looks []*look, ok bool, err error) {
	looks, ok = make([]*look, len(parts)), true
	l.callAll(len(parts), func(i int) (*slots.Node, byte, []byte) {
		k := &look{group: parts[i].group, touched: touched, place: place}
		looks[i] = k
		if k.local = l.n.Led(k.group); k.local != nil {
			return nil, 0, nil
		}
		if k.remote = l.n.Leader(k.group); k.remote == nil {
			err = store.ErrNotLeader
			return nil, 0, nil
		}
		l.enterLook(k)
		how, asking := byteOf(touched != nil), &parts[i]
		if place != nil {
			how |= lookHasPlace
		}
		if place != nil && place.Cmd != nil {
			how, asking = how|lookHasCommand, &part{asked: []fsm.Op{{Cmd: place.Cmd, Args: place.Args, DB: place.DB, Slot: -1}}, proto: 2}
		}
		req := appendKeys(appendGroup(append(appendNumber(nil, k.number), how), k.group), parts[i].keys)
		if place != nil {
			req = append(appendNumber(appendNumber(req, uint64(place.At)), uint64(place.Client)), byte(place.Kind))
		}
		return k.remote, svcLook, appendAsked(req, asking)
	}, func() {
		for i, k := range looks {
			p := &parts[i]
			if k.local == nil || err != nil || !ok {
				continue
			}
			k.watch = &fsm.Watch{Touched: touched, Place: place}
			k.values, k.answers, ok, err = lookAndAsk(k.local, k.watch, p.keys, p.asked, p.proto)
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
		l.unwatch(looks)
		return nil, false, err
	}
	for i, k := range looks {
		fsm.SetModes(k.values, parts[i].keys)
	}
	return looks, true, nil
}

// enterLook numbers a remote look, and registers it if it expects notifications.
func (l *Coordinator) enterLook(k *look) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.number++
	k.number = l.number
	if k.touched != nil {
		l.looks[k.number] = k
	}
}

// unchanged reports whether all keys are unchanged since they were read, and ends the watches.
func (l *Coordinator) unchanged(looks []*look) (same bool, err error) {
	defer func() {
		if err != nil { // The request may not have reached every node.
			l.unwatch(looks)
			return
		}
		for _, k := range looks {
			if k.watch != nil {
				k.local.Unwatch(k.watch)
			}
		}
	}()
	same = true
	l.callAll(len(looks), func(i int) (*slots.Node, byte, []byte) {
		k := looks[i]
		if k.remote == nil {
			return nil, 0, nil
		}
		return k.remote, svcUnchanged, append(appendNumber(nil, k.number), 1)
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
	here := slices.DeleteFunc(slices.Clone(looks), func(k *look) bool { return k.local == nil })
	same, errs := make([]bool, len(here)), make([]error, len(here))
	shardrpc.Each(len(here), func(i int) { same[i], errs[i] = here[i].local.Unchanged(here[i].watch) })
	return !slices.Contains(same, false), readError(cmp.Or(errs...))
}

// unwatch ends the watches of looks without validating them.
func (l *Coordinator) unwatch(looks []*look) {
	for _, k := range looks {
		switch {
		case k == nil:
		case k.watch != nil:
			k.local.Unwatch(k.watch)
		case k.remote != nil:
			l.mu.Lock()
			delete(l.looks, k.number)
			l.mu.Unlock()
			// Do not wait. If this request is lost, the watch ends with the connection at the
			// latest.
			req := append(appendNumber([]byte{requestWhole}, k.number), 0)
			l.n.Mux().Go(k.remote.ID, k.remote.PeerAddr(), svcUnchanged, req, time.Second, func([]byte, error) {})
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

// read runs a read-only operation optimistically. It returns false if the caller must use transact
// instead.
func (l *Coordinator) read(s *operation) (done bool, err error) {
	release, ok := l.reserveKeys(s, readingCost)
	if !ok {
		return true, nil
	}
	defer release()
	failed := 0
	err = l.retryUntil(s.Budget, func() (time.Duration, error) {
		parts, err := l.partsOf(s)
		if err != nil || len(parts) < 2 {
			return 0, err // transact handles a single shard.
		}
		for ; failed < maxLooks && !done; failed++ {
			if failed > 0 {
				// Locks are usually released quickly.
				time.Sleep(time.Duration(rand.Int64N(int64(retryAfter))))
			}
			if done, err = l.readOnce(s.Unit, parts); err != nil {
				return 0, err
			}
		}
		return 0, nil
	})
	return done || err != nil, err
}

// asCounted returns a copy of parts for which the shards count no keyspace hits and misses, because
// an earlier attempt has counted them.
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

// readOnce makes one optimistic attempt: it reads the values, runs the operation on them at this
// node, and validates them. Unless done is true, it leaves no reply in u.
func (l *Coordinator) readOnce(u *fsm.Unit, parts []part) (done bool, err error) {
	q := l.planQuestions(u, parts)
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
	// For this attempt, replace the commands that the shards have answered with their replies.
	if op := &u.Ops[0]; q != nil {
		tx, errorReplies := q.answered(op.Tx, looks)
		defer func(tx []fsm.Op) { op.Tx = tx }(op.Tx)
		op.Tx, u.Reply.Errors = tx, u.Reply.Errors+errorReplies
	}
	report, ok, err := l.scratchPool.Read(u, values, l.n.Map().Level, time.Now().UnixMilli(), rand.Uint64())
	if err != nil || !ok {
		l.unwatch(looks)
		u.Rewind(mark)
		return false, err
	}
	if u.Ops[0].Result.Status == fsm.Killed { // final, even if the keys have changed meanwhile
		l.unwatch(looks)
		return true, nil
	}
	same, err := l.unchanged(looks)
	if !same {
		u.Rewind(mark)
		return false, err
	}
	// report sends the read's notifications. If the read has only measured the size of its reply
	// (Missing), it will run again, and sends them then.
	if u.Missing == 0 {
		report()
	}
	return true, nil
}

// lostLooks wakes the blocked commands that have watches on a disconnected node.
func (l *Coordinator) lostLooks(node string) {
	l.mu.Lock()
	var gone []*look
	for number, k := range l.looks {
		if k.remote.ID == node {
			gone = append(gone, k)
			delete(l.looks, number)
		}
	}
	l.mu.Unlock()
	for _, k := range gone {
		k.touched()
	}
}

// serveTouched implements svcTouched: it wakes the blocked command that owns a look.
func (l *Coordinator) serveTouched(_ context.Context, _ string, r *reader) ([]byte, error) {
	number, turn := r.Number(), ""
	hasTurn := len(r.Rest) > 0 // The key may be empty.
	if hasTurn {
		turn = r.text()
	}
	l.mu.Lock()
	k := l.looks[number]
	delete(l.looks, number)
	l.mu.Unlock()
	switch {
	case k == nil:
	case hasTurn && k.place != nil:
		k.place.Turn(turn)
	default:
		k.touched()
	}
	return nil, r.end()
}

// lookID identifies another node's look.
type lookID struct {
	node   string
	number uint64
}

// heldLook is the watch that this node keeps for another node's look.
type heldLook struct {
	group  Group
	watch  *fsm.Watch
	expiry *time.Timer // Only for a blocked command.
}

// blockedLookLife removes a blocked command from the queue of its keys if the request to do so is lost.
// A command that is still waiting replaces its look much sooner.
const blockedLookLife = 3 * blockedRecheck

// maxHeld limits the looks that this node holds for other nodes.
const maxHeld = 1 << 17

// serveLookOnce is one attempt of serveLook. serve.go describes the request and the response.
func (l *Coordinator) serveLookOnce(meter *budget.Meter, from string, r *reader) ([]byte, error) {
	of := lookID{from, r.Number()}
	how, group, keys := r.Byte(), r.group(), r.keys()
	var place *fsm.Place
	if how&lookHasPlace != 0 {
		place = &fsm.Place{At: int64(r.Number()), Client: int64(r.Number()), Kind: keyspace.Kind(r.Byte())}
	}
	asked, err := r.asked()
	if err != nil {
		return nil, err
	}
	if how&lookHasCommand != 0 && place != nil && asked != nil {
		op := &asked.Ops[0]
		place.Cmd, place.Args, place.DB, asked = op.Cmd, op.Args, op.DB, nil
	}
	g := l.n.Led(group)
	if g == nil {
		return nil, store.ErrNotLeader
	}
	if place != nil {
		place.Turn = func(key string) { l.later.do(func() { l.reportTouched(of, &key) }) }
	}
	w := &fsm.Watch{Place: place}
	if how&1 != 0 {
		w.Touched = func() { l.later.do(func() { l.reportTouched(of, nil) }) }
	}
	s := &l.serving
	s.mu.Lock()
	full := len(s.looks) >= maxHeld
	if s.looks == nil {
		s.looks = map[lookID]heldLook{}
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
	if s.watchOf(of) != w { // Unwatch may have run before the watch was registered.
		g.Unwatch(w)
		return []byte{0}, err
	}
	if err != nil || !ok || !charge(meter, values, answers) {
		l.dropLook(of)
		return []byte{0}, err
	}
	return appendAnswers(appendValues([]byte{1}, values), answers), nil
}

func (l *Coordinator) dropLook(of lookID) {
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

// serveUnchanged implements svcUnchanged: it ends another node's look, after validating it if the
// request asks for that.
func (l *Coordinator) serveUnchanged(_ context.Context, from string, r *reader) ([]byte, error) {
	of := lookID{from, r.Number()}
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

// reportTouched tells a node that watched keys have changed or, if turn is not nil, that its
// blocked command is next at that key. An unreachable node notices the lost connection and reads
// again.
func (l *Coordinator) reportTouched(of lookID, turn *string) {
	req := appendNumber(nil, of.number)
	if turn != nil {
		req = wire.AppendBytes(req, *turn)
	}
	l.report(of.node, svcTouched, req)
}
