package fsm

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// What comes from another region goes through the log as a transaction, so that data and vector change together, and it counts once whoever leads:
//
//	#from <epoch> <complete> <since>                  first: nothing of it runs at a group with another standing
//	#piece <slot> <before> <stamp> <writes>           the commands behind it run if the slot's newest stamp is before
//	#merge <slot> <before> <vector> <parts> <digest>  likewise, in the emptied slot. They may have come before, in so many parts:
//	#stage <slot> <part>                              the SET behind it has one, which waits aside
//	#empty <database>                                 among the commands: the slot has no keys there
//	#functions                                        the commands behind it replace the libraries
//
// As with a server that is followed, the other region alone decides what expires.

const errOtherStanding = "ERR the regions have changed meanwhile"

// stageBytes is the size of a part, and above which a slot comes in parts.
const stageBytes = 4 << 20

// Arrival collects what came from another region for one entry.
type Arrival struct{ tx []Op }

// NewArrival begins one for a group that is at an epoch. It tells all replicas, and those that start again, what the leader knows of Complete.
func NewArrival(epoch uint64, complete int64, since uint64) *Arrival {
	return &Arrival{[]Op{internalOp("#from", strconv.FormatUint(epoch, 10), strconv.FormatInt(complete, 10), hexWord(since))}}
}

// Empty reports whether nothing was added.
func (a *Arrival) Empty() bool { return len(a.tx) == 1 }

// Op returns the step. Its reply is for Untaken.
func (a *Arrival) Op() Op { return Op{Tx: a.tx, Slot: -1} }

// Untaken returns the slots of an arrival that need a copy, from the string that it has replied.
func Untaken(reply []byte) (slots []uint16) {
	for ; len(reply) >= 2; reply = reply[2:] {
		slots = append(slots, binary.BigEndian.Uint16(reply)%hashslot.Count)
	}
	return slots
}

// Pieces adds pieces that have bodies; with merges, several regions write.
func (a *Arrival) Pieces(all []*pieces.Piece, merges bool) error {
	if merges {
		a.deltas(all)
		return nil
	}
	for _, p := range all {
		if err := a.Piece(p); err != nil {
			return err
		}
	}
	return nil
}

// Piece adds one where one region writes.
func (a *Arrival) Piece(p *pieces.Piece) (err error) {
	if !p.Stamp.Life().Valid() || p.Stamp <= p.Before {
		return pieces.ErrForm
	}
	head := internalOp("#piece", slotWord(p.Slot), hexWord(uint64(p.Before)), hexWord(uint64(p.Stamp)), hexWord(p.Writes))
	a.tx, err = appendBody(append(a.tx, head), p.Slot, p.Body)
	return err
}

// Merge adds a copy that takes the place of a slot whose newest stamp is before. Of a large one it returns the parts, each for an entry in front of this one.
func (a *Arrival) Merge(c *pieces.Copy, before stamp.Stamp) (parts []Op, err error) {
	commands, err := appendBody(nil, c.Slot, c.Body)
	if err != nil {
		return nil, err
	}
	parts, digest := a.stage(c.Slot, c.Body)
	if len(parts) > 0 {
		commands = nil
	}
	head := internalOp("#merge", slotWord(c.Slot), hexWord(uint64(before)), c.Vector.String(), hexWord(uint64(len(parts))), hexWord(digest))
	a.tx = append(append(a.tx, head), commands...)
	return parts, nil
}

// stage returns the steps that bring what is too large for one, and its digest.
func (a *Arrival) stage(slot uint16, text []byte) (parts []Op, digest uint64) {
	if len(text) <= knob.RegionStage.Of(stageBytes) {
		return nil, 0
	}
	for part := range slices.Chunk(text, knob.RegionStage.Of(stageBytes)) {
		parts = append(parts, Op{Tx: []Op{a.tx[0], internalOp("#stage", slotWord(slot), hexWord(uint64(len(parts)))), carrier(slot, len(parts), part)}, Slot: -1})
	}
	return parts, xxhash.Sum64(text)
}

func slotWord(slot uint16) string { return strconv.Itoa(int(slot)) }

// Functions adds that the group has these function libraries and no others.
func (a *Arrival) Functions(codes []string) {
	a.tx = append(append(a.tx, internalOp("#functions")), ReplaceLibraries(codes)[0].Tx...)
}

// TakeLibraries returns the steps by which the group gets the function libraries of another one of its server. A copy refuses what clients would send for that.
func (r Region) TakeLibraries(codes []string) []Op {
	if !r.State().IsCopy() && !r.State().Merges() {
		return ReplaceLibraries(codes)
	}
	a := NewArrival(r.State().Epoch, 0, 0)
	a.Functions(codes)
	return []Op{a.Op()}
}

