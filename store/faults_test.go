package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
)

// This file fails the n-th access to a replica's files, for every n. An operation must report the
// error, close what it has opened, and reach its usual result when it is repeated.

var errInjected = errors.New("injected fault")

// faults fails one call of a test's dependencies. The zero value fails none.
type faults struct {
	left atomic.Int64 // Calls until the fault. It is not positive afterward.
	open atomic.Int64 // Snapshots that are being read or written.
}

// next counts a call, and returns errInjected if it must fail.
func (f *faults) next() error {
	if f.left.Add(-1) == 0 {
		return errInjected
	}
	return nil
}

func (f *faults) call(do func() error) error {
	if err := f.next(); err != nil {
		return err
	}
	return do()
}

func callFor[T any](f *faults, do func() (T, error)) (result T, err error) {
	err = f.call(func() (err error) { result, err = do(); return err })
	return result, err
}

// each calls run with a fault at call n = 1, 2, ..., until run no longer reaches the fault.
func (f *faults) each(run func(n int)) {
	for n := 1; n == 1 || f.left.Load() <= 0; n++ {
		f.left.Store(int64(n))
		run(n)
	}
	f.left.Store(0)
}

// faultyStore is a log and a stable store in memory.
type faultyStore struct {
	*raft.InmemStore
	*faults
}

func (s faultyStore) FirstIndex() (uint64, error) { return callFor(s.faults, s.InmemStore.FirstIndex) }
func (s faultyStore) LastIndex() (uint64, error)  { return callFor(s.faults, s.InmemStore.LastIndex) }

func (s faultyStore) GetLog(index uint64, l *raft.Log) error {
	return s.call(func() error { return s.InmemStore.GetLog(index, l) })
}

func (s faultyStore) StoreLogs(logs []*raft.Log) error {
	return s.call(func() error { return s.InmemStore.StoreLogs(logs) })
}

func (s faultyStore) DeleteRange(first, last uint64) error {
	return s.call(func() error { return s.InmemStore.DeleteRange(first, last) })
}

func (s faultyStore) Get(key []byte) ([]byte, error) {
	return callFor(s.faults, func() ([]byte, error) { return s.InmemStore.Get(key) })
}

func (s faultyStore) Set(key, value []byte) error {
	return s.call(func() error { return s.InmemStore.Set(key, value) })
}

type faultySnapshots struct {
	*snapshotFiles
	*faults
}

func (s faultySnapshots) Clear() error { return s.call(s.snapshotFiles.Clear) }

func (s faultySnapshots) List() ([]*raft.SnapshotMeta, error) {
	return callFor(s.faults, s.snapshotFiles.List)
}

func (s faultySnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if err := s.next(); err != nil {
		return nil, nil, err
	}
	meta, r, err := s.snapshotFiles.Open(id)
	s.open.Add(1)
	return meta, faultyReader{r, s.faults}, err
}

func (s faultySnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, entry uint64, t raft.Transport) (raft.SnapshotSink, error) {
	return callFor(s.faults, func() (raft.SnapshotSink, error) {
		sink, err := s.snapshotFiles.Create(v, index, term, c, entry, t)
		return faultySink{sink, s.faults}, err
	})
}

type faultyReader struct {
	io.ReadCloser
	*faults
}

func (r faultyReader) Read(b []byte) (int, error) {
	return callFor(r.faults, func() (int, error) { return r.ReadCloser.Read(b) })
}

func (r faultyReader) Close() error {
	r.open.Add(-1)
	return r.ReadCloser.Close()
}

type faultySink struct {
	raft.SnapshotSink
	*faults
}

func (s faultySink) Write(b []byte) (int, error) {
	return callFor(s.faults, func() (int, error) { return s.SnapshotSink.Write(b) })
}

func (s faultySink) Close() error {
	if err := s.next(); err != nil {
		return errors.Join(err, s.Cancel())
	}
	return s.SnapshotSink.Close()
}

// faultyFiles returns the empty files of a replica.
func faultyFiles(t *testing.T, f *faults) *Files {
	snapshots, err := openSnapshots(t.TempDir(), hclog.NewNullLogger())
	must(t, err)
	store := faultyStore{raft.NewInmemStore(), f}
	return &Files{Log: store, Stable: store, Snapshots: faultySnapshots{snapshots, f}, Close: func() error { return nil }}
}

// uncache makes a replica read its entries from its files.
func uncache(c *logCache) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clear()
}

