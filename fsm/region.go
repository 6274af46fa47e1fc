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
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// A database can be in several regions, of which one writes: the home (package regions). Each slot then has a vector, which says what it has of whom. The home's
// groups make pieces of what entries do (region_deltas.go), say what they have (region_answers.go), and those of other regions take that in (region_arrivals.go).
//
// A vector lies aside of the databases in its slot. So it changes in the entry that changes the data, is in snapshots, and moves with the slot to another
// group. A table in the machine would be smaller, and would need a form of its own for each of these.
//
// While only one region has ever written, keys have no stamps: a slot's states are a chain, of two regions one has all that the other has, and to merge is to
// take the newer slot (test/regions checks that). So a copy costs no memory for each key. Once several write, keys have stamps for good (region_merges.go), and
// commands leave deeds in the place of effects (region_mutations.go).
//
//	#roster <epoch>    the group goes by a standing if it is at that epoch, or with * if that is newer; first in a transaction, whose
//	#text <base64>     lines have the standing, and behind it the roster, which only the first group keeps

// Standing is what a group has to know of the regions.
type Standing struct {
	Epoch  uint64      `json:"epoch"`           // counts the changes of the roster in this region
	Since  uint64      `json:"since"`           // the epoch at which the region has begun: vectors from before don't count
	View   uint64      `json:"view"`            // the same in all regions that agree on who is there, and who is the home
	Life   stamp.Life  `json:"life"`            // this region's; 0: there are no regions
	Base   stamp.Stamp `json:"base"`            // of slots without a vector; 0: they haven't arrived
	Writes bool        `json:"writes"`          // it is the home, or one of several that write
	Homes  *Homes      `json:"homes,omitempty"` // nil: one region writes at a time, and always has
}

func (s *Standing) text() string {
	text, _ := json.Marshal(s) // it has only strings and numbers
	return string(text)
}

// RegionState is a group's standing, and in the first group the roster that it follows from. It never changes: the machine replaces it.
type RegionState struct {
	Standing
	Roster string
}

// Has reports whether the database has regions. s may be nil.
func (s *RegionState) Has() bool { return s != nil && s.Life != 0 }

// IsCopy reports whether another region decides what the group has: nothing is written, expired or evicted here. s may be nil.
func (s *RegionState) IsCopy() bool { return s.Has() && !s.Writes }

// At returns the epoch, 0 for nil.
func (s *RegionState) At() uint64 {
	if s == nil {
		return 0
	}
	return s.Epoch
}

// Merges reports whether several regions write, or have. s may be nil.
func (s *RegionState) Merges() bool { return s != nil && s.Homes != nil }

func (s *RegionState) format() string { return s.text() + "\n" + s.Roster }

// ParseRegionState reads what a snapshot has, or ReadRoster replies; "" is nil.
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

// regionPart is what a machine has for regions. Only state is replicated.
type regionPart struct {
	state   *RegionState // nil: there never were any
	effects slotEffects  // of the running entry
	recent  pieces.Recent
	said    bool // effects are no deeds: the running command says its own
	quiet   feed // brings the effects while nobody else wants them

	complete atomic.Int64                  // see pieces.Answer
	brought  int64                         // the same of slots on their way here
	progress atomic.Pointer[pieces.Answer] // with the View and Since for which it holds
	held     atomic.Pointer[pieces.Answer] // likewise
	totals   atomic.Pointer[pieces.Answer] // as they were at its Index
}

// Region is a machine as far as regions concern it.
type Region struct{ m *Machine }

// RegionOf returns that view of a machine.
func RegionOf(m *Machine) Region { return Region{m} }

// State returns what the group knows of regions, nil if there never were any.
func (r Region) State() *RegionState { return r.m.region.state }

// KeepsExpired reports whether keys whose time is over stay until a command meets them: at a copy, and while slots come from another group. Of these it can
// make no pieces yet, so other regions would keep for ever what it deletes there.
func (r Region) KeepsExpired() bool {
	return r.State().IsCopy() || r.State().Has() && len(r.m.Transfer.taking) > 0
}

