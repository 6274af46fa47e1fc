package fsm

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file holds a shard's state for replication between regions (package regions). Each slot has
// a version vector, which records the writes of each region that it contains. A shard turns its
// writes into deltas (region_deltas.go), serves them to other regions (region_queries.go), and
// applies theirs (region_apply.go).
//
// A vector is a hidden key in its slot. It therefore changes atomically with the data, is included
// in snapshots, and migrates with the slot. A table in the machine would be smaller, but would need
// separate code for each of these.
//
// With a single primary region, a slot's history is linear, so merging means taking the newer slot
// (test/regions checks this). Keys then need no timestamps, and no extra memory. Once a database
// has been active-active, keys permanently have timestamps (region_merges.go), and deltas are built
// from mutation records instead of effects (region_mutations.go).
//
// The region membership ("roster") lists the regions and their roles. One shard, the "first shard",
// stores it, and every shard has the part that it needs, the Standing. A logged transaction with
// these lines installs a newer version (RegionState):
//
//	#roster <epoch>    the epoch that the shard must currently have, or * for any
//	#text <base64>     repeated; the Standing, and for the first shard the region membership

// Standing is the part of the region membership that every shard needs: this region's identity and
// role.
type Standing struct {
	Epoch  uint64      `json:"epoch"`           // Counts membership changes in this region.
	Since  uint64      `json:"since"`           // The region's first epoch. Older vectors are void.
	View   uint64      `json:"view"`            // Equal where regions agree on members and primary.
	Life   stamp.Life  `json:"life"`            // This region's incarnation, or 0 without regions.
	Base   stamp.Stamp `json:"base"`            // For slots without a vector; 0: not yet received.
	Writes bool        `json:"writes"`          // This region accepts writes.
	Homes  *Homes      `json:"homes,omitempty"` // Who writes each key; nil if never active-active.
}

func (s *Standing) text() string {
	text, _ := json.Marshal(s) // it has only strings and numbers
	return string(text)
}

// RegionState is a shard's Standing. In the first shard, it also has the region membership (Roster)
// from which that is derived. It is immutable: the machine replaces it.
type RegionState struct {
	Standing
	Roster string
}

// Has reports whether the database has regions. s may be nil.
func (s *RegionState) Has() bool { return s != nil && s.Life != 0 }

// IsCopy reports whether this is a secondary region, which does not write, expire or evict keys on
// its own. s may be nil.
func (s *RegionState) IsCopy() bool { return s.Has() && !s.Writes }

// At returns the epoch, 0 for nil.
func (s *RegionState) At() uint64 {
	if s == nil {
		return 0
	}
	return s.Epoch
}

// Merges reports whether the database is or has been active-active. s may be nil.
func (s *RegionState) Merges() bool { return s != nil && s.Homes != nil }

func (s *RegionState) format() string { return s.text() + "\n" + s.Roster }

// ParseRegionState parses a snapshot's field or the reply to ReadRoster. It returns nil for "".
func ParseRegionState(text string) (*RegionState, error) {
	if text == "" {
		return nil, nil
	}
	head, roster, _ := strings.Cut(text, "\n")
	s := &RegionState{Roster: roster}
	if json.Unmarshal([]byte(head), &s.Standing) != nil || !s.Life.Valid() && (s.Life != 0 || s.Merges()) {
		return nil, fmt.Errorf("%w: field %s is %.80q", ErrSnapshot, auxRegion, text)
	}
	return s, nil
}

// regionPart is what a machine keeps about regions. Only state is replicated.
//
// The shard collects the effects of each entry (the commands that a Redis replica would receive)
// from the command feed, turns them into deltas, and buffers those in recent for other regions to
// fetch.
//
// complete is a time (Unix ms, or 0 if unknown) such that the shard has all writes that other
// regions had acknowledged by then. It tells operators how old this region's data may be. progress
// is how far the shard has replicated each other region, and held has the deltas that its primary
// has fetched but cannot apply yet.
type regionPart struct {
	state   *RegionState // Nil if there have never been regions.
	effects slotEffects  // Those of the running entry.
	recent  pieces.Recent
	said    bool // Effects are ignored; see suppressMutations.
	quiet   feed // Supplies the effects while the feed has no other consumer.

	complete         atomic.Int64                  // See Region.Complete.
	incomingComplete int64                         // The same for slots that are migrating here.
	progress         atomic.Pointer[pieces.Answer] // See Region.Progressed.
	held             atomic.Pointer[pieces.Answer] // See Region.Holds.
	totals           atomic.Pointer[pieces.Answer] // A cache, valid only at its Index.
}

