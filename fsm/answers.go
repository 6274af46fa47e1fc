package fsm

import (
	"bytes"

	"github.com/quorate/quorate/resp"
)

// A transaction that only reads, and has keys in several groups, runs on none of them: see scratch.go. But most of its commands have their keys in one
// group. That one answers them itself while it looks at the keys, so that an answer comes to the client's node, and no value. All answers belong to one
// moment, as the values would: that is what the watch of the look is for. So a question about a value, such as HLEN, costs what it costs elsewhere.
//
// The other choice was a stand-in for each fact that a command may ask for, as in across.go: a length, a type, an encoding. It would have to be right for
// every command that looks at such a key, and wouldn't help GETRANGE.

// AnswerableBy returns, for each step of a transaction, the group that can answer it alone, as placeOf says of its keys, and whether there is any;
// 0: none can.
func (o *Op) AnswerableBy(placeOf func(db int, key []byte) int) (places []int, any bool) {
	places = make([]int, len(o.Tx))
	var buf [16]int
	for i := range o.Tx {
		step := &o.Tx[i]
		if step.Cmd == nil || len(step.Also) > 0 || !movable(step.Cmd, step.Args) {
			continue
		}
		keys, known := step.Cmd.AppendKeys(buf[:0], step.Args)
		place := 0
		for n, k := range keys {
			if at := placeOf(step.DB, step.Args[k]); n == 0 {
				place = at
			} else if at != place {
				place = 0
				break
			}
		}
		if known && place != 0 {
			places[i], any = place, true
		}
	}
	return places, any
}

// Question returns a command as another group gets it that answers it.
func (o *Op) Question() Op {
	return Op{Cmd: o.Cmd, Args: o.Args, DB: o.DB, Slot: -1, NoTouch: o.NoTouch, RunAs: o.RunAs}
}

// Answer returns the replies to commands that only read, at the time now (Unix ms). False: a key counts as expired by now, and not yet by the time that the
// group has committed, or a command needs more than a read of this shard.
func (l *KeyLoans) Answer(questions []Op, proto int, now int64, seed uint64) (replies [][]byte, ok bool) {
	w, ends := &resp.Writer{Proto: proto, Room: l.m.room}, []int{0} // One buffer, so that Room sees the total.
	for i := range questions {
		a, u := &attempt{declaredOnly: true}, &Unit{Ops: []Op{{Tx: []Op{questions[i]}, Slot: -1}}, Reply: w}
		if !l.m.read(u, now, seed, a) {
			return nil, false
		}
		if reply := w.Buf[ends[i]:]; ReplyDropped(reply) || bytes.HasPrefix(reply, []byte("-"+errTxNoMemory)) {
			w.Error(errNoReply) // The transaction's error takes the place of the header.
		} else if u.Ops[0].Result.Status != Answered {
			return nil, false
		}
		a.notify()
		ends = append(ends, len(w.Buf))
	}
	for i, end := range ends[1:] {
		_, reply, _ := bytes.Cut(w.Buf[ends[i]:end:end], []byte("\r\n")) // behind the header of EXEC's array
		replies = append(replies, reply)
	}
	return replies, true
}