// evicts reports whether the group may evict a key, for the same reasons.
func (r Region) evicts(db int, key []byte) bool {
	return !r.State().Has() || !r.State().IsCopy() && r.stamps(db, hashslot.Of(key), key)
}

// regionCommands are the lines of entries about regions, and the reads by which a group is asked.
var regionCommands = []*Command{
	forwardableRegionLine("#ROSTER", 2), forwardableRegionLine("#TEXT", 2),
	{Write: replyOK, Reach: ChangesAll, Level: rules.Regions, Spec: command.Spec{Name: "#FROM", Arity: 4}},
	regionLine("#PIECE", 5), regionLine("#MERGE", 6), regionLine("#STAGE", 3), regionLine("#EMPTY", 2), regionLine("#FUNCTIONS", 1),
	regionLine("#DELTAS", 1), regionLine("#BLEND", 4), regionLine("#TIDY", 2), forwardableRegionLine("#BUNDLE", 2),
	{Write: replyOK, Level: rules.DeferredExpiry, Spec: command.Spec{Name: "#SETTLE", Arity: 2}},
	askCommand,
	{Read: onRead(readRoster), Level: rules.Regions, Forwardable: true, Spec: command.Spec{Name: "#READROSTER", Arity: 1}},
}

// regionLine is a line of a transaction that Region.run reads. Elsewhere it does nothing.
func regionLine(name string, arity int) *Command {
	return &Command{Write: replyOK, Level: rules.Regions, Spec: command.Spec{Name: name, Arity: arity}}
}

// forwardableRegionLine is regionLine for a line that other nodes may forward to the primary.
func forwardableRegionLine(name string, arity int) *Command {
	c := regionLine(name, arity)
	c.Forwardable = true
	return c
}

// Stand returns the step that has a group go by a standing, unless it has a newer one.
func Stand(s Standing) Op { return rosterStep(anyEpoch, &RegionState{Standing: s}) }

// SetRoster returns the step that gives the first group a roster, if it is still at an epoch. Its reply is 1 if it was.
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

// ReadRoster returns the step that replies the first group's state, for ParseRegionState.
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

// hear takes a state if it is newer, and reports whether it is. The first group always has the newest.
func (r Region) hear(text string) bool {
	s, err := ParseRegionState(text)
	if err != nil || s.At() <= r.State().At() {
		return false
	}
	r.become(s)
	return true
}

// run runs a transaction that is about regions, and reports whether it is one.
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

func (r Region) setRoster(tx []Op) bool {
	var text []byte
	for _, line := range tx[1:] {
		if len(line.Args) == 2 {
			text = append(text, line.Args[1]...)
		}
	}
	state, err := base64.StdEncoding.DecodeString(string(text))
	at := string(tx[0].Args[1])
	return err == nil && (at == anyEpoch || at == strconv.FormatUint(r.State().At(), 10) && r.m.following == nil) && r.hear(string(state))
}

// become has the rest of the entry run by another standing.
func (r Region) become(next *RegionState) {
	m, before := r.m, r.State()
	r.makePieces()
	m.region.state = next
	if before.IsCopy() != next.IsCopy() && !planted.On(planted.RegionKeepsEpoch) {
		m.Captures().restartAll(capture.Region)
	}
	anew := !before.Has() || !next.Has() || before.Since != next.Since
	if anew || before.Merges() != next.Merges() || next.Merges() && before.Life != next.Life {
		m.region.recent.Reset(m.index)
	}
	if anew {
		m.region.complete.Store(0)
	} else if before.Writes && !before.Merges() { // nobody else has acknowledged anything so far
		m.region.complete.Store(m.now)
	}
	for slot := uint16(0); before.Has() && (anew || before.Merges() != next.Merges()) && slot < hashslot.Count; slot++ {
		if r.dropMarks(slot); !next.Has() {
			r.dropAside(slot, vectorName(nil, slot))
		}
	}
	if m.writeRefusal == NoRefusal || m.writeRefusal == Elsewhere {
		m.writeRefusal = m.standing()
	}
	r.listen()
}

