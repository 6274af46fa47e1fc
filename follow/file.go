package follow

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

// This file downloads and decodes the RDB file of the source, the external server that this one
// replicates (REPLICAOF). The download is stored on disk because it is read twice: once to validate
// it while the old data still exists (check.go), and once to load it (load.go).

// file is the local copy of the RDB file that the source sends for a full synchronization.
type file struct {
	path  string
	keys  int64
	codes []string // source code of the function libraries

	// These are further results of check.
	indexes       []catalog.Index
	listedIndexes bool // The server has answered FT._LIST.
	hasSeries     bool
	unsupported   rdb.Unmovable
	skipped       fsm.Loaded
}

func (f *file) remove() { os.Remove(f.path) }

// fetch downloads the RDB file into Options.Dir.
func (s *session) fetch() (*file, error) {
	f := &file{path: filepath.Join(s.f.o.Dir, "following.rdb")}
	if err := s.receive(f.path); err != nil {
		f.remove()
		return nil, err
	}
	return f, nil
}

// awaitLeadership waits until this node is the primary, in case it lost leadership during the
// download. It fails if the source or the replication position has changed meanwhile.
func (s *session) awaitLeadership(ctx context.Context) error {
	if err := s.confirm(ctx); err != nil {
		return err
	}
	if now := s.g.Startup.Following(); !sameSource(now, &s.at) || now.Step != s.at.Step {
		return errEnded
	}
	return nil
}

// endMarkLen is the length of the delimiter that ends an RDB file of unknown size.
const endMarkLen = 40

// receive copies the RDB file from the connection to path.
//
// Source: Redis 7.0, readSyncBulkPayload: "$<length>", or "$EOF:<mark>" for a file that ends with
// the mark.
func (s *session) receive(path string) error {
	s.f.update(func(st *Status) { st.State = Syncing; st.Total, st.Read, st.Keys = 0, 0, 0 })
	text, err := s.link.line()
	if err != nil {
		return fmt.Errorf("wait for the file: %w", err)
	}
	var mark []byte
	size := int64(-1)
	if m, ok := strings.CutPrefix(text, "$EOF:"); ok && len(m) == endMarkLen {
		mark = []byte(m)
	} else if size, err = strconv.ParseInt(strings.TrimPrefix(text, "$"), 10, 64); err != nil || text[0] != '$' || size < 0 {
		return fmt.Errorf("the server sent %.120q instead of an RDB file", text)
	}
	out, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	s.f.update(func(st *Status) { st.Total = size })
	err = s.copyFile(out, size, mark)
	return errors.Join(err, out.Close())
}

func (s *session) copyFile(out *os.File, size int64, mark []byte) error {
	b := make([]byte, 256<<10)
	held := 0 // bytes at the beginning of b that may be the mark
	for read := int64(0); mark != nil || read < size; {
		room := b[held:]
		if mark == nil {
			room = room[:min(int64(len(room)), size-read)]
		}
		n, err := s.link.read(room)
		if err != nil {
			return fmt.Errorf("the transfer was interrupted after %d bytes: %w", read, err)
		}
		read += int64(n)
		s.f.update(func(st *Status) { st.Read, st.LastIO = read, time.Now() })
		have := b[:held+n]
		if mark != nil && bytes.HasSuffix(have, mark) {
			_, err = out.Write(have[:len(have)-len(mark)])
			return err
		}
		held = 0
		if mark != nil {
			held = min(len(have), len(mark))
		}
		if _, err := out.Write(have[:len(have)-held]); err != nil {
			return err
		}
		copy(b, have[len(have)-held:])
	}
	return nil
}

// largestValue is how large a value may be as an argument of the log's commands. A value is measured
// if it takes largeFrom bytes in the file or in memory.
const (
	largestValue = 100 << 20
	largeFrom    = 1 << 20
)

// read calls visit with each record, which is valid until it returns. A value that is too large for
// the log counts as unsupported.
func (f *file) read(ctx context.Context, visit func(rec *rdb.Record) error) error {
	in, err := os.Open(f.path)
	if err != nil {
		return err
	}
	defer in.Close()
	limits := keyspace.DefaultLimits()
	d := rdb.NewDecoder(in)
	d.Limits, d.Lenient, d.Borrow, d.Skip = &limits, true, true, true
	for ctx.Err() == nil {
		before := d.Offset()
		rec, err := d.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, rdb.ErrEmptyKey): // Redis ignores these too.
			continue
		case err != nil:
			return err
		case rec.Kind != rdb.KeyValue || max(d.Offset()-before, int64(rec.Value.MemUsage())) < largeFrom:
		case len(rdb.AppendWholeDump(nil, &rec.Value)) > largestValue:
			rec.Kind, rec.Name = rdb.UnsupportedKey, fmt.Appendf(nil, "%s above %d MiB", rec.Value.TypeName(), largestValue>>20)
		}
		if err := visit(&rec); err != nil {
			return err
		}
	}
	return errEnded
}
