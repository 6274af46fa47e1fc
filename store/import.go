package store

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
)

// RDB files from outside and for outside: admin/rdbfile.go says what they are for.

// Import puts an RDB file's keys and functions in the place of the group's, or
// with merge beside them, and returns when they are on stable storage. After an
// error of the file nothing has changed. Writes wait until it returns;
// watches and what clients have cached are void.
//
// Only a group of one takes a file. The library puts it in force at the leader
// before it asks the others: a leader that was being deposed would differ from
// them for ever. As writes through the log, a file would need a log of its size, and clients would see halves of it.
func (g *Group) Import(file io.Reader, merge bool) (n fsm.Loaded, err error) {
	if g.Serving() == 0 {
		return n, ErrNotLeader
	}
	if c := g.raft.GetConfiguration(); c.Error() != nil || len(c.Configuration().Servers) != 1 {
		return n, ErrNotAlone
	}
	resume, err := g.Participant.suspend()
	if err != nil {
		return n, err
	}
	defer resume()
	// The new state continues the current one, so it would lack the effect of any later entry.
	g.proposing.Lock()
	defer g.proposing.Unlock()
	g.mu.Lock()
	if err := g.unusable; err != nil {
		g.mu.Unlock()
		return n, err
	}
	if fsm.RegionOf(g.machine).State() != nil { // Other regions get only what is in the log.
		g.mu.Unlock()
		return n, ErrNotAlone
	}
	next, err := g.machine.Successor(g.opt.Machine, merge)
	g.mu.Unlock()
	if err != nil {
		return n, err
	}
	o := g.opt.Machine
	o.Level = g.opt.Level()
	if n, err = next.Load(file, g.now(), merge, o); err != nil {
		return n, err
	}
	return n, withSnapshot(next, func(size int64, r io.Reader) error {
		return g.raft.Restore(&raft.SnapshotMeta{Version: raft.SnapshotVersionMax, Size: size}, r, 0)
	})
}

// ErrNotAlone is returned where only a group of one replica can do something.
var ErrNotAlone = errors.New("the group has several replicas")

// errRebuilt is why there is no state to be written just now.
var errRebuilt = errors.New("the group is being rebuilt")

// Export opens a snapshot of what this replica has applied for an RDB file for others, and
// calls begin at its moment with what Changes would return; file.Now is the group's to set. done
// must be called when it was written or isn't wanted any more.
func (g *Group) Export(file fsm.File, begin func(of *fsm.Stats, changes int64)) (part fsm.SnapshotPart, done func(), err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.unusable != nil {
		return part, nil, errRebuilt
	}
	if err := g.copying(); err != nil {
		return part, nil, err // a file with half of another server's data would pass for a whole one
	}
	part, done = g.fileLocked(file)
	part.Group, part.Term = g.ID(), g.Serving()
	begin(g.Startup.changesLocked())
	return part, done, nil
}

// fileLocked opens a snapshot for a file. The caller holds g.mu.
func (g *Group) fileLocked(file fsm.File) (part fsm.SnapshotPart, done func()) {
	file.Now = g.now()
	start := time.Now()
	s := g.machine.BeginFile(file)
	g.latency.since(start, Fork)
	return fsm.SnapshotPart{Snapshot: s, Lock: g.mu.RLocker()}, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		s.Release()
	}
}

// Seed makes what fill puts into a machine the first state of a replica that no client has written to,
// before it is opened, and returns it for GroupOptions.Begun, so that it isn't read a
// second time; limits are thresholds of compact encodings. It returns nil,
// and does nothing, if there is data already (Unwritten). A crash leaves either nothing or all
// of it.
func (f *Files) Seed(fill func(*fsm.Machine, fsm.Options) error, members []raft.Server, o fsm.Options, l *Loading, limits map[string]int) (*fsm.Machine, error) {
	index, term, err := f.seedAt()
	if err != nil || index == 0 {
		return nil, err
	}
	o.Loaded, o.Ahead = &l.LoadProgress, ahead
	m := fsm.New(o)
	for name, n := range limits {
		if limit := m.Transfer.LimitNamed(name); limit != nil {
			*limit = n
		}
	}
	if err := fill(m, o); err != nil {
		return nil, err
	}
	_, t := raft.NewInmemTransport("")
	sink, err := f.Snapshots.Create(raft.SnapshotVersionMax, index, term, raft.Configuration{Servers: members}, index, t)
	if err != nil {
		return nil, err
	}
	s := m.BeginSnapshot().Plain().Still()
	defer s.Release()
	if _, err := s.WriteTo(sink, nobody{}); err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return nil, err
	}
	if s, ok := f.Snapshots.(*snapshotFiles); ok {
		s.starting.Store(true) // and nobody will read what it opens
	}
	return m, nil
}

// withSnapshot hands on a machine's state as a snapshot and its size, which the
// library wants to know before it reads.
func withSnapshot(m *fsm.Machine, use func(size int64, r io.Reader) error) error {
	s := m.BeginUsedSnapshot().Still()
	size, err := s.WriteTo(io.Discard, nobody{})
	s.Release()
	if err != nil {
		return fmt.Errorf("measure the snapshot: %w", err)
	}
	s = m.BeginUsedSnapshot().Still()
	r, w := io.Pipe()
	written := make(chan struct{})
	// Ends with the snapshot, or when the reader is closed below.
	go func() {
		_, err := s.WriteTo(w, nobody{})
		w.CloseWithError(err)
		close(written)
	}()
	err = use(size, r)
	r.CloseWithError(io.ErrClosedPipe)
	<-written
	s.Release()
	return err
}

// nobody is the lock for a caller that has kept everybody out already.
type nobody struct{}

func (nobody) Lock()   {}
func (nobody) Unlock() {}