func asideName(dst []byte, slot uint16, name string) []byte {
	dst = append(append(append(dst, '{'), hashslot.Tag(slot)...), '}')
	return append(binary.BigEndian.AppendUint64(dst, converge.Owner), name...)
}

// ownAside returns the name that asideName was given; false: the key isn't of it.
func ownAside(slot uint16, key []byte) (name string, own bool) {
	var buf [32]byte
	return strings.CutPrefix(string(key), string(asideName(buf[:0], slot, "")))
}

func vectorName(dst []byte, slot uint16) []byte { return asideName(dst, slot, "v") }

// Vector appends that of a slot to dst. The database has regions.
func (r Region) Vector(dst stamp.Vector, slot uint16) stamp.Vector {
	dst, _ = r.vectorAndOrigin(dst, slot)
	return dst
}

// vectorAndOrigin is Vector with the newest stamp that the slot had when several regions began to write.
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

func (r Region) setVectorAndOrigin(slot uint16, v stamp.Vector, origin stamp.Stamp) {
	var name [32]byte
	var room [96]byte
	text := pieces.AppendVector(binary.AppendUvarint(room[:0], r.State().Since), v)
	if origin != 0 {
		text = binary.AppendUvarint(text, uint64(origin))
	}
	r.putAside(slot, vectorName(name[:0], slot), text)
}

func (r Region) putAside(slot uint16, name, value []byte) {
	m := r.m
	if e := m.ks.DB(keyspace.Aside).Find(slot, name); e != nil {
		m.ks.Overwrite(keyspace.Aside, slot, e, value)
	} else {
		m.ks.AddString(keyspace.Aside, slot, name, value)
	}
	m.ks.Settle()
	m.mix(value)
	if !planted.On(planted.VectorStaysBehind) {
		m.Transfer.copyAgain(keyspace.Aside, name)
	}
}

func (r Region) dropAside(slot uint16, name []byte) bool {
	if !r.m.ks.Delete(keyspace.Aside, slot, name) {
		return false
	}
	r.m.ks.Settle()
	r.m.Transfer.copyAgain(keyspace.Aside, name)
	return true
}

// travelling begins the name of a key that is gone, as which a standing travels with slots that move, behind up to when they are complete. Else the group that gets them might not have heard yet that its region
// isn't the home any more, and write them behind the back of the one that has taken over.
const travelling = "standing "

// appendStanding appends the group's standing to keys on their way, if the other group hasn't got it yet.
func (o *Outgoing) appendStanding(dst []byte) []byte {
	s := o.m.region.state
	if s.At() == o.told || planted.On(planted.StandingStaysBehind) {
		return dst
	}
	o.told = s.Epoch
	name := asideName(nil, 0, travelling+strconv.FormatInt(o.m.region.complete.Load(), 10)+" "+s.text())
	return appendPiece(appendKind(dst, goneKey, keyspace.Aside), name)
}

// brought takes the standing that comes with keys of another group, and reports whether a step is that.
func (r Region) brought(op *Op) bool {
	if op.DB != keyspace.Aside || len(op.Args) != 2 {
		return false
	}
	name, own := ownAside(0, op.Args[1])
	text, is := strings.CutPrefix(name, travelling)
	if !own || !is {
		return false
	}
	time, standing, _ := strings.Cut(text, " ")
	complete, _ := strconv.ParseInt(time, 10, 64) // else it isn't known
	if part := &r.m.region; len(r.m.Transfer.taking) <= 1 || complete < part.brought {
		part.brought = complete
	}
	r.hear(standing)
	return true
}
