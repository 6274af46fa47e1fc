package fsm

import (
	"bytes"

	"github.com/quorate/quorate/resp"
)

// This file lets a shard answer single commands of a read-only cross-shard transaction.
//
// Such a transaction runs on the client's node, on copies of the values (scratch.go). However, most
// of its commands have all their keys in one shard. That shard runs them itself and sends only the
// replies, so a command such as HLEN does not transfer a whole hash. The read watches all its keys,
// which ensures that replies and values are from one point in time.
//
// The alternative was to send a small stand-in for the value (cross_shard.go) that preserves a
// property such as the length, type or encoding. It would have to suit every command on the key,
// and would not help GETRANGE.

// AnswerableBy returns, for each command of a transaction, the shard that can answer it alone, or
// 0. placeOf maps a key to its shard. any reports whether there is such a command.
func (o *Op) AnswerableBy(placeOf func(db int, key []byte) int) (places []int, any bool) {
	places = make([]int, len(o.Tx))
	var buf [16]int
	for i := range o.Tx {
		step := &o.Tx[i]
		// Only a read that depends on nothing but the values of its declared keys qualifies.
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

// Question returns a copy of the command to send to the shard that answers it.
func (o *Op) Question() Op {
	return Op{Cmd: o.Cmd, Args: o.Args, DB: o.DB, Slot: -1, NoTouch: o.NoTouch, RunAs: o.RunAs}
}

// Answer runs the commands from Question at the time now (Unix ms), and returns their replies. It
// returns false if a key has expired by now but not by the latest time in the shard's log, in which
// case the caller commits the time and tries again. It also returns false if a command needs more
// than a read of this shard.
func (l *KeyLoans) Answer(questions []Op, proto int, now int64, seed uint64) (replies [][]byte, ok bool) {
	w, ends := &resp.Writer{Proto: proto, Room: l.m.room}, []int{0} // One buffer, so that Room sees the total.
	for i := range questions {
		a, u := &attempt{declaredOnly: true}, &Unit{Ops: []Op{{Tx: []Op{questions[i]}, Slot: -1}}, Reply: w}
		if !l.m.read(u, now, seed, a) {
			return nil, false
		}
		if reply := w.Buf[ends[i]:]; ReplyDropped(reply) || bytes.HasPrefix(reply, []byte("-"+errTxNoMemory)) {
			// The transaction has replied with one error line instead of an array. The loop below
			// skips that line as if it were the header, so add the command's own error after it.
			w.Error(errNoReply)
		} else if u.Ops[0].Result.Status != Answered {
			return nil, false
		}
		a.notify()
		ends = append(ends, len(w.Buf))
	}
	for i, end := range ends[1:] {
		_, reply, _ := bytes.Cut(w.Buf[ends[i]:end:end], []byte("\r\n")) // Skip the header of EXEC's array.
		replies = append(replies, reply)
	}
	return replies, true
}
