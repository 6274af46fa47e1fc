package fsm

import (
	"fmt"
	"runtime/debug"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/slots/hashslot"
)

// A handler must not panic on any input. Should one do it all the same, every
// replica panics at the same step of the same entry, with half a command done;
// to stop would take the cluster down, to go on would serve a broken state. So
// the machine is thrown away, a new one is built from snapshot and log with that
// step left out (node/internal/storage/panic_recovery.go), and as the panic is deterministic, all replicas leave it out.
// The client gets UNCERTAIN. Should only one replica have panicked, its digest differs from then
// on, and the header of a later entry stops it (DivergedError).
//
// In the same way a replica leaves out what the headers of another one say, if a majority has found that one wrong (node/internal/storage/divergence.go).

// Poison names what of the log must be left out: the n-th write of an entry, from 1, or, with Origin alone, what the entries of that
// proposer say about its state.
type Poison struct {
	Index  uint64 `json:"index"`
	Step   int    `json:"step"`
	Origin uint64 `json:"origin,omitempty"`

	// Instead of Step, these name a whole operation in the entry with this hash. See LeaveOut.
	Operation int    `json:"operation,omitempty"`
	Digest    uint64 `json:"digest,omitempty"`
}

// PanicError is what Apply returns when a handler has panicked. The machine is
// broken and must not be used any more.
type PanicError struct {
	Poison
	Value any
	Stack []byte
}

// Error implements error.
func (e *PanicError) Error() string {
	return fmt.Sprintf("entry %d, step %d: a command panicked: %v", e.Index, e.Step, e.Value)
}

// DivergedError is what Apply returns, before it has changed anything, when this replica's state is not that of the one that proposed
// the entry. This replica must not go on with it as it is.
type DivergedError struct {
	Index  uint64 // of the entry
	Origin uint64 // who has proposed it
	After  uint64 // the entry behind which both had applied the log
	There  uint64 // the proposer's digest behind that
	Here   uint64 // that of this replica
}

// Error implements error.
func (e *DivergedError) Error() string {
	if e.There == e.Here { // No digests were compared.
		return fmt.Sprintf("entry %d: replicas have diverged: the primary has another entry than the one applied here", e.Index)
	}
	return fmt.Sprintf("entry %d: replicas have diverged: after entry %d the proposer had %016x, here it is %016x", e.Index, e.After, e.There, e.Here)
}

const errPoison = "ERR internal error: this command could not be executed and changed nothing"

// catch turns a panic of a handler into a PanicError.
func (m *Machine) catch(err *error) {
	if v := recover(); v != nil {
		*err = &PanicError{Poison{Index: m.index, Step: m.step}, v, debug.Stack()}
	}
}

// panicNow is an internal command for tests of what happens then.
func panicNow(*frame) { panic(panics.Provoked("a write")) }

// Panic returns a step whose handler panics: tests only.
func Panic() Op {
	return Op{Cmd: writeNamed("#PANIC"), Slot: -1, Args: [][]byte{[]byte("#panic")}}
}

// Damage makes a key differ from what other replicas have, as a fault of the memory would: one bit of a string is another, and what isn't a
// string in bytes is gone. It reports whether there is such a key.
func (m *Machine) Damage(db int, key []byte) bool {
	slot := hashslot.Of(key)
	e := m.ks.DB(db).Find(slot, key)
	if e == nil {
		return false
	}
	if e.Kind() == keyspace.KindString {
		var number [20]byte
		if text := e.Str(number[:]); len(text) > 0 && &text[0] != &number[0] {
			text[len(text)/2] ^= 4
			return true
		}
	}
	return m.ks.Delete(db, slot, key)
}
