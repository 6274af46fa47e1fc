package follow

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
)

// file is the other server's RDB file on this disk.
type file struct {
	path  string
	keys  int64
	codes []string // of the function libraries
}

func (f *file) remove() { os.Remove(f.path) }

// fetch receives the file.
func (s *session) fetch() (*file, error) {
	f := &file{path: filepath.Join(s.f.o.Dir, "following.rdb")}
	if err := s.receive(f.path); err != nil {
		f.remove()
		return nil, err
	}
	return f, nil
}

// lead waits until this node leads, if it has lost that while the file came. It fails if another node has put something
// into the log meanwhile.
func (s *session) lead(ctx context.Context) error {
	if err := s.confirm(ctx); err != nil {
		return err
	}
	if now := s.g.Startup.Following(); !same(now, &s.at) || now.Step != s.at.Step {
		return errEnded
	}
	return nil
}

// endMark is how long the mark is that ends a file of unknown length.
const endMark = 40

// receive writes what comes into a file.
//
// Source: Redis 7.0, readSyncBulkPayload: "$<length>", or "$EOF:<mark>" for a file that ends with the mark.
func (s *session) receive(path string) error {
	s.f.update(func(st *Status) { st.State = Syncing; st.Total, st.Read, st.Keys = 0, 0, 0 })
	text, err := s.link.line()
	if err != nil {
		return fmt.Errorf("wait for the file: %w", err)
	}
	var mark []byte
	size := int64(-1)
	if m, ok := strings.CutPrefix(text, "$EOF:"); ok && len(m) == endMark {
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

// largestValue is how large a value may be as an argument of the log's commands. From largeFrom bytes of the file on it is
// measured: there it may be compressed.
const (
	largestValue = 100 << 20
	largeFrom    = 1 << 20
)

// check reads the file and finds out whether all of it has a place here.
func (s *session) check(ctx context.Context, f *file) error {
	var skipped fsm.Loaded
	err := f.read(ctx, func(rec *rdb.Record, size int64) error {
		switch rec.Kind {
		case rdb.ModuleAux, rdb.AuxField:
			skipped.NoteSkipped(rec)
		case rdb.FunctionLibrary:
			f.codes = append(f.codes, string(rec.Text))
		case rdb.KeyValue:
			f.keys++
			if rec.DB >= s.f.o.Databases {
				return fmt.Errorf("there are keys in database %d, but this server has %d databases: raise the databases directive", rec.DB, s.f.o.Databases)
			}
			if t := rec.Value.ObjectType(); t != nil {
				if needed, now := rules.Level(t.Level), s.g.Startup.Level(); !now.Has(needed) {
					what := fmt.Sprintf("key %.80q, of type %s,", rec.Key, t.Name)
					return &rules.NeededError{What: what, Level: needed, Now: now}
				}
			}
			if size >= largeFrom {
				if n := len(rdb.AppendPlainDump(nil, &rec.Value)); n > largestValue {
					return fmt.Errorf("the value of key %.80q in database %d has %d bytes, but this server accepts at most %d at once", rec.Key, rec.DB, n, largestValue)
				}
			}
		}
		return nil
	})
	if err == nil {
		err = fsm.CheckFunctions(f.codes)
	}
	if errors.Is(err, errEnded) {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errUseless, err)
	}
	skipped.WarnSkipped(s.f.log.Warn)
	s.f.update(func(st *Status) { st.Keys = f.keys })
	return nil
}

// read calls visit with each record, which is valid until it returns, and the number of bytes that it has in the file.
func (f *file) read(ctx context.Context, visit func(rec *rdb.Record, size int64) error) error {
	in, err := os.Open(f.path)
	if err != nil {
		return err
	}
	defer in.Close()
	return rdb.ReadForeign(in, func(rec *rdb.Record, size int64) error {
		if err := visit(rec, size); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return errEnded
		}
		return nil
	})
}
