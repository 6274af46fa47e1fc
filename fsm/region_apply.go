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
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// A delta holds one log entry's changes to one hash slot, and a slot's version vector records which
// writes it contains. This file applies deltas and full copies of slots from another region. They
// are logged as a transaction, so data and version vector change atomically, and nothing is applied
// twice after a change of primary:
//
//	#from <epoch> <complete> <since>
//	    comes first; the transaction runs only at this epoch of the region membership;
//	    the shard has all writes that were acknowledged by the time <complete>, provided
//	    that its slots still match the fingerprint <since> (Region.Complete)
//	#piece <slot> <before> <stamp> <writes>
//	    a delta; the following commands run if the slot's newest timestamp is <before>
//	#merge <slot> <before> <vector> <parts> <digest>
//	    likewise, but they replace the slot; if <parts> is not 0, they were staged earlier
//	#stage <slot> <part>
//	    the following SET holds one such part, which is stored as a hidden key
//	#empty <database>
//	    among the commands; deletes the slot's keys in a database
//	#functions
//	    the following commands replace the function libraries
//
// In an active-active database (Merges), several regions write, so their data is merged instead of
// replayed. #deltas and #blend then take the place of #piece and #merge, and #tidy removes obsolete
// merge metadata (region_merges.go). #settle deletes expired data once no other region can
// renew it (region_expiry.go).
//
// As with a followed server (following.go), the replicated commands expire no keys. The other
// region decides that.

const errMembershipChanged = "ERR the regions have changed meanwhile"

// stageBytes is the size of the parts into which a larger copy of a slot is split.
const stageBytes = 4 << 20

// Arrival builds the transaction that applies data from another region in one entry.
type Arrival struct{ tx []Op }

// NewArrival starts a transaction for a shard at the given membership epoch. It logs the arguments
// for Region.Complete, so that all replicas know them, even after a restart.
func NewArrival(epoch uint64, complete int64, since uint64) *Arrival {
	return &Arrival{[]Op{internalOp("#from", strconv.FormatUint(epoch, 10), strconv.FormatInt(complete, 10), hexWord(since))}}
}

// Empty reports whether nothing was added.
func (a *Arrival) Empty() bool { return len(a.tx) == 1 }

// Op returns the transaction. Pass its reply to Untaken.
func (a *Arrival) Op() Op { return Op{Tx: a.tx, Slot: -1} }

// Untaken decodes the reply to an Arrival: the slots whose data was rejected, and which need a full
// copy.
func Untaken(reply []byte) (slots []uint16) {
	for ; len(reply) >= 2; reply = reply[2:] {
		slots = append(slots, binary.BigEndian.Uint16(reply)%hashslot.Count)
	}
	return slots
}

// Pieces adds deltas, which must have bodies. merges means that the database is active-active.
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

// Piece adds a delta from a single primary region.
func (a *Arrival) Piece(p *pieces.Piece) (err error) {
	if !p.Stamp.Life().Valid() || p.Stamp <= p.Before {
		return pieces.ErrForm
	}
	head := internalOp("#piece", slotWord(p.Slot), hexWord(uint64(p.Before)), hexWord(uint64(p.Stamp)), hexWord(p.Writes))
	a.tx, err = appendBody(append(a.tx, head), p.Slot, p.Body)
	return err
}

// Merge adds a full copy, which replaces the slot if its newest timestamp equals before. For a
// large copy, it returns parts that the caller must commit first, each in its own entry.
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

// stage splits text into #stage operations, and returns its digest. It returns nil if text fits
// into one entry.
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

// Functions adds the replacement of all function libraries.
func (a *Arrival) Functions(codes []string) {
	a.tx = append(append(a.tx, internalOp("#functions")), ReplaceLibraries(codes)[0].Tx...)
}

// TakeLibraries returns the operations that install the function libraries of another shard of this
// server. They form an Arrival if this region might refuse a client's FUNCTION RESTORE.
func (r Region) TakeLibraries(codes []string) []Op {
	if !r.State().IsCopy() && !r.State().Merges() {
		return ReplaceLibraries(codes)
	}
	a := NewArrival(r.State().Epoch, 0, 0)
	a.Functions(codes)
	return []Op{a.Op()}
}

// partName returns the key of a staged part in the hidden metadata database (keyspace.Aside).
func partName(slot uint16, n int) []byte { return metadataKey(nil, slot, "p"+strconv.Itoa(n)) }

// appendBody appends the commands of a delta or copy as operations. It accepts only plain writes
// within the slot, so that nothing else reaches the log.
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

// staysIn reports whether op is a plain write whose keys are all in the slot. In the hidden
// metadata database, it accepts only RESTORE and DEL, and not on the keys that hold this region's
// own replication metadata.
func staysIn(op *Op, slot uint16) bool {
	cmd := op.Cmd
	if op.Internal() || !cmd.ArityOK(len(op.Args)) || cmd.RunsScript() || Wraps(cmd) || cmd.Flags&(command.Blocking|command.NoMulti) != 0 || op.looksUp() {
		return false
	}
	var buf [16]int
	keys, _ := cmd.AppendKeys(buf[:0], op.Args)
	if op.DB == keyspace.Aside {
		if _, own := parseMetadataKey(slot, op.Args[1]); own || cmd.Name != "RESTORE" && cmd.Name != "DEL" {
			return false
		}
	}
	return len(keys) > 0 && !slices.ContainsFunc(keys, func(i int) bool { return hashslot.Of(op.Args[i]) != slot })
}