// Region is the machine's API for replication between regions.
type Region struct{ m *Machine }

// RegionOf returns that API.
func RegionOf(m *Machine) Region { return Region{m} }

// State returns the shard's region state, or nil if there have never been regions.
func (r Region) State() *RegionState { return r.m.region.state }

// KeepsExpired reports whether active expiry is suspended. That is so in a secondary region, and in
// any region while slots are migrating to this shard. The shard cannot create deltas for those
// slots yet, so other regions would never learn of the deletions.
func (r Region) KeepsExpired() bool {
	return r.State().IsCopy() || r.State().Has() && len(r.m.Transfer.taking) > 0
}

// evicts reports whether the shard may evict a key. See KeepsExpired for the reasons.
func (r Region) evicts(db int, key []byte) bool {
	return !r.State().Has() || !r.State().IsCopy() && r.stamps(db, hashslot.Of(key), key)
}

// regionCommands lists the internal writes and reads for regions. Apart from #roster and #text,
// the writes carry data from other regions, or maintain its metadata. Their formats are described
// in region_apply.go, region_merges.go, region_bundles.go and region_expiry.go.
var regionCommands = []*Command{
	forwardableRegionLine("#ROSTER", 2), forwardableRegionLine("#TEXT", 2),
	{Write: replyOK, Reach: ChangesAll, Level: rules.Regions, Spec: command.Spec{Name: "#FROM", Arity: 4}},
	regionLine("#PIECE", 5), regionLine("#MERGE", 6), regionLine("#STAGE", 3), regionLine("#EMPTY", 2), regionLine("#FUNCTIONS", 1),
	regionLine("#DELTAS", 1), regionLine("#BLEND", 4), regionLine("#TIDY", 2), forwardableRegionLine("#BUNDLE", 2),
	{Write: replyOK, Level: rules.DeferredExpiry, Spec: command.Spec{Name: "#SETTLE", Arity: 2}},
	askCommand,
	{Read: onRead(readRoster), Level: rules.Regions, Forwardable: true, Spec: command.Spec{Name: "#READROSTER", Arity: 1}},
}

// regionLine defines a marker that Region.run interprets. It has no effect by itself.
func regionLine(name string, arity int) *Command {
	return &Command{Write: replyOK, Level: rules.Regions, Spec: command.Spec{Name: name, Arity: arity}}
}

// forwardableRegionLine is regionLine for a line that other nodes may forward to the primary.
func forwardableRegionLine(name string, arity int) *Command {
	c := regionLine(name, arity)
	c.Forwardable = true
	return c
}

// Stand returns the operation that installs s if it is newer than the shard's Standing.
func Stand(s Standing) Op { return rosterStep(anyEpoch, &RegionState{Standing: s}) }

// SetRoster returns the operation that sets the region membership in the first shard, if its epoch
// is still at. The reply is 1 on success.
func SetRoster(at uint64, next *RegionState) Op { return rosterStep(strconv.FormatUint(at, 10), next) }

const anyEpoch = "*"

func rosterStep(at string, next *RegionState) Op {
	tx := []Op{internalOp("#roster", at)}
	for text := base64.StdEncoding.EncodeToString([]byte(next.format())); text != ""; {
		n := min(len(text), asBytes)
		tx, text = append(tx, internalOp("#text", text[:n])), text[n:]
	}
	return Op{Tx: tx, Slot: -1}
}

// ReadRoster returns the operation that reads the region state, for ParseRegionState.
func ReadRoster() Op {
	return Op{Cmd: CommandOf("#READROSTER"), Args: [][]byte{[]byte("#readroster")}, Slot: -1}
}

func readRoster(c *frame) {
	text := ""
	if s := c.m.region.state; s != nil {
		text = s.format()
	}
	c.BulkString(text)
}

