package store

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm/crc64"
	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/internal/fsutil"
	"github.com/quorate/quorate/internal/gradual"
	"github.com/quorate/quorate/store/checksum"
	"github.com/quorate/quorate/store/fault"
)

// snapshotFiles keeps a replica's snapshots in the files of the library's FileSnapshotStore, one directory a
// snapshot. The library's believes each description, also one that is damaged, for which it would delete the
// newest snapshot as the oldest; and it reads a file for its checksum and then again for what is in it. Here a description
// has a checksum too, and that of the content is compared at the end of the reading, which then fails. Only the first time that
// a snapshot is opened, when a replica starts, this will do: later what is in it takes the place of a state,
// and it is read for its checksum before.
//
// Only the newest snapshot is kept and listed: an older one lacks entries that the log has no more, and
// takes the room of the next.
type snapshotFiles struct {
	dir      string
	log      hclog.Logger
	starting atomic.Bool // the replica will open its snapshot for the first time

	damaged     atomic.Pointer[string] // the last snapshot that did not match its checksum
	damageFound chan struct{}          // capacity 1

	mu    sync.Mutex
	known *snapshotMeta // The newest description that was read, or nil. Guarded by mu.
}

// newest is like newestSnapshot. If the description has been damaged since it was last read, it first
// writes it again from memory.
func (s *snapshotFiles) newest() (newest *snapshotMeta, older []string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	newest, older, err = newestSnapshot(s.dir)
	if damage := err; s.known != nil && (errors.Is(err, checksum.ErrDamaged) || unreadable(err)) && s.known.write(filepath.Join(s.dir, s.known.ID)) == nil {
		if newest, older, err = newestSnapshot(s.dir); err == nil {
			s.log.Error("a file of this replica was damaged, and has been replaced; check the disk", "error", damage)
		}
	}
	if newest != nil {
		s.known = new(*newest)
	}
	return newest, older, err
}

// unreadable reports whether an error means that a file is lost, or that the disk cannot read it.
func unreadable(err error) bool {
	return errors.Is(err, os.ErrNotExist) || fsutil.Unreadable(err)
}

// newestIsDamaged reports whether Open has found the newest snapshot damaged.
func (s *snapshotFiles) newestIsDamaged() bool {
	id := s.damaged.Load()
	if id == nil {
		return false
	}
	newest, _, err := s.newest()
	return err == nil && newest != nil && newest.ID == *id
}

// The names of the directory, of a snapshot that is being written, and of what is in it.
const (
	snapshotDir     = "snapshots"
	unfinished      = ".tmp"
	snapshotContent = "state.bin"
	snapshotAbout   = "meta.json"
)

// openSnapshots opens the snapshots of a replica in dir and deletes those that a crash has
// left half written or half deleted.
func openSnapshots(dir string, log hclog.Logger) (*snapshotFiles, error) {
	f := &snapshotFiles{dir: filepath.Join(dir, snapshotDir), log: log, damageFound: wakeChannel()}
	if err := os.MkdirAll(f.dir, 0o700); err != nil {
		return nil, err
	}
	names, err := descriptors.ReadDir(f.dir)
	for _, n := range names {
		if strings.HasSuffix(n.Name(), unfinished) {
			log.Info("deleting an incomplete snapshot", "name", n.Name())
			err = errors.Join(err, descriptors.RemoveAll(filepath.Join(f.dir, n.Name())))
		}
	}
	newest, older, nerr := f.newest()
	f.starting.Store(newest != nil)
	if newest != nil && newest.state != checksum.Right {
		if newest.state == checksum.Repaired {
			log.Warn("repaired a flipped bit in a snapshot's metadata", "name", newest.ID)
		}
		err = errors.Join(err, newest.write(filepath.Join(f.dir, newest.ID)))
	}
	for _, id := range older {
		if _, serr := os.Stat(filepath.Join(f.dir, id, snapshotAbout)); errors.Is(serr, os.ErrNotExist) {
			log.Info("deleting the remains of an old snapshot", "name", id)
			err = errors.Join(err, descriptors.RemoveAll(filepath.Join(f.dir, id)))
		}
	}
	return f, errors.Join(err, nerr)
}

// newestSnapshot describes the newest of the snapshots in dir, nil if there is none, and names
// the older ones, which a crash may have left half deleted. The newest never is: without one that can't
// be read the replica would forget what it has promised.
func newestSnapshot(dir string) (newest *snapshotMeta, older []string, err error) {
	names, err := descriptors.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil, nil
	}
	var all []raft.SnapshotMeta
	for _, n := range names {
		if m, ok := parseSnapshotID(n.Name()); ok {
			all = append(all, m)
		}
	}
	if err != nil || len(all) == 0 {
		return nil, nil, err
	}
	slices.SortFunc(all, func(a, b raft.SnapshotMeta) int {
		return cmp.Or(cmp.Compare(b.Term, a.Term), cmp.Compare(b.Index, a.Index), cmp.Compare(b.ID, a.ID))
	})
	for _, m := range all[1:] {
		older = append(older, m.ID)
	}
	newest, err = readMeta(dir, all[0].ID)
	return newest, older, err
}