// describe summarizes the content of faultyFiles, including unfinished snapshots.
func describe(files *Files) string {
	first, _ := files.Log.FirstIndex()
	last, _ := files.Log.LastIndex()
	term, _, _ := readTerm(files.Stable)
	vote, _, _ := readVote(files.Stable)
	text := fmt.Sprintf("log %d-%d, term %d, vote %d %s", first, last, term, vote.term, vote.cand)
	for _, key := range []string{keyDiscard, keyRecovering, keyLoss} {
		if value, _ := files.Stable.Get([]byte(key)); len(value) > 0 {
			text += ", " + key
		}
	}
	names, _ := os.ReadDir(files.Snapshots.(faultySnapshots).dir)
	for _, name := range names {
		meta, complete := parseSnapshotID(name.Name())
		if text += fmt.Sprint(", snapshot ", meta.Index); !complete {
			text += unfinished
		}
	}
	return text
}

// failEach runs an operation with each fault, on new files that prepare fills. want describes them
// after it has succeeded.
func failEach(t *testing.T, name, want string, prepare func(*testing.T, *Files, *faults) (operation func() error)) {
	for n, reached := int64(1), true; reached; n++ {
		synctest.Test(t, func(t *testing.T) {
			f := &faults{}
			files := faultyFiles(t, f)
			operation := prepare(t, files, f)
			synctest.Wait()
			f.left.Store(n)
			err := operation()
			if reached = f.left.Swap(0) <= 0; reached {
				if err == nil {
					t.Errorf("%s, fault %d: it reports success", name, n)
				}
				if got := describe(files); strings.Contains(got, unfinished) {
					t.Errorf("%s, fault %d: it leaves %s", name, n, got)
				}
				time.Sleep(time.Millisecond) // The names of snapshots contain the time.
				err = operation()
			}
			if got := describe(files); err != nil || got != want || f.open.Load() != 0 {
				t.Errorf("%s, fault %d: got %v, %d open files and %q, want %q", name, n, err, f.open.Load(), got, want)
			}
		})
	}
}

func TestFilesFail(t *testing.T) {
	check := func(f *Files) error { return f.check(hclog.NewNullLogger()) }
	for _, c := range []struct {
		name                  string
		first, last, snapshot uint64 // Entries have term 2, and the snapshot has term 1.
		term                  uint64
		key                   string // It is set in the stable store.
		run                   func(*Files) error
		want                  string
	}{
		{"log and snapshot agree", 4, 6, 3, 2, "", check, "log 4-6, term 2, vote 0 , snapshot 3"},
		{"they disagree", 1, 6, 3, 2, "", check, "log 0-0, term 2, vote 0 , snapshot 3"},
		{"the log is older", 1, 2, 3, 2, "", check, "log 0-0, term 2, vote 0 , snapshot 3"},
		{"the log has a gap", 5, 6, 3, 2, keyRecovering, check, "log 0-0, term 2, vote 0 , " + keyRecovering + ", snapshot 3"},
		{"the term is behind", 1, 2, 0, 1, "", check, "log 1-2, term 2, vote 0 "},
		{"UndoBootstrap", 0, 0, 0, 1, "", (*Files).UndoBootstrap, "log 0-0, term 0, vote 0 "},
		{"Used", 0, 0, 0, 0, "", func(f *Files) error { return errOf(f.Used()) }, "log 0-0, term 0, vote 0 "},
		{"Discard", 1, 6, 3, 2, keyDiscard, func(f *Files) error { return errOf(f.Discard()) }, "log 0-0, term 2, vote 0 , " + keyRecovering},
		{"Refound", 4, 6, 3, 2, keyRecovering, func(f *Files) error { return f.Refound("a", "a", 9) }, "log 4-7, term 9, vote 0 , " + keyLoss + ", snapshot 3"},
		{"Seed", 1, 2, 0, 2, "", func(f *Files) error {
			fill := func(*fsm.Machine, fsm.Options) error { return f.Log.(faultyStore).next() }
			return errOf(f.Seed(fill, nil, fsm.Options{Databases: 1}, &Loading{}, nil))
		}, "log 1-2, term 2, vote 0 , snapshot 3"},
		{"start", 4, 6, 3, 2, "", func(f *Files) error {
			r := &Replica{files: f, opt: ReplicaOptions{Files: f, Clock: func() time.Duration { return 0 }}}
			return cmp.Or((&Startup{}).noteFiles(f), r.readRecovering(), r.loadPromise(), errOf(r.NewestSnapshot()))
		}, "log 4-6, term 2, vote 0 , snapshot 3"},
		{"Archive", 1, 6, 0, 2, "", func(f *Files) error {
			return errOf((&Archive{First: 1, Last: 6, Snapshot: &raft.SnapshotMeta{Index: 3, Term: 2}, log: f.Log}).Committed("a"))
		}, "log 1-6, term 2, vote 0 "},
		{"vote", 0, 0, 0, 2, "", func(f *Files) error {
			s := &voteStore{StableStore: f.Stable}
			return errors.Join(errOf(s.GetUint64([]byte(keyTerm))), s.SetUint64([]byte(keyTerm), 3),
				s.SetUint64([]byte(keyVoteTerm), 3), s.Set([]byte(keyVoteCand), []byte("b")), s.writeVote())
		}, "log 0-0, term 3, vote 3 b"},
	} {
		failEach(t, c.name, c.want, func(t *testing.T, files *Files, _ *faults) func() error {
			for i := max(c.first, 1); i <= c.last; i++ {
				must(t, files.Log.StoreLog(&raft.Log{Index: i, Term: 2, Type: raft.LogNoop}))
			}
			if c.snapshot > 0 {
				aSnapshot(t, files.Snapshots, c.snapshot, 1)
			}
			must(t, errors.Join(writeTerm(files.Stable, c.term), files.Stable.Set([]byte(c.key), []byte("reason"))))
			return func() error { return c.run(files) }
		})
	}
}

