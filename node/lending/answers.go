package lending

import (
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// Steps of a transaction that only reads are answered by the groups that have their keys, if one has all of them: see fsm/answers.go.

// questions is what groups are asked for a transaction.
type questions struct {
	parts []part // with the keys as they are needed for the other steps
	by    []int  // for each step, one more than the place of the part that answers it; 0: none does
}

// ask finds out which groups answer steps of a unit; nil: none can.
func (l *Coordinator) ask(u *fsm.Unit, parts []part) *questions {
	op := &u.Ops[0]
	if op.Tx == nil || !l.n.Map().Level.Has(rules.AnswersLooks) {
		return nil
	}
	name := func(db int, key []byte) string { return strconv.Itoa(db) + " " + string(key) }
	places := map[string]int{}
	for i := range parts {
		for _, k := range parts[i].keys {
			places[name(k.DB, k.Key)] = i + 1
		}
	}
	by, any := op.AnswerableBy(func(db int, key []byte) int { return places[name(db, key)] })
	if !any {
		return nil
	}
	rest := fsm.Op{Tx: []fsm.Op{}, Slot: -1}
	q := &questions{parts: slices.Clone(parts), by: by}
	for i, place := range by {
		if place == 0 {
			rest.Tx = append(rest.Tx, op.Tx[i])
		} else {
			p := &q.parts[place-1]
			p.asked, p.proto = append(p.asked, op.Tx[i].Question()), u.Reply.Proto
		}
	}
	needed := map[string]fsm.NeededKey{}
	for _, k := range rest.NeededKeys(fsm.MostDatabases) {
		needed[name(k.DB, k.Key)] = k
	}
	for i := range q.parts {
		q.parts[i].keys = slices.Clone(q.parts[i].keys)
		for j := range q.parts[i].keys {
			k := &q.parts[i].keys[j]
			if n, there := needed[name(k.DB, k.Key)]; there {
				k.NoValue, k.Touches = n.NoValue, n.Touches
			} else {
				k.NoValue, k.Touches, k.Counted = true, false, true
			}
		}
	}
	return q
}

// answered returns the transaction with the answers in the places of their steps, and how many of these are errors.
func (q *questions) answered(tx []fsm.Op, looks []*look) (with []fsm.Op, failed int) {
	with, used := slices.Clone(tx), make([]int, len(looks))
	for i, place := range q.by {
		if place == 0 {
			continue
		}
		if tx[i].Before != nil {
			tx[i].Before()
		}
		reply := looks[place-1].answers[used[place-1]]
		used[place-1]++
		if with[i] = (fsm.Op{Raw: reply, Slot: -1}); len(reply) > 0 && reply[0] == '-' {
			failed++
		}
	}
	return with, failed
}

// appendAsked appends the commands that a group is asked to answer.
func appendAsked(dst []byte, p *part) []byte {
	if len(p.asked) == 0 {
		return dst
	}
	return fsm.AppendForward(dst, &fsm.Unit{Ops: p.asked, Reply: &resp.Writer{Proto: p.proto}}, nil)
}

// asked reads what appendAsked has written, if there is anything.
func (r *reader) asked() (*fsm.Unit, error) {
	if len(r.Rest) == 0 || r.Bad {
		return nil, r.end()
	}
	return fsm.ParseForward(r.Rest, fsm.MostDatabases, nil, &fsm.Notification{})
}

// lookAndAsk is Group.Look, and has the group answer commands.
func lookAndAsk(g Group, w *fsm.Watch, keys []fsm.NeededKey, asked []fsm.Op, proto int) (values []fsm.HeldKey, answers [][]byte, ok bool, err error) {
	if len(asked) == 0 {
		values, ok, err = g.Look(w, keys)
		return values, nil, ok, err
	}
	return g.Ask(w, keys, asked, proto)
}

func appendAnswers(dst []byte, answers [][]byte) []byte {
	for _, a := range answers {
		dst = wire.AppendBytes(dst, a)
	}
	return dst
}

// answers reads so many.
func (r *reader) answers(n int) (answers [][]byte, err error) {
	for range n {
		answers = append(answers, r.Bytes())
	}
	if r.end() != nil {
		return nil, store.ErrNotLeader
	}
	return answers, nil
}
