// Package pin marks stored strings that are being read outside their shard's lock.
//
// A reader calls [Add] while it holds the lock, and [Remove] when it is done. A writer, which holds
// the lock exclusively, changes a string in place only if [Held] returns false, and otherwise
// replaces it with a copy. Neither waits for the other. The garbage collector keeps the old bytes
// alive for the reader.
//
// Pins are counted in a fixed table that is indexed by a hash of the string's address. They take no
// space in the value, and remain valid when it moves to another key. A collision only causes an
// unnecessary copy.
package pin

import (
	"sync/atomic"
	"unsafe"

	"github.com/quorate/quorate/internal/knob"
)

const (
	// MinBytes is the length of the shortest string that can be pinned. It must exceed slab.Max,
	// because the garbage collector does not keep the blocks of slabs alive.
	MinBytes = 16 << 10
	// MaxBytes is the largest capacity of a string that can be pinned. It bounds what a writer may
	// have to copy, for which no memory is reserved.
	MaxBytes = 4 << 20

	tableBits = 12
)

var counts [2 << tableBits]atomic.Int32

// Allowed reports whether b, a whole stored string, can be pinned.
func Allowed(b []byte) bool { return Possible(b) && cap(b) <= MaxBytes }

// Possible is Allowed without the limit MaxBytes, for a caller that accounts for the copy.
func Possible(b []byte) bool { return len(b) >= knob.LargeString.Of(MinBytes) }

// Add pins b, for which Possible must return true.
func Add(b []byte) { counter(b).Add(1) }

// Remove undoes one call of Add. It needs no lock.
func Remove(b []byte) { counter(b).Add(-1) }

// Held reports whether b may be pinned at present.
func Held(b []byte) bool { return Possible(b) && counter(b).Load() != 0 }

func counter(b []byte) *atomic.Int32 {
	address := uint64(uintptr(unsafe.Pointer(unsafe.SliceData(b))))
	i := address >> 10 * 0x9e3779b97f4a7c15 >> (64 - tableBits)
	if cap(b) > MaxBytes { // A collision with a reader would be expensive.
		i += 1 << tableBits
	}
	return &counts[i]
}
