package follow

import (
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/store/wal"
)

// spool holds what the other server has sent until the log takes it: a little in memory, more in a file. A server drops
// a replica that lets too much wait at its side (client-output-buffer-limit), and with that the replica begins anew:
// under load it would never get through. One goroutine writes and one reads.
type spool struct {
	path string

	mu      sync.Mutex
	changed sync.Cond
	mem     []byte // comes before what is in the file
	file    *os.File
	r, w    int64 // of the file: what lies between them waits
	err     error // after all that waits
	closed  bool
}

// spoolMemory is how much waits in memory, spoolFile how large the file may always get.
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

// full reports whether the other server has to wait. Loading a large dataset takes long, so the file may
// use a quarter of the free space.
func (s *spool) full() bool {
	var st unix.Statfs_t
	return s.w > spoolFile && (unix.Statfs(s.path, &st) != nil || 3*s.w > wal.Available(&st))
}

// Read implements io.Reader. It waits until there is something.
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

// end says that nothing more will come, and why.
func (s *spool) end(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
	s.changed.Broadcast()
}

// close drops what waits.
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