// acceptState installs an encoded state if it is newer, and reports whether it did. The first shard
// always has the newest, so a state without the membership never replaces its own.
func (r Region) acceptState(text string) bool {
	s, err := ParseRegionState(text)
	if err != nil || s.At() <= r.State().At() {
		return false
	}
	r.setState(s)
	return true
}

// run runs a transaction that begins with #roster, #from or #bundle. It returns false for any
// other.
func (r Region) run(tx []Op, reply *resp.Writer, seed *Rand) bool {
	if len(tx) == 0 || !tx[0].Internal() || !tx[0].Cmd.ArityOK(len(tx[0].Args)) {
		return false
	}
	switch tx[0].Cmd.Name {
	case "#ROSTER":
		reply.Bool(r.setRoster(tx))
	case "#FROM":
		r.arrive(tx, reply, seed)
	case "#BUNDLE":
		r.bundle(tx, reply, seed)
	default:
		return false
	}
	return true
}

// setRoster runs a #roster transaction, and reports whether it has installed the state. A shard
// that follows an external server (REPLICAOF) refuses one that names an epoch, because a database
// cannot both do that and have regions.
func (r Region) setRoster(tx []Op) bool {
	var text []byte
	for _, line := range tx[1:] {
		if len(line.Args) == 2 {
			text = append(text, line.Args[1]...)
		}
	}
	state, err := base64.StdEncoding.DecodeString(string(text))
	at := string(tx[0].Args[1])
	return err == nil && (at == anyEpoch || at == strconv.FormatUint(r.State().At(), 10) && r.m.following == nil) && r.acceptState(string(state))
}

// setState completes the deltas under the old state, and applies next to the rest of the entry.
func (r Region) setState(next *RegionState) {
	m, before := r.m, r.State()
	r.makePieces()
	m.region.state = next
	// After a change of role, the streams of change captures (CHANGES CREATE) may lack changes.
	// Restarting the captures tells their readers so.
	if before.IsCopy() != next.IsCopy() {
		m.Captures().restartAll(capture.Region)
	}
	// anew means that the region has joined, left or started over, which voids its replication
	// history. The buffered deltas are also dropped if their kind changes (Merges), or if an
	// active-active region gets a new incarnation.
	anew := !before.Has() || !next.Has() || before.Since != next.Since
	if anew || before.Merges() != next.Merges() || next.Merges() && before.Life != next.Life {
		m.region.recent.Reset(m.index)
	}
	if anew {
		m.region.complete.Store(0)
	} else if before.Writes && !before.Merges() {
		// This region was the only writer until now, so it has all acknowledged writes.
		m.region.complete.Store(m.now)
	}
	// Delete the CRDT metadata ("marks") of the old history. Vectors are deleted only if the region
	// has left. Otherwise, a new Since is enough to void them.
	for slot := uint16(0); before.Has() && (anew || before.Merges() != next.Merges()) && slot < hashslot.Count; slot++ {
		if r.dropMarks(slot); !next.Has() {
			r.deleteHidden(slot, vectorName(nil, slot))
		}
	}
	// A secondary region refuses clients' writes (Elsewhere). A refusal for another reason stays.
	if m.writeRefusal == NoRefusal || m.writeRefusal == Elsewhere {
		m.writeRefusal = m.standing()
	}
	r.listen() // Collect effects only while there are regions.
}

// metadataKey appends the hidden key under which a slot stores the replication metadata with the
// given name.
func metadataKey(dst []byte, slot uint16, name string) []byte {
	dst = append(append(append(dst, '{'), hashslot.Tag(slot)...), '}')
	return append(binary.BigEndian.AppendUint64(dst, converge.Owner), name...)
}

// parseMetadataKey is the inverse of metadataKey. It returns false for any other key.
func parseMetadataKey(slot uint16, key []byte) (name string, own bool) {
	var buf [32]byte
	return strings.CutPrefix(string(key), string(metadataKey(buf[:0], slot, "")))
}

func vectorName(dst []byte, slot uint16) []byte { return metadataKey(dst, slot, "v") }

// Vector appends a slot's version vector to dst. The database must have regions.
func (r Region) Vector(dst stamp.Vector, slot uint16) stamp.Vector {
	dst, _ = r.vectorAndOrigin(dst, slot)
	return dst
}