func partName(slot uint16, n int) []byte { return asideName(nil, slot, "p"+strconv.Itoa(n)) }

// appendBody appends the commands of a body as steps. They must be plain writes that stay in their slot: the log takes nothing else.
func appendBody(tx []Op, slot uint16, body []byte) (_ []Op, err error) {
	err = pieces.ErrForm
	whole := pieces.Commands(body, func(db uint64, args [][]byte) bool {
		if db >= MostDatabases && (db != keyspace.Aside || len(args) == 0) {
			return false
		}
		if len(args) == 0 {
			tx = append(tx, internalOp("#empty", strconv.FormatUint(db, 10)))
			return true
		}
		cmd := findWrite(args)
		if cmd == nil {
			err = fmt.Errorf("another region has written by %.40q, which this release doesn't know", args[0])
			return false
		}
		tx = append(tx, Op{Cmd: cmd, Args: args, DB: int(db), Slot: -1})
		return staysIn(&tx[len(tx)-1], slot)
	})
	if whole {
		err = nil
	}
	return tx, err
}

func staysIn(op *Op, slot uint16) bool {
	cmd := op.Cmd
	if op.Internal() || !cmd.ArityOK(len(op.Args)) || cmd.RunsScript() || Wraps(cmd) || cmd.Flags&(command.Blocking|command.NoMulti) != 0 || op.looksUp() {
		return false
	}
	var buf [16]int
	keys, _ := cmd.AppendKeys(buf[:0], op.Args)
	if op.DB == keyspace.Aside {
		if _, own := ownAside(slot, op.Args[1]); own || cmd.Name != "RESTORE" && cmd.Name != "DEL" {
			return false
		}
	}
	return len(keys) > 0 && !slices.ContainsFunc(keys, func(i int) bool { return hashslot.Of(op.Args[i]) != slot })
}

// arriving is a transaction of that kind while it runs.
type arriving struct {
	Region
	seed    Rand        // a copy: a pointer would put that of every entry on the heap
	replies resp.Writer // the same on all replicas, which so agree on what has failed
	untaken []byte
}

// arrive runs such a transaction.
func (r Region) arrive(tx []Op, reply *resp.Writer, seed *Rand) {
	m := r.m
	if !r.State().IsCopy() && !r.State().Merges() || string(tx[0].Args[1]) != strconv.FormatUint(r.State().Epoch, 10) && !planted.On(planted.LatePieceTaken) {
		reply.Error(errOtherStanding)
		return
	}
	if complete, err := strconv.ParseInt(string(tx[0].Args[2]), 10, 64); err == nil {
		r.Complete(complete, hexNumber(tx[0].Args[3]))
	}
	r.makePieces()
	refusal, deny := m.writeRefusal, m.deny
	m.streaming, m.writeRefusal, m.deny = true, NoRefusal, 0
	a := arriving{Region: r, seed: *seed, replies: resp.Writer{Proto: 2}}
	for rest := tx[1:]; len(rest) > 0; {
		n := 1 + slices.IndexFunc(rest[1:], func(op Op) bool { return op.Internal() && op.Cmd.Name != "#EMPTY" })
		if n == 0 {
			n = len(rest)
		}
		a.take(&rest[0], rest[1:n])
		rest = rest[n:]
	}
	m.streaming, m.writeRefusal, m.deny, *seed = false, refusal, deny, a.seed
	reply.Bulk(a.untaken)
}

// take runs a line with the commands behind it.
func (a *arriving) take(head *Op, commands []Op) {
	if !head.Internal() || !head.Cmd.ArityOK(len(head.Args)) {
		return
	}
	switch merges := a.State().Merges(); {
	case head.Cmd.Name == "#FUNCTIONS":
		a.runAll(0, commands)
	case head.Cmd.Name == "#DELTAS" && merges:
		a.deltas(carriedBy(commands))
	case len(head.Args) > 1:
		a.takeInSlot(head, commands, merges)
	}
}

// takeInSlot is take for a line that is about a slot.
func (a *arriving) takeInSlot(head *Op, commands []Op, merges bool) {
	n, _ := strconv.ParseUint(string(head.Args[1]), 10, 14) // Arrival has written the numbers
	slot, taken := uint16(n), false
	switch name := head.Cmd.Name; {
	case !a.m.serves(int(slot)):
	case name == "#STAGE":
		taken = a.stage(slot, int(hexNumber(head.Args[2])), commands)
	case name == "#PIECE" && !merges:
		taken = a.piece(slot, head.Args[2:], commands)
	case name == "#MERGE" && !merges:
		taken = a.merge(slot, head.Args[2:], commands)
	case name == "#BLEND" && merges:
		taken = a.blend(slot, head.Args[2:], commands)
	case name == "#TIDY" && merges:
		a.slot(slot, a).Untidy(a.tidies(slot))
		taken = true
	case name == "#SETTLE" && merges:
		taken = a.settle(slot, carriedBy(commands))
	}
	if !taken {
		a.untaken = binary.BigEndian.AppendUint16(a.untaken, slot)
	}
}

