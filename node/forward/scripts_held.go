package forward

import (
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// A script that asks which keys there are gets the answer of one moment: all groups are held meanwhile, as for FLUSHALL (hold.go), say what they have,
// and the script runs with that in front of it. What it does with the keys that it has heard of may need more of them, and more questions:
// then it has changed nothing, and runs again.

// mostHeldTurns is how often a script runs while all others wait.
const mostHeldTurns = 20

// whileHeld runs the only step of a unit, whose scripts want to know something that no single group knows.
func (s *Shards) whileHeld(one *fsm.Unit, w *fsm.Wants) ([]byte, error) {
	h, err := s.hold()
	if err != nil {
		return nil, err
	}
	defer h.letGo()
	return (&allGroups{s: s, u: one, hold: h}).satisfied(&one.Ops[0], w)
}

// satisfied runs a step, whose scripts want something, until they have it.
func (e *allGroups) satisfied(op *fsm.Op, w *fsm.Wants) ([]byte, error) {
	pin, err := e.pin()
	if err != nil {
		return nil, err
	}
	var seen []fsm.Op
	for turn := range mostHeldTurns {
		for i := range w.Questions {
			a, err := e.unmetered().answers(&w.Questions[i])
			if err != nil {
				return nil, err
			}
			seen = append(seen, fsm.SeenSteps(&w.Questions[i], a)...)
		}
		needsAlso(op, w.Keys)
		prefix := slices.Concat(seen, pin)
		if turn%dryRunEvery == 1 {
			if err := e.unmetered().discover(op, withPrefix(op, prefix), lastBudget); err != nil {
				return errorReply(err.Error()), nil
			}
		}
		reply, err := e.whereverItIs(withPrefix(op, prefix))
		if err != nil {
			return nil, err
		}
		if w = fsm.WantsOf(reply); w == nil || w.Queries() != nil {
			return fsm.Unprefixed(reply, op, len(prefix)), nil
		}
	}
	return errorReply(errUndeclared), nil
}

// errUndeclared is the reply to a script that would not get its keys if the client sent it again.
const errUndeclared = "ERR The script's undeclared keys could not be determined, nothing was executed: declare them, or give them one hash tag"

func withPrefix(op *fsm.Op, prefix []fsm.Op) fsm.Op {
	if len(prefix) == 0 {
		return *op
	}
	return fsm.Prefixed(*op, prefix)
}

// pin returns the step that gives all runs under the hold the same random numbers and script time.
func (e *allGroups) pin() ([]fsm.Op, error) {
	if !e.s.fw.n.Map().Level.Has(rules.KeyDiscovery) {
		return nil, nil
	}
	times, err := e.each(e.hold.groups, fsm.ScriptTime(0))
	if err != nil {
		return nil, store.ErrNotLeader // whatever became of that, the script has not run
	}
	latest := time.Now().UnixMicro()
	for _, t := range times {
		micros, _ := strconv.ParseInt(string(t[1:max(len(t)-2, 1)]), 10, 64) // an error counts as 0
		latest = max(latest, micros)
	}
	return []fsm.Op{fsm.Pin(rand.Uint64(), latest+1)}, nil
}

// whereverItIs runs a step at the group of its keys, or at one of them with what the others lend.
func (e *allGroups) whereverItIs(step fsm.Op) ([]byte, error) {
	one, do := *e.u, (*Group).Do
	if e.hold != nil {
		one.Held, do = e.hold.number, (*Group).doHeld
	}
	one.Ops, one.Reply, one.Measure = []fsm.Op{step}, portionReply(e.u.Reply), 0
	var err error
	for deadline := time.Now().Add(retryLimit); ; {
		m := e.s.fw.n.Map()
		if err = e.s.once(&one, do); err != nil || !fsm.HasStrayed(one.Reply.Buf) || time.Now().After(deadline) {
			break
		}
		e.s.awaitMap(m) // it is older than the hold
		one.Reply = portionReply(e.u.Reply)
	}
	if one.Index > 0 {
		e.u.Index = one.Index
	}
	return one.Reply.Buf, err
}

var keysCommand, scanCommand = fsm.CommandOf("KEYS"), fsm.CommandOf("SCAN")

// answers returns what all groups say to a question.
func (e *allGroups) answers(q *fsm.Question) ([]fsm.Answer, error) {
	ask := fsm.Op{Cmd: fsm.CommandNamed(q.Args), Args: q.Args, DB: q.DB, Slot: -1}
	if ask.Cmd == scanCommand && len(q.Args) > 1 { // all that there is, at once
		ask.Args = append([][]byte{q.Args[0], []byte("0")}, q.Args[2:]...)
		ask.Args = append(ask.Args, []byte("COUNT"), strconv.AppendInt(nil, math.MaxInt32, 10))
	}
	size := fsm.Op{Cmd: dbsizeCommand, Args: [][]byte{[]byte("DBSIZE")}, DB: q.DB, Slot: -1}
	var all []fsm.Answer
	for _, f := range e.hold.groups {
		p, err := e.lookAt(f, ask, size)
		if err != nil {
			return nil, err
		}
		a := fsm.Answer{Keys: number(p.replies[1])}
		if a.Slot, err = first(&p.served); err != nil {
			continue // it has no keys
		}
		switch said := p.replies[0]; {
		case said[0] == '-' || isNull(said):
		case ask.Cmd == scanCommand:
			a.Names = bulks(items(said)[1])
		case ask.Cmd == keysCommand:
			a.Names = bulks(said)
		case said[0] == '$': // RANDOMKEY
			a.Names = [][]byte{bulk(said)}
		}
		all = append(all, a)
	}
	return all, nil
}

func bulks(reply []byte) (all [][]byte) {
	for _, one := range items(reply) {
		all = append(all, bulk(one))
	}
	return all
}

// first returns the first slot of a set.
func first(slots *fsm.SlotSet) (uint16, error) {
	slot, err := uint16(0), errPartly
	slots.Ranges(func(from, _ uint16) {
		if err != nil {
			slot, err = from, nil
		}
	})
	return slot, err
}