// parseSnapshotID returns what the name of a complete snapshot says.
func parseSnapshotID(id string) (m raft.SnapshotMeta, ok bool) {
	m.ID = id
	_, err := fmt.Sscanf(id, "%d-%d-", &m.Term, &m.Index)
	return m, err == nil && !strings.HasSuffix(id, unfinished)
}

// List implements raft.SnapshotStore.
func (s *snapshotFiles) List() ([]*raft.SnapshotMeta, error) {
	newest, _, err := s.newest()
	if err != nil || newest == nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{&newest.SnapshotMeta}, nil
}

// ecma is the checksum of a snapshot's content. It is inverted at both ends.
var ecma = crc64.New(0xc96c5795d7870f42)

// snapshotMeta is the description of a snapshot.
type snapshotMeta struct {
	raft.SnapshotMeta
	CRC []byte

	state checksum.State // of the file that it was read from
}

// write writes the description of the snapshot in dir.
func (m *snapshotMeta) write(dir string) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, snapshotAbout)
	o := fsutil.Options{Temp: path + unfinished, Wait: true}
	return fsutil.WriteFile(path, checksum.AddJSON(text), o)
}

func readMeta(dir, id string) (*snapshotMeta, error) {
	meta := &snapshotMeta{}
	text, err := descriptors.ReadFile(filepath.Join(dir, id, snapshotAbout))
	if err == nil {
		meta.state, err = checksum.DecodeJSON(text, meta)
	}
	if named, ok := parseSnapshotID(id); err == nil && (!ok || meta.ID != id || meta.Term != named.Term || meta.Index != named.Index || meta.Version != raft.SnapshotVersionMax) {
		err = fmt.Errorf("%w: it belongs to another snapshot", checksum.ErrDamaged)
	}
	if err != nil {
		return nil, fmt.Errorf("metadata of snapshot %s: %w", id, err)
	}
	return meta, nil
}

// Open implements raft.SnapshotStore.
func (s *snapshotFiles) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if damaged := s.damaged.Load(); damaged != nil && *damaged == id {
		return nil, nil, ErrSnapshotChecksum
	}
	meta, err := readMeta(s.dir, id)
	if err != nil {
		return nil, nil, err
	}
	r, err := s.content(meta)
	if err != nil {
		return nil, nil, err
	}
	if !s.starting.Swap(false) {
		if _, err := io.Copy(io.Discard, r); err != nil {
			return nil, nil, errors.Join(err, r.Close())
		}
		if err := r.rewind(); err != nil {
			return nil, nil, errors.Join(err, r.Close())
		}
	}
	return &meta.SnapshotMeta, r, nil
}

// content opens a snapshot for a running replica. Any damage that its reader finds starts a repair.
func (s *snapshotFiles) content(meta *snapshotMeta) (*snapshotReader, error) {
	f, err := descriptors.Open(filepath.Join(s.dir, meta.ID, snapshotContent))
	if err != nil {
		return nil, s.noteDamage(meta.ID, err)
	}
	r := readSnapshot(f, meta.CRC)
	r.failed = func(err error) error { return s.noteDamage(meta.ID, err) }
	return r, nil
}

// verify reads a whole snapshot, so that any damage in it is noted.
func (s *snapshotFiles) verify(id string) {
	s.starting.Store(false)
	if _, content, err := s.Open(id); err == nil {
		_ = content.Close() // It was only read.
	}
}

// noteDamage starts a repair if an error means that a snapshot's content is damaged. It returns err.
func (s *snapshotFiles) noteDamage(id string, err error) error {
	if errors.Is(err, ErrSnapshotChecksum) || unreadable(err) {
		s.damaged.Store(&id)
		wakeUp(s.damageFound)
	}
	return err
}

// ErrSnapshotChecksum is returned at the end of a snapshot's file that isn't what
// was written.
var ErrSnapshotChecksum = errors.New("the snapshot file does not match its recorded checksum")

// snapshotReader reads a snapshot's file and compares its checksum at the end.
type snapshotReader struct {
	f    *os.File
	buf  []byte
	rest []byte // of buf, not yet taken
	crc  uint64
	want []byte

	failed func(error) error // It may be nil.
}

func readSnapshot(f *os.File, want []byte) *snapshotReader {
	return &snapshotReader{f: f, buf: make([]byte, 256<<10), crc: ^uint64(0), want: want}
}

func (r *snapshotReader) rewind() error {
	r.rest, r.crc = nil, ^uint64(0)
	_, err := r.f.Seek(0, io.SeekStart)
	return err
}

