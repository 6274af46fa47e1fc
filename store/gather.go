package store

import (
	"time"

	"github.com/quorate/quorate/internal/knob"
)

// gatherer decides how long an entry is worth holding back. The clients of the
// last entry have just been answered and will be back in a moment; those that
// wait already came while it was on its way. Without holding, the two halves
// take turns for ever, in entries half as large and twice as many. No constant fits all loads, and a
// window for each client would be wrong as soon as its load changes; so it looks at whether those it
// waited for came, and whether processors are short (pressure.go).
//
// Where processors are short, an entry also waits for clients that were reading: each may
// write next, and an entry for every one of a few writes among many reads would take the
// processors from the reads.
//
// Where an entry would be large it is made of half of the clients: while one is on its way to the disks, the
// others are answered and send their next commands. What an entry costs whatever is in it is little beside so many.
// On a local network, two entries in flight are no faster. Neither brought it a gain
// not to wait for the clients of the last entry, nor to answer the first clients of an entry while commands of the others are applied.
type gatherer struct {
	last    int           // units of the last entry
	bytes   int           // its size
	took    time.Duration // from its proposal to its answers
	wanted  int           // units for which the last wait would have ended
	asked   int           // of those, how many weren't there at its beginning
	rest    int           // entries to go without a wait, because waiting brought nothing
	reads   int64         // counted so far
	readers int           // reads while the last entry was made
	pressed bool          // processors are short
}

// look is called before an entry, with the number of reads since the start.
func (e *gatherer) look(reads int64) {
	e.readers, e.reads = int(reads-e.reads), reads
	e.pressed = processors.short()
}

// patience returns how long to hold an entry back at the most: in proportion to
// what the last one took, since where entries are slow, clients are too: both
// wait for the same CPUs. The factors are measured.
func (e *gatherer) patience(limit time.Duration) time.Duration {
	if e.mostlyReads() {
		return min(limit, 4*e.took)
	}
	// With a fast disk and no replicas, answering many clients takes longer than their entry did.
	return min(limit, max(2*e.took, min(4*e.took, time.Duration(e.last)*turnaround)))
}

// turnaround is a generous estimate of the time to answer one client and read its next command.
const turnaround = 30 * time.Microsecond

// want returns how many units to wait for when waiting ones are there. A lone
// client is never waited for.
func (e *gatherer) want(waiting int) int {
	e.asked, e.wanted = 0, 1
	switch {
	case e.rest > 0:
		e.rest--
	case e.last > 0 && e.bytes/e.last*(waiting+e.last) > knob.GatheredEntry.Of(largeEntry):
		e.wanted = max((waiting+e.last)/2, 1)
		e.asked = max(e.wanted-waiting, 0)
	case e.mostlyReads():
		e.wanted = waiting + e.last + e.readers
	case waiting+e.last >= 2:
		// Nearly all: the slowest of many clients isn't worth everybody's time. Not to wait for more than half of some hundred brings 5 %.
		e.asked = max(min(e.last-e.last/8, 50+e.last/4), 1)
		e.wanted = waiting + e.asked
	}
	return e.wanted
}

// largeEntry is the size from which on an entry of all clients is large. It is measured: with 50 clients and 16
// commands in each one's pipeline, 120 KB, halves are slower.
const largeEntry = 200 << 10

// mostlyReads reports whether clients that read are waited for.
func (e *gatherer) mostlyReads() bool { return e.pressed && e.readers > readsPerWrite*e.last }

// readsPerWrite is from how many reads for each write on they are.
const readsPerWrite = 4

// got notes how many units came, of which waiting were there before the wait. Clients
// that come at their own pace aren't back at once; to wait for them is for nothing, unless
// it is the processors' fault.
func (e *gatherer) got(n, waiting int) {
	if e.asked > 0 && n < e.wanted && (!e.pressed || 2*(n-waiting) < e.asked) {
		e.rest = 8
	}
	e.last = n
}

// skip prevents a wait before the next entry, because the proposer has already waited for so long
// while other entries were in flight.
func (e *gatherer) skip(waited time.Duration) { e.took, e.rest = waited, 1 }