func hexNumber(word []byte) uint64 {
	n, _ := strconv.ParseUint(string(word), 16, 64) // Arrival has written it
	return n
}

func (a *arriving) piece(slot uint16, words [][]byte, commands []Op) (taken bool) {
	var room [4]stamp.Seen
	v := a.Vector(room[:0], slot)
	before, at := stamp.Stamp(hexNumber(words[0])), stamp.Stamp(hexNumber(words[1]))
	switch repeated := v.Of(at.Life()).Stamp >= at; {
	case repeated && !planted.On(planted.RepeatedPieceTaken):
		return true
	case !repeated && before.Life() != at.Life() && planted.On(planted.PieceBeforeCause):
	case !repeated && v.Newest() != before && !planted.On(planted.PieceOutOfOrder):
		return false
	}
	return a.finish(slot, v.With(at, hexNumber(words[2])), a.runAll(slot, commands))
}

// finish gives a slot its vector. If a command has failed here that didn't there the slot is none that a region has had: it counts as not arrived.
func (a *arriving) finish(slot uint16, v stamp.Vector, ran bool) bool {
	if !ran {
		v = nil
	}
	a.setVector(slot, v)
	return ran
}

func (a *arriving) merge(slot uint16, words [][]byte, commands []Op) (taken bool) {
	v, err := stamp.Parse(string(words[1]))
	if err != nil || a.Vector(nil, slot).Newest() != stamp.Stamp(hexNumber(words[0])) && !planted.On(planted.LateCopyTaken) {
		return false
	}
	if parts := int(hexNumber(words[2])); parts > 0 {
		body := a.staged(slot, parts, hexNumber(words[3]))
		if commands, err = appendBody(nil, slot, body); err != nil || body == nil {
			return false
		}
	}
	a.dropParts(slot)
	keeps := make(map[watchedKey]bool, len(commands))
	for i := range commands {
		if op := &commands[i]; op.Cmd.Name == "RESTORE" {
			keeps[watchedKey{op.DB, string(op.Args[1])}] = true
		}
	}
	if !planted.On(planted.DeletedKeyStays) {
		a.empty(slot, func(k watchedKey) bool { return !keeps[k] })
	}
	return a.finish(slot, v, a.runAll(slot, commands))
}

func (a *arriving) stage(slot uint16, n int, commands []Op) (taken bool) {
	if carriedBy(commands) == nil {
		return false
	}
	if n == 0 {
		a.dropParts(slot)
	}
	a.putAside(slot, partName(slot, n), carriedBy(commands))
	return true
}

// staged returns the first so many parts of a slot, or nil if these haven't the digest.
func (a *arriving) staged(slot uint16, parts int, digest uint64) (body []byte) {
	for n := range parts {
		e := a.m.ks.DB(keyspace.Aside).Find(slot, partName(slot, n))
		if e == nil {
			break
		}
		body = append(body, e.Str(nil)...)
	}
	if xxhash.Sum64(body) != digest {
		return nil
	}
	return body
}

func (a *arriving) dropParts(slot uint16) {
	for n := 0; a.dropAside(slot, partName(slot, n)); {
		n++
	}
}

// empty deletes some of a slot's keys.
func (a *arriving) empty(slot uint16, goes func(watchedKey) bool) {
	var all []Op
	a.eachKey(slot, func(db int, key []byte) {
		if goes(watchedKey{db, string(key)}) {
			all = append(all, Op{Cmd: writeNamed("DEL"), Args: [][]byte{wordDel, key}, DB: db, Slot: -1})
		}
	})
	a.runAll(slot, all)
}

// runAll runs the commands for a slot, and reports whether none has failed.
func (a *arriving) runAll(slot uint16, commands []Op) bool {
	m, failed := a.m, a.replies.Errors
	for i := range commands {
		switch op := &commands[i]; {
		case op.Internal():
			db, _ := strconv.Atoi(string(op.Args[len(op.Args)-1])) // appendBody has written it
			a.empty(slot, func(k watchedKey) bool { return k.db == db && m.Captures().StreamAt(db, []byte(k.key)) == nil })
		case op.DB == keyspace.Aside: // nobody hears of it
			feed, heard, tracker := m.feed, m.heard, m.tracker
			m.feed, m.heard, m.tracker = nil, false, nil
			m.runCmd(op, &a.replies, nil, &a.seed)
			m.feed, m.heard, m.tracker = feed, heard, tracker
		default:
			m.runCmd(op, &a.replies, nil, &a.seed)
		}
		a.replies.Buf = a.replies.Buf[:0]
	}
	return a.replies.Errors == failed
}