// arriving is the state of a #from transaction while it runs.
type arriving struct {
	Region
	seed     Rand        // A pointer would make every entry's seed escape to the heap.
	replies  resp.Writer // Written on all replicas, so that they agree on failures.
	rejected []byte
}

// arrive runs a transaction that begins with #from. It replies with the rejected slots; see
// Untaken.
func (r Region) arrive(tx []Op, reply *resp.Writer, seed *Rand) {
	m := r.m
	if !r.State().IsCopy() && !r.State().Merges() || string(tx[0].Args[1]) != strconv.FormatUint(r.State().Epoch, 10) {
		reply.Error(errMembershipChanged)
		return
	}
	if complete, err := strconv.ParseInt(string(tx[0].Args[2]), 10, 64); err == nil {
		r.Complete(complete, hexNumber(tx[0].Args[3]))
	}
	// Build the deltas for the entry's earlier local writes before the arriving data changes the
	// slots.
	r.makePieces()
	// The other region has already accepted these writes, so lift what would refuse a client's.
	// streaming marks them as replicated, so that they produce no deltas of their own.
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
	reply.Bulk(a.rejected)
}

// take applies one marker, such as #piece, and the commands that follow it.
func (a *arriving) take(head *Op, commands []Op) {
	if !head.Internal() || !head.Cmd.ArityOK(len(head.Args)) {
		return
	}
	switch merges := a.State().Merges(); {
	case head.Cmd.Name == "#FUNCTIONS":
		a.runAll(0, commands)
	case head.Cmd.Name == "#DELTAS" && merges:
		a.mergeDeltas(carriedBy(commands))
	case len(head.Args) > 1:
		a.takeInSlot(head, commands, merges)
	}
}

// takeInSlot is take for a marker whose first argument is a slot.
func (a *arriving) takeInSlot(head *Op, commands []Op, merges bool) {
	n, _ := strconv.ParseUint(string(head.Args[1]), 10, 14) // Arrival has written the numbers
	slot, taken := uint16(n), false
	switch name := head.Cmd.Name; {
	case !a.m.serves(int(slot)):
	case name == "#STAGE":
		taken = a.stage(slot, int(hexNumber(head.Args[2])), commands)
	case name == "#PIECE" && !merges:
		taken = a.applyDelta(slot, head.Args[2:], commands)
	case name == "#MERGE" && !merges:
		taken = a.replaceSlot(slot, head.Args[2:], commands)
	case name == "#BLEND" && merges:
		taken = a.mergeSlot(slot, head.Args[2:], commands)
	case name == "#TIDY" && merges:
		a.slot(slot, a).Untidy(a.tidies(slot))
		taken = true
	case name == "#SETTLE" && merges:
		taken = a.settle(slot, carriedBy(commands))
	}
	if !taken {
		a.rejected = binary.BigEndian.AppendUint16(a.rejected, slot)
	}
}

func hexNumber(word []byte) uint64 {
	n, _ := strconv.ParseUint(string(word), 16, 64) // Arrival has written it
	return n
}

// applyDelta runs #piece. A delta that the slot already has counts as taken. One that does not
// directly follow the slot's newest write is rejected.
func (a *arriving) applyDelta(slot uint16, words [][]byte, commands []Op) (taken bool) {
	var room [4]stamp.Seen
	v := a.Vector(room[:0], slot)
	before, at := stamp.Stamp(hexNumber(words[0])), stamp.Stamp(hexNumber(words[1]))
	switch {
	case v.Of(at.Life()).Stamp >= at:
		return true
	case v.Newest() != before:
		return false
	}
	return a.finish(slot, v.With(at, hexNumber(words[2])), a.runAll(slot, commands))
}

// finish stores a slot's new vector. If a command has failed (ran is false), the slot has diverged.
// It then gets an empty vector, so that it is copied again.
func (a *arriving) finish(slot uint16, v stamp.Vector, ran bool) bool {
	if !ran {
		v = nil
	}
	a.setVector(slot, v)
	return ran
}

// replaceSlot runs #merge. It rejects the copy if the slot's newest timestamp is not the expected
// one, or if the staged parts are incomplete. It deletes only the keys that the copy does not
// overwrite with RESTORE.
func (a *arriving) replaceSlot(slot uint16, words [][]byte, commands []Op) (taken bool) {
	v, err := stamp.Parse(string(words[1]))
	if err != nil || a.Vector(nil, slot).Newest() != stamp.Stamp(hexNumber(words[0])) {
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
	a.empty(slot, func(k watchedKey) bool { return !keeps[k] })
	return a.finish(slot, v, a.runAll(slot, commands))
}

// stage runs #stage. Part 0 begins a new copy, and discards the parts of an unfinished one.
func (a *arriving) stage(slot uint16, n int, commands []Op) (taken bool) {
	if carriedBy(commands) == nil {
		return false
	}
	if n == 0 {
		a.dropParts(slot)
	}
	a.putHidden(slot, partName(slot, n), carriedBy(commands))
	return true
}

// staged concatenates the staged parts of a slot. It returns nil if they do not match the digest.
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
	for n := 0; a.deleteHidden(slot, partName(slot, n)); {
		n++
	}
}

// empty deletes the keys of a slot for which goes returns true.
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
		case op.Internal(): // #empty. Like FLUSHDB, it keeps the streams of change captures.
			db, _ := strconv.Atoi(string(op.Args[len(op.Args)-1])) // appendBody has written it
			a.empty(slot, func(k watchedKey) bool { return k.db == db && m.Captures().StreamAt(db, []byte(k.key)) == nil })
		case op.DB == keyspace.Aside: // Hidden metadata raises no notifications.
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
