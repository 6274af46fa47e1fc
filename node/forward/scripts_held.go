package forward

import (
	"math"
	"strconv"
	"time"

	"github.com/quorate/quorate/fsm"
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
	var answers [][]fsm.Answer
	var questions []fsm.Question
	for range mostHeldTurns {
		for i := range w.Questions {
			a, err := e.answers(&w.Questions[i])
			if err != nil {
				return nil, err
			}
			questions, answers = append(questions, w.Questions[i]), append(answers, a)
		}
		needsAlso(op, w.Keys)
		step, first := *op, 0
		if len(questions) > 0 {
			step, first = fsm.Seen(step, questions, answers)
		}
		reply, err := e.whereverItIs(step)
		if err != nil {
			return nil, err
		}
		if w = fsm.WantsOf(reply); w == nil {
			return e.behind(reply, first, op.Tx != nil), nil
		}
	}
	return nil, store.ErrOverloaded
}

// whereverItIs runs a step at the group of its keys, or at one of them with what the others lend.
func (e *allGroups) whereverItIs(step fsm.Op) ([]byte, error) {
	one := *e.u
	one.Ops, one.Held, one.Reply = []fsm.Op{step}, e.hold.number, newReply(e.u.Reply.Proto)
	var err error
	for deadline := time.Now().Add(retryLimit); ; {
		if err = e.s.once(&one, (*Group).doHeld); err != nil || !fsm.HasStrayed(one.Reply.Buf) || time.Now().After(deadline) {
			break
		}
		e.s.awaitMap(e.s.fw.n.Map()) // it is older than the hold
		one.Reply = newReply(e.u.Reply.Proto)
	}
	if one.Index > 0 {
		e.u.Index = one.Index
	}
	return one.Reply.Buf, err
}

// behind returns the reply of a step, a transaction or a command, in front of which so many others have run.
func (e *allGroups) behind(reply []byte, first int, tx bool) []byte {
	if first == 0 || len(reply) == 0 || reply[0] != '*' {
		return reply
	}
	all := items(reply)[first:]
	if !tx {
		return all[0]
	}
	w := newReply(e.u.Reply.Proto)
	w.Array(len(all))
	for _, r := range all {
		w.Raw(r)
	}
	return w.Buf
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
