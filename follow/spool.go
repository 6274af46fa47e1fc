package follow

import (
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/store/wal"
)

// spool is a FIFO buffer for the replication stream until the Raft log accepts it. It overflows
// from memory to a file. Without it, the backlog would build up on the source, which disconnects a
// replica at client-output-buffer-limit, so a synchronization under load might never finish. One
// goroutine writes and one reads.
type spool struct {
	path string

	mu      sync.Mutex
	changed sync.Cond
	mem     []byte // unread data that precedes the data in the file
	file    *os.File
	r, w    int64 // read and write offsets in the file
	err     error // returned by Read after all buffered data
	closed  bool
}

// spoolMemory is the size limit of the memory buffer. The file may grow to spoolFile regardless of
// free space: see full.
const (
	spoolMemory = 4 << 20
	spoolFile   = 16 << 30
)

func newSpool(path string) *spool {
	s := &spool{path: path}
	s.changed.L = &s.mu
	return s
}

// Write implements io.Writer.
func (s *spool) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.full() && s.r < s.w && !s.closed {
		s.changed.Wait()
	}
	if s.closed {
		return 0, os.ErrClosed
	}
	defer s.changed.Broadcast()
	if s.r == s.w && len(s.mem)+len(b) <= spoolMemory {
		s.mem = append(s.mem, b...)
		return len(b), nil
	}
	if s.file == nil {
		f, err := os.OpenFile(s.path, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
		if err != nil {
			return 0, err
		}
		s.file = f
	}
	n, err := s.file.WriteAt(b, s.w)
	s.w += int64(n)
	return n, err
}

// full reports whether Write must wait for the reader. Loading a large dataset takes long, so the
// file may grow beyond spoolFile, up to a quarter of the free space.
func (s *spool) full() bool {
	var st unix.Statfs_t
	return s.w > spoolFile && (unix.Statfs(s.path, &st) != nil || 3*s.w > wal.Available(&st))
}

// Read implements io.Reader. It blocks until data is available or the stream ends.
func (s *spool) Read(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.mem) == 0 && s.r == s.w && s.err == nil && !s.closed {
		s.changed.Wait()
	}
	switch {
	case s.closed:
		return 0, os.ErrClosed
	case len(s.mem) > 0:
		n := copy(b, s.mem)
		if s.mem = s.mem[n:]; len(s.mem) == 0 {
			s.mem = nil
		}
		return n, nil
	case s.r == s.w:
		return 0, s.err
	}
	n, err := s.file.ReadAt(b[:min(int64(len(b)), s.w-s.r)], s.r)
	if s.r += int64(n); s.r == s.w {
		s.r, s.w = 0, 0
		s.changed.Broadcast()
		if err == nil {
			err = s.file.Truncate(0)
		}
	}
	if n > 0 {
		err = nil
	}
	return n, err
}

// end marks the end of the stream. Read returns err once the spool is drained.
func (s *spool) end(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
	s.changed.Broadcast()
}

// close discards the buffered data, and unblocks Read and Write.
func (s *spool) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.file != nil {
		s.file.Close()
		os.Remove(s.path)
	}
	s.changed.Broadcast()
}
