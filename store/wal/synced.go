package wal

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/quorate/quorate/internal/retry"
)

// An invalid batch at the end of the log is either one that a crash interrupted, which was never
// acknowledged, or one that was synced and that the disk has damaged since. Each batch says what was synced
// before it, so only the last one needs another proof that it was. There are two:
//
//   - The file "synced" holds the number of the newest synced batch. It is written after each sync and before
//     the batch is acknowledged, but isn't synced itself: it survives the death of the process. It is mapped
//     into memory, where a write takes a tenth of a microsecond; by system call it took twenty. After a
//     power failure it may be older than the log, as it is when an earlier version has used the log: then it
//     proves nothing.
//   - The end marker, a batch without records, is written when the log has been idle for a moment, and when
//     it is closed. It survives a power failure. Nothing is lost when it is damaged itself.
//
// For the last batch of a log that was busy until the power failed there is no proof. One more sync for
// each batch would be one, for half of the throughput. To take any invalid end for damage then won't do:
// when all nodes lose power at once, several have one, and no majority would vote.

// syncedName is the name of the file in the log's directory. Earlier versions ignore it.
const syncedName = "synced"

// idleTime is how long nothing must have been written for an end marker.
const idleTime = 100 * time.Millisecond

// idleWrites and longestIdle extend idleTime on a slow disk. The pauses of an election last several
// writes there, and a marker in each would delay the next step.
const (
	idleWrites  = 8
	longestIdle = time.Second
)

// syncedMark is the file "synced": the number of a batch and 16 bits of a checksum in one word, which the
// processor writes at once. The zero value is one without a file. Safe for concurrent use.
type syncedMark struct {
	mu     sync.Mutex
	newest uint64
	file   file
	mapped []byte // nil: the file system can't do that
}

// readMark returns what the mark in dir says: 0 is nothing.
func readMark(fs fileSystem, dir string) (batch uint64) {
	f, err := fs.open(filepath.Join(dir, syncedName))
	if err != nil {
		return 0
	}
	defer f.Close()
	var b [8]byte
	if _, err := f.ReadAt(b[:], 0); err != nil {
		return 0
	}
	if word := binary.NativeEndian.Uint64(b[:]); word == markWord(word>>16) {
		return word >> 16
	}
	return 0
}

func markWord(batch uint64) uint64 {
	var b [8]byte
	binary.LittleEndian.PutUint64(b[:], batch)
	return batch<<16 | uint64(uint16(crc32.Checksum(b[:], castagnoli)))
}

// begin opens the mark, or makes it, with a batch in it. After an error the log does without: the disk may be full.
func (m *syncedMark) begin(fs fileSystem, dir string, batch uint64) error {
	path := filepath.Join(dir, syncedName)
	f, err := fs.open(path)
	if errors.Is(err, os.ErrNotExist) {
		f, err = fs.create(path, 8, false)
	}
	if err != nil {
		return err
	}
	// By system call: after a crash the file may have no room yet for what is written to memory.
	if _, err := f.WriteAt(binary.NativeEndian.AppendUint64(nil, markWord(batch)), 0); err != nil {
		return errors.Join(err, f.Close())
	}
	m.newest, m.file, m.mapped = batch, f, f.Map()
	return nil
}

// raise notes that a batch is synced, as those before it are. If that can't be written the mark
// is older than the log, which does no harm.
func (m *syncedMark) raise(batch uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.file == nil || batch <= m.newest {
		return
	}
	m.newest = batch
	if m.mapped != nil {
		atomic.StoreUint64((*uint64)(unsafe.Pointer(unsafe.SliceData(m.mapped))), markWord(batch))
		return
	}
	_, _ = m.file.WriteAt(binary.NativeEndian.AppendUint64(nil, markWord(batch)), 0)
}

func (m *syncedMark) close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.file == nil {
		return nil
	}
	err := errors.Join(m.file.Unmap(m.mapped), m.file.Close())
	m.file, m.mapped = nil, nil
	return err
}

// markEndWhenIdle writes an end marker behind each run of batches.
func (w *WAL) markEndWhenIdle() {
	defer w.wg.Done()
	for {
		select {
		case <-w.stop:
			return
		case <-w.written:
		}
		for idle := false; !idle; {
			pause := max(w.opt.idle, min(idleWrites*time.Duration(w.writeTime.Load()), longestIdle))
			if !retry.SleepOrStop(context.Background(), w.stop, pause) {
				return
			}
			select {
			case <-w.written:
			default:
				idle = true
			}
		}
		w.mu.Lock()
		due := w.err == nil && w.lacksEndLocked()
		w.mu.Unlock()
		if due {
			_ = w.append(func(*batch) {}) // an error is kept in w.err, and the next one to write gets it
		}
	}
}

// lacksEndLocked reports whether the last batch has records, is synced, and an end marker fits behind
// it. If none does the next batch begins a segment, which proves as much.
func (w *WAL) lacksEndLocked() bool {
	s := w.segments[len(w.segments)-1]
	return w.full > 0 && w.full+1 == w.seq && w.durable == w.full && s.end+align <= s.size
}
