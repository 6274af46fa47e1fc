package forward

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// Commands that look at all keys of a server with several groups. A client gets everything that is there, or an error.

// refused is what a group has replied instead of running a transaction.
type refused struct{ reply []byte }

func (r *refused) Error() string { return string(r.reply) }

// part is what a group has replied, and the slots that it served at that moment.
type part struct {
	replies [][]byte
	served  fsm.SlotSet
	epoch   uint64
}

// lookAt runs steps that read at one group.
func (e *allGroups) lookAt(f *Group, ops ...fsm.Op) (p part, err error) {
	reply, err := e.do(f, withServed(ops))
	if errors.Is(err, errGone) {
		err = errPartly
	}
	if err != nil {
		return p, err
	}
	return parsePart(reply)
}

func withServed(ops []fsm.Op) fsm.Op {
	return fsm.Op{Tx: append(append(make([]fsm.Op, 0, len(ops)+1), ops...), fsm.ServedSlots()), Slot: -1}
}

func parsePart(reply []byte) (p part, err error) {
	if reply[0] != '*' {
		return p, &refused{reply}
	}
	all := items(reply)
	last := len(all) - 1
	if last < 0 {
		return p, store.ErrUncertain
	}
	p.replies = all[:last]
	p.served, p.epoch, err = fsm.ParseServed(bulk(all[last]))
	return p, err
}

// look runs operations that can be repeated at all shards. It returns errPartly unless each slot was
// served by exactly one of them.
func (e *allGroups) look(ops ...fsm.Op) ([]part, error) {
	replies, err := e.each(e.groups(), withServed(ops))
	if errors.Is(err, errGone) {
		err = errPartly
	}
	if err != nil {
		return nil, err
	}
	var covered shardrpc.Coverage
	parts := make([]part, len(replies))
	for i, r := range replies {
		if parts[i], err = parsePart(r); err != nil {
			return nil, err
		}
		covered.Add(&parts[i].served)
	}
	if !covered.Exact() {
		return nil, errPartly
	}
	return parts, nil
}

// replyOf turns what a group has refused into the reply.
func replyOf(reply []byte, err error) ([]byte, error) {
	if r := (*refused)(nil); errors.As(err, &r) {
		return r.reply, nil
	}
	return reply, err
}

// number returns the number in the head of a reply.
func number(reply []byte) int {
	n, _ := strconv.Atoi(string(reply[1:max(resp.HeadLen(reply)-2, 1)]))
	return n
}

// merged runs a command that has a Merge function.
func (e *allGroups) merged(op *fsm.Op) ([]byte, error) {
	parts, err := e.look(*op)
	if err != nil {
		return replyOf(nil, err)
	}
	return e.merge(op, parts), nil
}

// merge joins the first replies of all parts, unless one of them is an error.
func (e *allGroups) merge(op *fsm.Op, parts []part) []byte {
	replies, size := make([][]byte, len(parts)), 0
	for i, p := range parts {
		if replies[i], size = p.replies[0], size+len(p.replies[0]); replies[i][0] == '-' {
			return replies[i]
		}
	}
	if !e.fitsJoined(size) {
		return errorReply(errNoJoinedReply)
	}
	w := newReply(e.u.Reply.Proto)
	w.Buf = make([]byte, 0, size)
	op.Cmd.Merge(w, replies)
	return w.Buf
}

var dbsizeCommand = fsm.CommandOf("DBSIZE")

// randomKey implements RANDOMKEY: each key is as likely as the others, in whichever group it is.
func (e *allGroups) randomKey(op *fsm.Op) ([]byte, error) {
	parts, err := e.look(*op, fsm.Op{Cmd: dbsizeCommand, Args: [][]byte{[]byte("DBSIZE")}, DB: op.DB, Slot: -1})
	if err != nil {
		return replyOf(nil, err)
	}
	total := 0
	for i, p := range parts {
		n := number(p.replies[1])
		if isNull(p.replies[0]) || n == 0 {
			continue
		}
		if total += n; rand.IntN(total) < n {
			parts[0], parts[i] = p, parts[0]
		}
	}
	return e.merge(op, parts), nil
}

func isNull(reply []byte) bool { return reply[0] == '_' || len(reply) > 1 && reply[1] == '-' }

// A cursor of SCAN is that of a group: the slot where the walk stands, and the place in it. The slots come one after the other, whoever has
// them by then, so that none is missed. A place means something only in the group that has given it, and only until slots
// move: so in front of it stand 7 bits of the epoch of that group's slots. If they are others now the walk begins anew with that slot, as it
// does with a place from when the server had one group (these bits are 0 there). With 53 bits in all a cursor is exact in JavaScript.
const (
	placeBits  = 32
	cursorBits = placeBits + 14
	epochs     = 1<<7 - 1
)

