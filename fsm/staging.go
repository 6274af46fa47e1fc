package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// An atomic restore replaces all data in three steps:
//
//  1. Stage. Each shard's new data passes through its log. Every replica checks it, and keeps it in a
//     spool on disk. Clients continue to use the old data.
//  2. Switch. One operation under the lock on all keys, like FLUSHALL, deletes the old data in all shards
//     or in none (staging_switch.go).
//  3. Load. Each shard keeps its keys locked, and loads its spool in short entries that its primary
//     proposes.
//
// The new data is a stream of records (package staging): first the definitions of function
// libraries, search indexes and change captures, then keys and parts of large values, and an end
// marker.
//
// The alternative was to send a snapshot file to each replica outside the log, and to log only the
// decision. That writes less. But a replica that had missed the file could not apply the decision, and
// neither could a witness's log or the archive. Here, the spool is replicated state like any other, so
// catching up, snapshots and restore points need no second path.

// Staging is the machine's API for atomic restores.
type Staging struct {
	m *Machine
	*stagingState
}

// Staging returns that API.
func (m *Machine) Staging() Staging { return Staging{m, &m.staging} }

// stagingState is replicated; see staging_snapshot.go.
type stagingState struct {
	stage
	switched uint64         // The ID of the last restore that was committed.
	counts   staging.Counts // Of that restore.
}

// stage is the restore in progress. The zero value means that there is none.
type stage struct {
	id      uint64
	phase   staging.Phase
	slots   SlotSet // Those that the shard served when it began.
	spool   staging.Spool
	checked int64 // The positions in the spool up to which it is checked and loaded.
	loaded  int64

	// These describe the checked keys.
	memory   int64
	largest  int64 // The memory of one key.
	volatile int64 // How many have a TTL.
}

var stageCommand = &Command{Write: onWrite(applyStageMessage), Level: rules.StagedRestore, Binary: true,
	Spec: command.Spec{Name: "#SPOOL", Arity: 2}}

// StageMessage is the argument of #SPOOL. It begins with its kind and the ID of a restore, which is not
// zero. Every message may be repeated. LoadStage ignores its ID, and each one loads more.
type StageMessage []byte

const (
	beginMessage = 'b'
	writeMessage = 'w'
	abortMessage = 'a'
	loadMessage  = 'l'
)

// BeginStage starts a restore, and discards any other one that is not committed.
func BeginStage(id uint64) StageMessage { return wire.AppendNumbers([]byte{beginMessage}, id) }

// WriteStage adds bytes to the stream at the given position.
func WriteStage(id, at uint64, data []byte) StageMessage {
	return append(wire.AppendNumbers([]byte{writeMessage}, id, at), data...)
}

// AbortStage discards a restore, unless it is committed.
func AbortStage(id uint64) StageMessage { return wire.AppendNumbers([]byte{abortMessage}, id) }

// LoadStage loads the next records of a committed restore.
func LoadStage(id uint64) StageMessage { return wire.AppendNumbers([]byte{loadMessage}, id) }

// Op returns the operation that applies the message.
func (msg StageMessage) Op() Op {
	return Op{Cmd: stageCommand, Args: [][]byte{[]byte("#spool"), msg}, Slot: -1}
}

// Stages reports whether the operation adds to a spool.
func (o *Op) Stages() bool {
	return o.Cmd == stageCommand && bytes.HasPrefix(o.Args[1], []byte{writeMessage})
}

// These are error replies. NOSTAGE means that an atomic restore is not possible, so the backup must
// be restored with ordinary commands. RESTAGE means that the restore must start again.
const (
	ErrStageGone  = "ERR the staged data was discarded: another restore has begun, or this one was idle for too long"
	ErrStageMoved = "RESTAGE slots have moved between shards since the restore began"

	errStageLocked = "TRYAGAIN all keys of the shard are locked"
)

