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

// A read-only cross-shard transaction normally runs on the client's node. That node first asks each
// shard to watch the keys and send their values, which the code calls a look. This file avoids
// transferring a large value for a small reply, such as a whole hash for HLEN: a command whose keys
// are all in one shard runs there, as part of the look, and only its reply is sent.
//
// The code calls such a command a question, and its reply an answer. fsm/cross_shard_reads.go has
// the shard's side.

// questions assigns the commands of a transaction to the shards that can answer them.
type questions struct {
	parts []part // these request only the values that the remaining commands need
	by    []int  // per command, 1 + the index of the part that answers it, or 0
}

// planQuestions assigns the commands of a unit to shards. It returns nil if no shard can answer any
// command alone.
func (l *Coordinator) planQuestions(u *fsm.Unit, parts []part) *questions {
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
				// Only commands that the shard answers use this key. It is still watched, but its
				// value is not sent (NoValue). The commands record the access for eviction
				// (Touches) and count the hit or miss (Counted), so the look must do neither.
				k.NoValue, k.Touches, k.Counted = true, false, true
			}
		}
	}
	return q
}

// answered returns a copy of tx in which the answered commands are replaced by their replies, and
// the number of those replies that are errors.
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

// appendAsked encodes the commands that a shard must answer.
func appendAsked(dst []byte, p *part) []byte {
	if len(p.asked) == 0 {
		return dst
	}
	return fsm.AppendForward(dst, &fsm.Unit{Ops: p.asked, Reply: &resp.Writer{Proto: p.proto}}, nil)
}

// asked decodes the output of appendAsked. It returns nil if there are no commands.
func (r *reader) asked() (*fsm.Unit, error) {
	if len(r.Rest) == 0 || r.Bad {
		return nil, r.end()
	}
	return fsm.ParseForward(r.Rest, fsm.MostDatabases, nil, &fsm.Notification{})
}

// lookAndAsk watches keys in a local shard and returns their values. It also runs the asked
// commands there, and returns their replies.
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

// answers decodes n replies, which must end the message. A malformed message yields the retryable
// store.ErrNotLeader, because a read is safe to repeat.
func (r *reader) answers(n int) (answers [][]byte, err error) {
	for range n {
		answers = append(answers, r.Bytes())
	}
	if r.end() != nil {
		return nil, store.ErrNotLeader
	}
	return answers, nil
}
