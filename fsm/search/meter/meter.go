// Package meter bounds the time and memory of a search query.
//
// Query code reports its work to a Meter, which calls back at short intervals. The callback has the
// clock and the lock, so the query code needs neither.
package meter

import "errors"

// MaxBytes is the memory that a query may use if its Meter has no Reserve.
const MaxBytes = 512 << 20

// ErrMemory means that a query has exceeded MaxBytes.
var ErrMemory = errors.New("The query needs more than 512 MiB of memory: narrow it, add a LIMIT, or load fewer fields")

const (
	interval     = 512 // Units of work between calls of Pause.
	bytesPerUnit = 32
	unreserved   = 1 << 20
)

// A Meter belongs to one goroutine. After the first error, all of its methods return false. The zero
// value limits only memory.
type Meter struct {
	// Pause is called from Work. It may let writers run, and ends the query by returning an error.
	Pause func() error

	// Reserve, if set, replaces MaxBytes. It is asked for more bytes whenever the query exceeds
	// those that it has, beyond the first unreserved ones.
	Reserve func(bytes int64) error

	work, bytes, reserved int
	err                   error
}

// Work counts units of roughly 100 ns, and reports whether the query may continue.
func (m *Meter) Work(units int) bool {
	if m.work += units; m.work >= interval && m.err == nil && m.Pause != nil {
		m.work, m.err = 0, m.Pause()
	}
	return m.err == nil
}

// Scanned is like Work, for a pass over the given number of bytes.
func (m *Meter) Scanned(bytes int) bool { return m.Work(1 + bytes/bytesPerUnit) }

// Keep counts memory that the query retains, or frees if bytes is negative. It never pauses.
func (m *Meter) Keep(bytes int) bool {
	switch m.bytes += bytes; {
	case m.bytes <= m.reserved+unreserved || m.err != nil:
	case m.Reserve != nil:
		more := m.bytes + m.bytes/8 - m.reserved
		m.reserved, m.err = m.reserved+more, m.Reserve(int64(more))
	case m.bytes > MaxBytes:
		m.err = ErrMemory
	}
	return m.err == nil
}

// Fail ends the query, unless err is nil or the query has already failed.
func (m *Meter) Fail(err error) {
	if m.err == nil {
		m.err = err
	}
}

// Err returns the error that ended the query, or nil.
func (m *Meter) Err() error { return m.err }