func mark(epoch uint64) uint64 { return epoch%epochs + 1 }

// stretches is how many runs of slots one call goes through at the most, as long as they have fewer keys than it may visit.
const stretches = 64

// scan implements SCAN.
func (e *allGroups) scan(op *fsm.Op) ([]byte, error) {
	cursor, err := strconv.ParseUint(string(op.Args[1]), 10, 64)
	if err != nil { // the group says what is wrong
		return e.do(e.s.fw.first, *op)
	}
	at := walk{slot: int(cursor >> placeBits & (hashslot.Count - 1)), place: cursor & (1<<placeBits - 1), mark: cursor >> cursorBits}
	var found scanned
	for range stretches {
		next, full, err := e.step(op, at, &found)
		if err != nil {
			return replyOf(nil, err)
		}
		if at = next; full || at.slot == hashslot.Count {
			break
		}
	}
	w := newReply(e.u.Reply.Proto)
	w.Array(2)
	w.BulkString(strconv.FormatUint(at.cursor(), 10))
	w.Array(found.count)
	if !e.fitsJoined(found.size) {
		return errorReply(errNoJoinedReply), nil
	}
	return slices.Concat(append([][]byte{w.Buf}, found.runs...)...), nil
}

// scanned has the keys that a SCAN has found, as runs of encoded strings in the shards' replies.
type scanned struct {
	runs        [][]byte
	count, size int
}

// add takes the keys up to slot last from an encoded array, which it overwrites.
func (s *scanned) add(array []byte, last int) {
	run := array[:0]
	for rest := array[resp.HeadLen(array):]; resp.Len(rest) > 0; {
		key := rest[:resp.Len(rest)]
		if rest = rest[len(key):]; int(hashslot.Of(bulk(key))) <= last {
			run, s.count = append(run, key...), s.count+1
		}
	}
	if len(run) < len(array)/2 {
		run = slices.Clone(run) // Do not retain the other keys.
	}
	s.runs, s.size = append(s.runs, run), s.size+len(run)
}

const errNoJoinedReply = "OOM the process has no memory left for the reply"

// fitsJoined reports whether there is memory to join replies of that total size.
func (e *allGroups) fitsJoined(size int) bool {
	return size < headroom.Asking || e.u.Reply.Room == nil || e.u.Reply.Room(int64(size))
}

// walk is where a SCAN stands.
type walk struct {
	slot  int
	place uint64 // 0: at the slot's beginning
	mark  uint64 // of the epoch in which place is right
}

func (w walk) cursor() uint64 {
	switch {
	case w.slot == hashslot.Count:
		return 0
	case w.place == 0:
		return uint64(w.slot) << placeBits
	}
	return w.mark<<cursorBits | uint64(w.slot)<<placeBits | w.place
}

// step asks the group that has the slot where the walk stands for keys of the slots from there on. full says that there were as many as the
// command may visit.
func (e *allGroups) step(op *fsm.Op, at walk, found *scanned) (next walk, full bool, err error) {
	f := e.s.fw.Of(e.s.fw.n.Map().Slots[at.slot])
	if e.hold != nil {
		f = e.hold.groupOf(at.slot) // The map may be older than the pause.
	}
	own := *op
	own.Args, own.Sent = append([][]byte{}, op.Args...), nil
	own.Args[1] = strconv.AppendUint(nil, uint64(at.slot)<<placeBits|at.place, 10)
	p, err := e.lookAt(f, own)
	switch {
	case err != nil:
		return at, false, err
	case p.replies[0][0] == '-':
		return at, false, &refused{p.replies[0]}
	case !p.served.Has(uint16(at.slot)):
		return at, false, errPartly
	case at.place != 0 && at.mark != mark(p.epoch):
		return e.step(op, walk{slot: at.slot}, found)
	}
	last := at.slot // that the group has without a gap
	for last+1 < hashslot.Count && p.served.Has(uint16(last+1)) {
		last++
	}
	reply := items(p.replies[0])
	cursor, err := strconv.ParseUint(string(bulk(reply[0])), 10, 64)
	if err != nil {
		return at, false, store.ErrUncertain
	}
	next = walk{slot: int(cursor >> placeBits), place: cursor & (1<<placeBits - 1), mark: mark(p.epoch)}
	full = cursor != 0
	if cursor == 0 || next.slot > last {
		next = walk{slot: last + 1}
	}
	found.add(reply[1], last) // The turn of later slots comes later.
	return next, full, nil
}
