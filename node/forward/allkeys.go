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

// This file implements DBSIZE, KEYS, RANDOMKEY and SCAN across shards. A client gets a complete
// result or an error, never a result that omits a shard.

// refused wraps a shard's error reply as an error.
type refused struct{ reply []byte }

func (r *refused) Error() string { return string(r.reply) }

// part holds one shard's replies, and the slots that it served when it produced them.
type part struct {
	replies [][]byte
	served  fsm.SlotSet
	epoch   uint64 // Identifies the last change to the shard's slots.
}

// queryShard runs read-only operations as one transaction at one shard.
func (e *allGroups) queryShard(f *Group, ops ...fsm.Op) (p part, err error) {
	reply, err := e.do(f, withServed(ops))
	if errors.Is(err, errGone) {
		err = errSlotsMoving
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

// queryAll runs idempotent operations at all shards. It returns errSlotsMoving unless each slot was
// served by exactly one of them.
func (e *allGroups) queryAll(ops ...fsm.Op) ([]part, error) {
	replies, err := e.each(e.groups(), withServed(ops))
	if errors.Is(err, errGone) {
		err = errSlotsMoving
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
		return nil, errSlotsMoving
	}
	return parts, nil
}

// replyOf converts a *refused error back into its reply, and passes anything else through.
func replyOf(reply []byte, err error) ([]byte, error) {
	if r := (*refused)(nil); errors.As(err, &r) {
		return r.reply, nil
	}
	return reply, err
}

// number parses the integer in the first line of a RESP reply.
func number(reply []byte) int {
	n, _ := strconv.Atoi(string(reply[1:max(resp.HeadLen(reply)-2, 1)]))
	return n
}

// merged runs a command on all shards, and combines the replies with its Merge function.
func (e *allGroups) merged(op *fsm.Op) ([]byte, error) {
	parts, err := e.queryAll(*op)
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

// randomKey implements RANDOMKEY. It weights each shard by its number of keys.
func (e *allGroups) randomKey(op *fsm.Op) ([]byte, error) {
	parts, err := e.queryAll(*op, fsm.Op{Cmd: dbsizeCommand, Args: [][]byte{[]byte("DBSIZE")}, DB: op.DB, Slot: -1})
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

// A SCAN cursor has 53 bits, so that JavaScript can represent it exactly:
//
//	epoch tag (7 bits) | slot (14 bits) | offset within the slot (32 bits)
//
// The lower 46 bits are a shard's own cursor. Slots are scanned in order, at whichever shard owns
// them by then, so none is missed. An offset is valid only in the shard that issued it, and only
// until slots move. If the tag does not match the epoch of the shard's slots, the scan restarts the
// slot. That includes cursors from when the server had one shard, whose tag is 0.
const (
	offsetBits = 32
	cursorBits = offsetBits + 14
	epochs     = 1<<7 - 1
)

func epochTag(epoch uint64) uint64 { return epoch%epochs + 1 }

// maxScanRanges limits how many contiguous slot ranges one SCAN call visits.
const maxScanRanges = 64

// scan implements SCAN.
func (e *allGroups) scan(op *fsm.Op) ([]byte, error) {
	cursor, err := strconv.ParseUint(string(op.Args[1]), 10, 64)
	if err != nil { // Let a shard produce the error reply.
		return e.do(e.s.fw.first, *op)
	}
	at := scanPosition{slot: int(cursor >> offsetBits & (hashslot.Count - 1)), offset: cursor & (1<<offsetBits - 1), tag: cursor >> cursorBits}
	var found scanned
	for range maxScanRanges {
		next, full, err := e.scanRange(op, at, &found)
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

// scanPosition is a decoded SCAN cursor.
type scanPosition struct {
	slot   int
	offset uint64 // 0 is the start of the slot.
	tag    uint64 // The epochTag for which offset is valid.
}

func (w scanPosition) cursor() uint64 {
	switch {
	case w.slot == hashslot.Count:
		return 0
	case w.offset == 0:
		return uint64(w.slot) << offsetBits
	}
	return w.tag<<cursorBits | uint64(w.slot)<<offsetBits | w.offset
}

// scanRange scans from at, up to the end of the contiguous slot range that the same shard owns.
// full reports that the shard stopped at the command's COUNT limit.
func (e *allGroups) scanRange(op *fsm.Op, at scanPosition, found *scanned) (next scanPosition, full bool, err error) {
	f := e.s.fw.Of(e.s.fw.n.Map().Slots[at.slot])
	if e.hold != nil {
		// Under the lock on all keys, use the owners that the shards reported when they were
		// locked. The local slot map may be older.
		f = e.hold.groupOf(at.slot)
	}
	own := *op
	own.Args, own.Sent = append([][]byte{}, op.Args...), nil
	own.Args[1] = strconv.AppendUint(nil, uint64(at.slot)<<offsetBits|at.offset, 10)
	p, err := e.queryShard(f, own)
	switch {
	case err != nil:
		return at, false, err
	case p.replies[0][0] == '-':
		return at, false, &refused{p.replies[0]}
	case !p.served.Has(uint16(at.slot)):
		return at, false, errSlotsMoving
	case at.offset != 0 && at.tag != epochTag(p.epoch):
		return e.scanRange(op, scanPosition{slot: at.slot}, found)
	}
	last := at.slot // The end of the contiguous range.
	for last+1 < hashslot.Count && p.served.Has(uint16(last+1)) {
		last++
	}
	reply := items(p.replies[0])
	cursor, err := strconv.ParseUint(string(bulk(reply[0])), 10, 64)
	if err != nil {
		return at, false, store.ErrUncertain
	}
	next = scanPosition{slot: int(cursor >> offsetBits), offset: cursor & (1<<offsetBits - 1), tag: epochTag(p.epoch)}
	full = cursor != 0
	if cursor == 0 || next.slot > last {
		next = scanPosition{slot: last + 1}
	}
	found.add(reply[1], last) // Keys beyond the range are returned when the scan reaches them.
	return next, full, nil
}