// vectorAndOrigin is like Vector, and also returns the slot's origin: its newest timestamp when the
// database became active-active. Keys from before then have no timestamp of their own, so merges
// use the origin instead.
func (r Region) vectorAndOrigin(dst stamp.Vector, slot uint16) (stamp.Vector, stamp.Stamp) {
	var name, number [32]byte
	s := r.State()
	if e := r.m.ks.DB(keyspace.Aside).Find(slot, vectorName(name[:0], slot)); e != nil {
		if text := (wire.Reader{Rest: e.Str(number[:0])}); text.Number() == s.Since {
			if dst = pieces.ReadVector(&text, dst); len(text.Rest) > 0 {
				return dst, stamp.Stamp(text.Number())
			}
			return dst, dst.Newest()
		}
	}
	if s.Base != 0 {
		dst = append(dst, stamp.Seen{Stamp: s.Base})
	}
	return dst, s.Base
}

func (r Region) setVector(slot uint16, v stamp.Vector) { r.setVectorAndOrigin(slot, v, 0) }

// setVectorAndOrigin stores a slot's hidden key. Its value is Standing.Since as a uvarint, the
// vector, and the origin as a uvarint unless that is zero.
func (r Region) setVectorAndOrigin(slot uint16, v stamp.Vector, origin stamp.Stamp) {
	var name [32]byte
	var room [96]byte
	text := pieces.AppendVector(binary.AppendUvarint(room[:0], r.State().Since), v)
	if origin != 0 {
		text = binary.AppendUvarint(text, uint64(origin))
	}
	r.putHidden(slot, vectorName(name[:0], slot), text)
}

// putHidden sets a hidden key of a slot. It adds the value to the machine's rolling digest, and has
// the key sent again if the slot is migrating to another shard.
func (r Region) putHidden(slot uint16, name, value []byte) {
	m := r.m
	if e := m.ks.DB(keyspace.Aside).Find(slot, name); e != nil {
		m.ks.Overwrite(keyspace.Aside, slot, e, value)
	} else {
		m.ks.AddString(keyspace.Aside, slot, name, value)
	}
	m.ks.Settle()
	m.mix(value)
	m.Transfer.copyAgain(keyspace.Aside, name)
}

func (r Region) deleteHidden(slot uint16, name []byte) bool {
	if !r.m.ks.Delete(keyspace.Aside, slot, name) {
		return false
	}
	r.m.ks.Settle()
	r.m.Transfer.copyAgain(keyspace.Aside, name)
	return true
}

// migratedStatePrefix marks the record that carries the source's Standing in a slot migration. It
// is encoded as the deletion of a hidden key, whose name continues with the time of Region.Complete
// and the Standing. Without it, the target might not know yet that another region has become the
// primary region, and accept writes to the slots. The time is sent because the target must not
// report its new slots as more up to date than they were in the source.
const migratedStatePrefix = "standing "

// appendStanding adds the shard's Standing to a migration chunk, unless it was already sent.
func (o *Outgoing) appendStanding(dst []byte) []byte {
	s := o.m.region.state
	if s.At() == o.sentEpoch {
		return dst
	}
	o.sentEpoch = s.Epoch
	name := metadataKey(nil, 0, migratedStatePrefix+strconv.FormatInt(o.m.region.complete.Load(), 10)+" "+s.text())
	return appendField(appendKind(dst, deletedKey, keyspace.Aside), name)
}

// acceptMigrated applies the record from appendStanding. It returns false for any other operation.
func (r Region) acceptMigrated(op *Op) bool {
	if op.DB != keyspace.Aside || len(op.Args) != 2 {
		return false
	}
	name, own := parseMetadataKey(0, op.Args[1])
	text, is := strings.CutPrefix(name, migratedStatePrefix)
	if !own || !is {
		return false
	}
	time, standing, _ := strings.Cut(text, " ")
	complete, _ := strconv.ParseInt(time, 10, 64) // Zero means unknown.
	// If several migrations to this shard are in progress, the earliest time counts.
	if part := &r.m.region; len(r.m.Transfer.taking) <= 1 || complete < part.incomingComplete {
		part.incomingComplete = complete
	}
	r.acceptState(standing)
	return true
}
