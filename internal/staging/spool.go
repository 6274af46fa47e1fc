package staging

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
)

// This file stores the records that a replica receives for an atomic restore (records.go). The old
// data stays in use until every shard has all of its new data, so the records wait in a temporary
// file instead of in memory. They are replicated state, and snapshots include them.

// File is the storage of a Spool. It need not be durable, because a replica rebuilds the spool from its
// snapshot and log.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
}

// ErrRead is wrapped by the errors of a spool's file.
var ErrRead = errors.New("cannot read the staged data of a restore")

// Spool is a stream that only grows. Appending cannot fail, because all replicas must do the same. If the
// file cannot be created or written, the rest stays in memory. The zero value is empty and has no file.
type Spool struct {
	file  *sharedFile
	start int64  // The position in the stream of the file's first byte.
	filed int64  // The bytes in the file.
	tail  []byte // The bytes after those.
}

type sharedFile struct {
	File
	users atomic.Int32
}

// NewSpool returns a spool for a stream from the position start on. create may be nil.
func NewSpool(create func() (File, error), start int64) Spool {
	s := Spool{start: start}
	if create != nil {
		if f, err := create(); err == nil {
			s.file = &sharedFile{File: f}
		}
	}
	return s.Share()
}

// Share returns a copy that can be read while s grows, and after s is released. Release must follow.
func (s *Spool) Share() Spool {
	if s.file != nil {
		s.file.users.Add(1)
	}
	return *s
}

// Release empties s, and closes the file if no copy needs it.
func (s *Spool) Release() {
	if s.file != nil && s.file.users.Add(-1) == 0 {
		_ = s.file.Close() // Its content no longer matters.
	}
	*s = Spool{}
}

// Size returns the position of the stream's end.
func (s *Spool) Size() int64 { return s.start + s.filed + int64(len(s.tail)) }

// Append adds a copy of b.
func (s *Spool) Append(b []byte) {
	if s.file != nil && s.tail == nil {
		if _, err := s.file.WriteAt(b, s.filed); err == nil {
			s.filed += int64(len(b))
			return
		}
	}
	s.tail = append(s.tail, b...)
}

// Read returns n bytes from a position. The spool must have them.
func (s *Spool) Read(at, n int64) ([]byte, error) {
	at -= s.start
	b, filed := make([]byte, n), min(max(s.filed-at, 0), n)
	if filed > 0 {
		if _, err := s.file.ReadAt(b[:filed], at); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrRead, err)
		}
	}
	copy(b[filed:], s.tail[max(at-s.filed, 0):])
	return b, nil
}

// Record returns the record at a position, or the kind zero if it is incomplete.
func (s *Spool) Record(at int64) (kind Kind, body []byte, err error) {
	if at+HeadSize > s.Size() {
		return 0, nil, nil
	}
	head, err := s.Read(at, HeadSize)
	if err != nil {
		return 0, nil, err
	}
	switch n := int64(binary.BigEndian.Uint32(head[1:])); {
	case n > MaxRecord || head[0] == 0:
		return 0, nil, ErrMalformed
	case at+HeadSize+n > s.Size():
		return 0, nil, nil
	default:
		body, err = s.Read(at+HeadSize, n)
		return Kind(head[0]), body, err
	}
}