// Read implements io.Reader.
func (r *snapshotReader) Read(p []byte) (int, error) {
	if len(r.rest) == 0 {
		n, err := r.f.Read(r.buf)
		r.rest = r.buf[:n]
		r.crc = ecma.Update(r.crc, r.rest)
		if n == 0 {
			if err == io.EOF && !r.right() {
				err = ErrSnapshotChecksum
			}
			if r.failed != nil {
				err = r.failed(err)
			}
			return 0, err
		}
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

func (r *snapshotReader) right() bool {
	return len(r.want) == 8 && binary.BigEndian.Uint64(r.want) == ^r.crc
}

// Close implements io.Closer.
func (r *snapshotReader) Close() error { return r.f.Close() }

// Create implements raft.SnapshotStore.
func (s *snapshotFiles) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, entry uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	if v != raft.SnapshotVersionMax {
		return nil, fmt.Errorf("snapshots of version %d can't be written", v)
	}
	// A crash may have left a whole one beside the newest, which has been read since.
	if err := s.deleteOlder(); err != nil {
		return nil, err
	}
	id := fmt.Sprintf("%d-%d-%d", term, index, time.Now().UnixMilli())
	k := &snapshotSink{store: s, at: filepath.Join(s.dir, id+unfinished), crc: ^uint64(0),
		meta: snapshotMeta{SnapshotMeta: raft.SnapshotMeta{Version: v, ID: id, Index: index, Term: term, Configuration: c, ConfigurationIndex: entry}}}
	s.log.Info("creating new snapshot", "path", k.at)
	if err := os.Mkdir(k.at, 0o700); err != nil {
		return nil, err
	}
	f, err := descriptors.OpenFile(filepath.Join(k.at, snapshotContent), os.O_CREATE|os.O_RDWR|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, errors.Join(err, descriptors.RemoveAll(k.at))
	}
	k.content, k.synced = f, gradual.NewWriter(f)
	return k, nil
}

// deleteOlder deletes all snapshots but the newest.
func (s *snapshotFiles) deleteOlder() error {
	_, older, err := s.newest()
	for _, id := range older {
		if err == nil {
			dir := filepath.Join(s.dir, id)
			err = gradual.Discard(filepath.Join(dir, snapshotContent), func() error { return descriptors.RemoveAll(dir) })
		}
	}
	return err
}

// Clear deletes all snapshots. What a crash leaves half deleted counts as one that was never finished.
func (s *snapshotFiles) Clear() error {
	names, err := descriptors.ReadDir(s.dir)
	for _, n := range names {
		at := filepath.Join(s.dir, n.Name())
		if err == nil && !strings.HasSuffix(at, unfinished) {
			err = os.Rename(at, at+unfinished)
			at += unfinished
		}
		if err == nil {
			err = descriptors.RemoveAll(at)
		}
	}
	s.starting.Store(false)
	return err
}

// snapshotSink is a snapshot that is being written.
type snapshotSink struct {
	store   *snapshotFiles
	at      string // where it is until it is in place
	meta    snapshotMeta
	content *os.File
	synced  *gradual.Writer
	crc     uint64
	ended   bool // the library closes a sink twice
}

// ID implements raft.SnapshotSink.
func (k *snapshotSink) ID() string { return k.meta.ID }

// Write implements io.Writer.
func (k *snapshotSink) Write(b []byte) (int, error) {
	n, err := k.synced.Write(b)
	k.crc = ecma.Update(k.crc, b[:n])
	k.meta.Size += int64(n)
	return n, err
}

// Cancel gives the snapshot up and the room that it took.
func (k *snapshotSink) Cancel() error {
	if k.ended {
		return nil
	}
	k.ended = true
	return errors.Join(k.content.Close(), descriptors.RemoveAll(k.at))
}

// Close puts the snapshot in place.
func (k *snapshotSink) Close() error {
	if k.ended {
		return nil
	}
	if err := k.complete(); err != nil {
		return errors.Join(err, k.Cancel())
	}
	k.ended = true
	if err := k.content.Close(); err != nil {
		return errors.Join(err, descriptors.RemoveAll(k.at))
	}
	fault.Point("snapshot: before it is in place")
	if err := os.Rename(k.at, filepath.Join(k.store.dir, k.meta.ID)); err != nil {
		return errors.Join(err, descriptors.RemoveAll(k.at))
	}
	if err := fsutil.SyncDir(k.store.dir); err != nil {
		return err
	}
	fault.Point("snapshot: after it is in place")
	if err := k.store.deleteOlder(); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(k.store.dir, k.meta.ID)); errors.Is(err, os.ErrNotExist) {
		return errSnapshotSuperseded
	}
	return nil
}

// errSnapshotSuperseded keeps the library from recording a deleted snapshot as its newest one.
var errSnapshotSuperseded = errors.New("a newer snapshot was installed while this one was written")

// complete writes the description and brings all to the disk.
func (k *snapshotSink) complete() error {
	if err := k.content.Sync(); err != nil {
		return err
	}
	k.meta.CRC = binary.BigEndian.AppendUint64(nil, ^k.crc)
	return k.meta.write(k.at)
}