// lentSource serves the snapshot of a replica with faultyFiles. Only its parts can fail.
type lentSource struct {
	Lent
	from *Replica
}

func (s *lentSource) String() string { return "source" }

func (s *lentSource) Newest(context.Context) (*raft.SnapshotMeta, error) {
	all, err := s.from.files.Snapshots.(faultySnapshots).snapshotFiles.List()
	return all[0], err
}

func (s *lentSource) Part(ctx context.Context, id string, offset int64) ([]byte, error) {
	return s.Lent.Part(ctx, s.from, "witness", id, offset)
}

// largeEntries is a log whose entries seem to be so large that compaction keeps only a few.
type largeEntries struct{ raft.LogStore }

func (largeEntries) Bytes(first, last uint64) int64 { return int64(last+1-first) * trailingBytes / 4 }

// openFetching returns a witness with ten entries of term 2, which fetches only on request. Its
// source has a snapshot that ends with the given entry.
func openFetching(t *testing.T, files *Files, f *faults, index, term uint64) (*Witness, *lentSource) {
	_, link := raft.NewInmemTransport("here")
	r := openReplica(t, "a", lonely{link}, func(o *ReplicaOptions) { must(t, o.Files.Close()); o.Files = files })
	must(t, r.Bootstrap([]raft.Server{{ID: "a", Address: "here"}}))
	waitUntil(t, "it serves", func() bool { return r.Serving() != 0 })
	for r.lastIndex() < 10 {
		must(t, errOf(r.Apply(fsm.AppendHeader(nil, fsm.Header{}))))
	}
	synctest.Wait()
	source := &lentSource{from: &Replica{files: faultyFiles(t, f)}}
	t.Cleanup(source.Close)
	emptySnapshotAt(t, source.from.files, index, term)
	w := &Witness{Replica: r, opt: WitnessOptions{Sources: func() []SnapshotSource { return []SnapshotSource{source} }}}
	w.fetching, w.stopFetching = context.WithCancel(t.Context())
	return w, source
}

func emptySnapshotAt(t *testing.T, files *Files, index, term uint64) {
	sink, err := files.Snapshots.Create(raft.SnapshotVersionMax, index, term, raft.Configuration{}, 1, nil)
	must(t, err)
	must(t, withSnapshot(fsm.New(fsm.Options{Databases: 1}), func(_ int64, r io.Reader) error { return errOf(io.Copy(sink, r)) }))
	must(t, sink.Close())
	time.Sleep(time.Millisecond) // The names of snapshots contain the time.
}