func applyStageMessage(c *frame) {
	s, r, refusal := c.m.Staging(), wire.Reader{Rest: c.Args[1]}, ""
	switch kind, id := r.Byte(), r.Number(); {
	case kind == loadMessage:
		s.load()
	case s.Loading() || c.m.KeyLoans.all != nil:
		// When the shard locked all keys, it told the coordinating shard which restore it has
		// staged. That must not change before the switch, or while it is being loaded.
		refusal = errStageLocked
	case kind == beginMessage:
		refusal = s.begin(id)
	case kind == abortMessage:
		if id == s.id {
			s.discard()
		}
	case kind != writeMessage || id != s.id || id == 0:
		refusal = ErrStageGone
	default:
		at := int64(r.Number())
		refusal = s.write(at, r.Rest)
	}
	if refusal != "" {
		c.Error(refusal)
	} else {
		c.OK()
	}
}

// Current returns the ID of the restore in progress, or zero.
func (s Staging) Current() uint64 { return s.id }

// Loading reports whether the shard has only a part of its data.
func (s Staging) Loading() bool { return s.phase == staging.Loading }

// Restored reports whether a restore has ever replaced the shard's data.
func (s Staging) Restored() bool { return s.switched != 0 }

// Size returns the bytes of the stream, and how many of them a snapshot would contain.
func (s Staging) Size() (all, pending int64) { return s.spool.Size(), s.spool.Size() - s.loaded }

// Status describes a restore, apart from the shard's number and node.
func (s Staging) Status(id uint64) (st staging.Status) {
	slots := s.served()
	if id == s.switched {
		st.Phase, st.Counts = staging.Done, s.counts
	}
	if id == s.id {
		slots, st.Phase, st.Size, st.Loaded, st.Memory = s.slots, s.phase, s.spool.Size(), s.loaded, s.memory
	}
	slots.Ranges(func(first, last uint16) { st.Slots = append(st.Slots, [2]uint16{first, last}) })
	// The Redis streams of change captures (CHANGES) take memory in addition to the new data.
	for _, sc := range s.m.captures.all {
		if e := (captureStreams{s.m.Captures()}).entry(sc); e != nil {
			st.Streams += int64(e.MemUsage())
		}
	}
	return st
}

// Largest returns the memory of the largest staged key, and whether the eviction policy could evict
// any staged key. They determine by how much the new data may exceed maxmemory, as the backup of a
// full database can (node/internal/restores/fit.go).
func (s Staging) Largest(p Policy) (memory int64, evictable bool) {
	return s.largest, p != NoEviction && (!p.volatile() || s.volatile > 0)
}

func (s Staging) served() (slots SlotSet) {
	if s.m.owned != nil {
		return *s.m.owned
	}
	for i := range slots {
		slots[i] = ^uint64(0)
	}
	return slots
}

// refusal returns the error reply if the shard's data is not its own to replace, or "".
func (s Staging) refusal() string {
	switch {
	case s.m.following != nil:
		return "NOSTAGE the server replicates another server"
	case s.m.region.state.IsCopy():
		return "NOSTAGE the server is a secondary region"
	case s.m.region.state.Merges():
		return "NOSTAGE several regions write to the database, or have done so"
	}
	return ""
}

func (s Staging) begin(id uint64) (refusal string) {
	if refusal = s.refusal(); refusal == "" && id != 0 && id != s.id && id != s.switched {
		s.discard()
		s.stage = stage{id: id, phase: staging.Receiving, slots: s.served(), spool: staging.NewSpool(s.m.spools, 0)}
	}
	return refusal
}

func (s Staging) discard() {
	s.spool.Release()
	s.stage = stage{}
}

// write appends to the stream, and checks the records that are now complete.
func (s Staging) write(at int64, data []byte) (refusal string) {
	switch size := s.spool.Size(); {
	case s.slots != s.served():
		return ErrStageMoved
	case at >= 0 && at <= size-int64(len(data)):
		return "" // A repetition.
	case at != size || s.phase != staging.Receiving:
		return fmt.Sprintf("ERR cannot stage data at position %d: the stream is %s, and has %d bytes", at, s.phase, size)
	}
	for s.spool.Append(data); s.phase == staging.Receiving; {
		kind, body, err := s.record(s.checked)
		if err == nil && kind == 0 {
			break
		}
		if err == nil {
			err = s.check(kind, body)
		}
		if err != nil {
			s.discard()
			return "ERR the server cannot load the data: " + err.Error()
		}
		s.checked += staging.HeadSize + int64(len(body))
	}
	return ""
}

