// Package deathwatch notices that a process keeps running out of memory at the same log entry.
//
// A process cannot react to its own death, so it leaves marks in a file for its next start:
//
//  1. While it replays its log, it marks each entry before it applies it.
//  2. An entry whose mark was left behind is a suspect. The next replay gives it a trial, which also
//     records the running operation, and whether memory comes near the limit.
//  3. If the process dies in the trial with memory near the limit, the replica is halted.
//  4. It is also halted if two trials die in the same operation. While one large allocation fills the
//     memory, the garbage collector stops all other goroutines, so nothing may have been recorded.
//
// The first death, in normal operation, is therefore not counted. Marking all entries would count
// it, but costs a system call for each. A mapped file avoids the calls, but then a disk that hangs
// can stop the whole process in a page fault.
//
// The marks are not synced, because the page cache outlives the process. After a power failure, they
// may cause another death or a needless halt, and Watch.Applied may be too low.
package deathwatch

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/descriptors"
)

// The files in a replica's directory.
const (
	marksFile = "applying"
	crashFile = "applying.crash" // What the Go runtime has printed when it ended a trial.
)

// marks is the content of marksFile, which a CRC follows.
type marks struct {
	Applying uint64 // The entry that is being replayed, or 0.
	Suspect  uint64 // The entry at which the process has last died, or 0.
	Applied  uint64 // See Watch.Applied.

	// These describe the trial of the suspect.
	Operation int64
	Limit     int64
	NearLimit bool

	// These describe the trial before it.
	Failed   bool
	FailedAt int64 // Its operation.
}

// retried returns the marks for another trial.
func (m marks) retried() marks {
	return marks{Suspect: m.Suspect, Applied: m.Applied, Failed: true, FailedAt: m.Operation}
}

// Halt describes the trial in which a process has died.
type Halt struct {
	Index     uint64 // The entry.
	Operation int    // The number of its last operation that has begun, or 0.
	Limit     int64  // The process's memory limit in bytes.
	NearLimit bool   // A lack of memory was observed. Otherwise, it is only the likely cause.
}

// A Watch keeps the marks of one replica. It is safe for concurrent use, but only one entry may be
// applied at a time. A nil Watch does nothing.
type Watch struct {
	dir string

	// These belong to the goroutine that applies entries.
	began    time.Time
	endTrial func() // Nil outside a trial.

	mu    sync.Mutex // Guards the fields below.
	marks marks
	saved marks    // What the file contains.
	file  *os.File // Stays open during the replay.
}

// Open reads the marks in a replica's directory. It ignores a damaged file.
func Open(dir string) (*Watch, error) {
	w := &Watch{dir: dir}
	text, err := descriptors.ReadFile(filepath.Join(dir, marksFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if n, err := binary.Decode(text, binary.BigEndian, &w.saved); err == nil && string(w.saved.encode()[n:]) == string(text[n:]) {
		w.marks = w.saved
	}
	switch m := &w.marks; {
	case m.Applying == 0:
	case m.Applying != m.Suspect:
		*m = marks{Suspect: m.Applying, Applied: m.Applied}
	case m.Limit == 0: // Its trial had not begun.
		m.Applying = 0
	case m.NearLimit || crashedForMemory(filepath.Join(dir, crashFile)):
		m.NearLimit = true
	case !m.Failed || m.FailedAt != m.Operation:
		*m = m.retried()
	}
	return w, nil
}

func (m *marks) encode() []byte {
	text, _ := binary.Append(nil, binary.BigEndian, m) // It has a fixed size.
	return binary.BigEndian.AppendUint32(text, crc32.ChecksumIEEE(text))
}

// Halted reports whether the replica must not start. The result is valid only before it has started.
func (w *Watch) Halted() (h Halt, halted bool) {
	if w == nil {
		return h, false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return Halt{w.marks.Suspect, int(w.marks.Operation), w.marks.Limit, w.marks.NearLimit}, w.marks.Applying != 0
}

// Release ends a halt. The entry stays a suspect, so one more death halts the replica again.
func (w *Watch) Release() {
	w.update(false, func(m *marks) {
		if m.Applying != 0 {
			*m = m.retried()
		}
	})
}

// Applied returns an entry that the replica is known to have applied, also before its last start.
// After a crash, that includes every entry that took long enough to allocate much memory.
func (w *Watch) Applied() uint64 {
	if w == nil {
		return 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.marks.Applied
}

// Begin precedes an entry. replayed means that it was in the log when the replica started.
func (w *Watch) Begin(index uint64, replayed bool) {
	if w == nil {
		return
	}
	if replayed {
		suspect := false
		w.update(true, func(m *marks) { m.Applying, suspect = index, index == m.Suspect })
		if suspect {
			w.endTrial = w.beginTrial()
		}
	}
	w.began = time.Now()
}

// Operation precedes each operation of an entry.
func (w *Watch) Operation(number int) {
	if w != nil && w.endTrial != nil {
		w.update(true, func(m *marks) { m.Operation = int64(number) })
	}
}

// slowEntry is the time from which an entry is recorded as applied at once. A faster one allocates
// little, and the header of a later entry usually proves that it was applied.
const slowEntry = 20 * time.Millisecond

// End follows an entry, before its clients get their replies. more means that the replay continues.
func (w *Watch) End(index uint64, applied, more bool) {
	if w == nil {
		return
	}
	tried := w.endTrial != nil
	if tried {
		w.endTrial()
		w.endTrial = nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.marks.Applying = 0; tried {
		w.marks = marks{Applied: w.marks.Applied}
	}
	if applied {
		w.marks.Applied = max(w.marks.Applied, index)
	}
	if tried || w.file != nil && !more || time.Since(w.began) > slowEntry {
		w.save(more)
	}
}

// Close saves the marks of a replica that has stopped.
func (w *Watch) Close() {
	if w != nil {
		w.update(false, func(*marks) {})
	}
}

// update changes the marks and saves them.
func (w *Watch) update(keepOpen bool, change func(*marks)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(&w.marks)
	w.save(keepOpen)
}

// save writes the marks. It ignores errors, because a replica can work without them, for example on
// a full disk. The caller holds mu.
func (w *Watch) save(keepOpen bool) {
	if w.file == nil && w.marks != w.saved {
		w.file, _ = os.OpenFile(filepath.Join(w.dir, marksFile), os.O_WRONLY|os.O_CREATE, 0o600)
	}
	if w.file == nil {
		return
	}
	if _, err := w.file.WriteAt(w.marks.encode(), 0); err == nil {
		w.saved = w.marks
	}
	if !keepOpen {
		_ = w.file.Close()
		w.file = nil
	}
}