// TestWitnessFilesFail has faults in the files of a witness and of the node that it fetches from.
func TestWitnessFilesFail(t *testing.T) {
	failEach(t, "fetch", "log 6-10, term 2, vote 2 a@here, snapshot 8", func(t *testing.T, files *Files, f *faults) func() error {
		files.Log = largeEntries{files.Log}
		w, source := openFetching(t, files, f, 8, 2)
		return func() error {
			defer func() { source.Close(); source.closed = false }()
			if err := w.refresh(true); err != nil {
				return err
			}
			return w.readNewest()
		}
	})
	failEach(t, "compact and load", "log 1-10, term 2, vote 2 a@here, snapshot 8", func(t *testing.T, files *Files, f *faults) func() error {
		w, _ := openFetching(t, files, f, 8, 2)
		emptySnapshotAt(t, files, 8, 2)
		uncache(w.logs.logCache)
		w.fetched = make(chan struct{})
		close(w.fetched)
		return func() error {
			o := GroupOptions{Machine: fsm.Options{Databases: 1}, Replica: ReplicaOptions{Files: files}}
			err := cmp.Or(w.compact(), w.Preload(&o))
			if err == nil && (o.preloaded.machine.Index() != 10 || w.logBytes.Load() < 2*entrySize(&raft.Log{})) {
				t.Errorf("it has loaded entry %d, and counts %d bytes of log", o.preloaded.machine.Index(), w.logBytes.Load())
			}
			return err
		}
	})
}

// TestWitnessChoosesSnapshot checks when a witness with a snapshot at entry 4 replaces it, and that
// it keeps a snapshot unless the other one fits its log.
func TestWitnessChoosesSnapshot(t *testing.T) {
	const due, overdue, fetched, later, refused = 1 << 20, busyLogs << 20, "fetched", "later", "refused"
	for _, c := range []struct {
		index, term   uint64 // of the source's snapshot
		logBytes      int64
		damaged, full bool
		want          string
	}{
		{7, 2, due, false, false, fetched},
		{10, 2, due, false, false, fetched},
		{7, 2, due - 1, false, false, later},
		{11, 2, overdue, false, false, later},    // The witness lags.
		{6, 2, overdue - 1, false, false, later}, // It covers less than half of the log.
		{6, 2, overdue, false, false, fetched},
		{4, 2, overdue, false, false, later},
		{4, 2, 0, true, false, fetched},
		{3, 2, 0, true, false, refused},
		{7, 3, due, false, false, refused},
		{7, 2, due, false, true, refused},
	} {
		synctest.Test(t, func(t *testing.T) {
			files := faultyFiles(t, &faults{})
			w, _ := openFetching(t, files, &faults{}, c.index, c.term)
			emptySnapshotAt(t, files, 4, 2)
			before, _ := w.newest()
			w.opt.SnapshotBytes, w.opt.Replica.Disk = due, &Disk{started: time.Now()}
			if w.logBytes.Store(c.logBytes); !c.full {
				w.opt.Replica.Disk.free.Store(lastRoom + before.Size)
			}
			err, got := w.refresh(c.damaged), refused
			if err == nil {
				got = fetched
			} else if errors.Is(err, errNotDue) {
				got = later
			}
			if after, _ := w.newest(); got != c.want || (after.ID != before.ID) != (got == fetched) {
				t.Errorf("%+v: got %v, and the snapshot %s", c, err, after.ID)
			}
		})
	}
}

// TestSnapshotFilesFail has faults while a shard reads its log and takes a snapshot.
func TestSnapshotFilesFail(t *testing.T) {
	failEach(t, "Save", "log 1-3, term 2, vote 2 a@here, snapshot 3", func(t *testing.T, files *Files, _ *faults) func() error {
		_, link := raft.NewInmemTransport("here")
		g, err := OpenGroup(GroupOptions{Machine: fsm.Options{Databases: 1},
			Replica: ReplicaOptions{NodeID: "a", Files: files, Transport: lonely{link}, Logger: hclog.NewNullLogger()}})
		must(t, err)
		t.Cleanup(func() { g.Close() })
		must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: "here"}}))
		waitUntil(t, "it serves", func() bool { return g.Serving() != 0 })
		must(t, errOf(doLines(g, "SET k v")))
		return func() error {
			uncache(g.logs.logCache)
			_, last, err := HistoryOf(g).Entries()
			if err == nil {
				_, _, err = HistoryOf(g).Entry(last)
			}
			if err != nil {
				return err
			}
			err = g.Snapshots.Save()
			if p := g.Snapshots.Persistence(); p.Saving || p.LastErr != err || (p.Changes == 0) != (err == nil) || (p.LogBytes == 0) != (err == nil) {
				t.Errorf("INFO shows %+v after %v", p, err)
			}
			return err
		}
	})
}