// record reads from the spool. If its file fails, so does Apply.
func (s Staging) record(at int64) (staging.Kind, []byte, error) {
	kind, body, err := s.spool.Record(at)
	if errors.Is(err, staging.ErrRead) {
		s.m.failure = err
	}
	return kind, body, err
}

// check returns an error if the shard could not load a record, and otherwise adds its memory.
func (s Staging) check(kind staging.Kind, body []byte) error {
	if (kind == staging.KindDefinitions) != (s.checked == 0) {
		return staging.ErrMalformed
	}
	switch kind {
	case staging.KindDefinitions:
		d, _, err := s.definitions(body)
		s.memory += d.IndexMemory
		return err
	case staging.KindKeys:
		return s.eachIn(body, func(rec *rdb.Record) error {
			// Hidden metadata, such as a stored reply of ONCE, is checked like a string key.
			if h, ok := staging.HiddenIn(rec); ok {
				rec = &rdb.Record{Key: h.Key, Value: keyspace.NewRawString(h.Value), ExpireAt: h.ExpireAt}
			} else if rec.Kind != rdb.KeyValue {
				return staging.ErrMalformed
			}
			return s.admit(rec.DB, rec.Key, s.expiryOf(rec), staging.MemoryOf(rec))
		})
	case staging.KindPart:
		p, err := staging.ParsePart(body)
		if err != nil {
			return err
		}
		return s.admit(p.DB, p.Key, p.ExpireAt, p.Memory)
	case staging.KindEnd:
		s.phase = staging.Staged
		return nil
	}
	return staging.ErrMalformed
}

// admit checks that a staged key belongs in this shard, and counts its memory unless it has
// expired.
func (s Staging) admit(db int, key []byte, expireAt, memory int64) error {
	switch databases := s.m.Databases.number(); {
	case db < 0 || db >= databases:
		return fmt.Errorf("database %d: it has the key %.80q, but the server has only %d databases", db, key, databases)
	case !s.slots.Has(hashslot.Of(key)):
		return fmt.Errorf("key %.80q belongs to another shard", key)
	case !s.expired(expireAt):
		if s.memory, s.largest = s.memory+memory, max(s.largest, memory); expireAt != 0 {
			s.volatile++
		}
	}
	return nil
}

// expiryOf returns when the key in a record expires. A hash does so with its last field.
func (s Staging) expiryOf(rec *rdb.Record) int64 {
	if rec.Value.NextFieldExpiry() != 0 {
		if due, _ := rec.Value.Hash().CountDue(s.m.now); due == rec.Value.Hash().Len() {
			return s.m.now
		}
	}
	return rec.ExpireAt
}

func (s Staging) expired(at int64) bool { return at != 0 && at <= s.m.now }

// definitions decodes the first record, and compiles its libraries.
func (s Staging) definitions(body []byte) (d staging.Definitions, libs libraries, err error) {
	if d, err = staging.ParseDefinitions(body); err != nil {
		return d, libs, err
	}
	for _, code := range d.Libraries {
		if _, err := libs.load(s.m, code, fileLoad(s.m.runs, false)); err != nil {
			return d, libs, fmt.Errorf("the function library %.60q: %w", code, err)
		}
	}
	return d, libs, nil
}

// eachIn visits what a record of keys contains.
func (s Staging) eachIn(body []byte, visit func(*rdb.Record) error) (err error) {
	d := rdb.NewDecoder(bytes.NewReader(body))
	d.Limits, d.Borrow = &s.m.ks.Limits, true
	var rec rdb.Record
	for err == nil {
		if rec, err = d.Next(); err == io.EOF {
			return nil
		} else if err == nil {
			err = visit(&rec)
		}
	}
	return err
}
