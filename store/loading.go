package store

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"strconv"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/planted"
)

// Startup says how far a start is: from files, then from the log.
type Startup struct {
	g             *Group
	logChanges    int64       // changes that it held; likewise
	pastLog       bool        // one behind it has come; guarded by mu
	replayTo      uint64      // last entry of the log at the start
	replayed      atomic.Bool // and it was applied
	restoresFirst atomic.Bool // a snapshot will be restored before the replica runs
	whole         atomic.Bool // see Whole
}

// Loading shows how far a group has got with what it loads: an RDB file or a
// snapshot, then its log. Safe for concurrent use.
type Loading struct {
	fsm.LoadProgress
	// Stop, if set, ends the loading of a file when it closes.
	Stop <-chan struct{}

	source      atomic.Int32
	total, done atomic.Int64 // bytes of what is loaded
	log         atomic.Int64 // those of them that come out of the log
}

// Source is what a group loads.
type Source int32

// What there is to load, in the order in which it comes.
const (
	FromNothing Source = iota
	FromRDB
	FromSnapshot
	FromLog
)

// String returns the word for the server's log.
func (s Source) String() string {
	return [...]string{"files", "RDB file", "snapshot", "log"}[s]
}

// Progress returns what is being loaded and how many of its bytes have been.
func (l *Loading) Progress() (from Source, done, total int64) {
	return Source(l.source.Load()), l.done.Load(), l.total.Load()
}

// RDB returns a reader of an RDB file that is loaded now, which counts and can be stopped.
func (l *Loading) RDB(r io.Reader, size int64) io.Reader { return l.file(FromRDB, r, size) }

// errStopped ends the loading of a file because the node leaves.
var errStopped = errors.New("the node is stopping")

// file returns a reader of a file that is loaded now, which counts and can be stopped.
func (l *Loading) file(from Source, r io.Reader, size int64) io.Reader {
	l.Keys.Store(0)
	l.source.Store(int32(from))
	l.done.Store(0)
	l.total.Store(size + l.log.Load())
	return &loadedFile{r, l}
}

type loadedFile struct {
	r io.Reader
	l *Loading
}

// Read implements io.Reader.
func (f *loadedFile) Read(p []byte) (int, error) {
	select {
	case <-f.l.Stop:
		return 0, errStopped
	default:
	}
	n, err := f.r.Read(p)
	f.l.done.Add(int64(n))
	return n, err
}

// Loading returns how far the group is with what it loads.
func (ld *Startup) Loading() *Loading { return ld.g.opt.Loading }

// Absent reports whether the group has no state at the moment because it gets
// another one.
func (ld *Startup) Absent() (absent bool) {
	ld.g.View(func(*fsm.Machine) { absent = errors.Is(ld.g.unusable, ErrLoading) })
	return absent
}

// Whole says that a replica which doesn't vote has had all that its leader had: in plain mode some never vote.
func (ld *Startup) Whole() { ld.whole.Store(true) }

// Complete reports whether the replica has all that it has ever had: what was in its log at
// the start is applied, and its state isn't being replaced. One that doesn't vote is on its way until Whole was called.
func (ld *Startup) Complete() bool {
	if _, through := ld.Replaying(); !through || ld.Absent() {
		return false
	}
	for _, s := range ld.g.Members() {
		if s.ID == ld.g.id {
			return s.Suffrage == raft.Voter || ld.whole.Load()
		}
	}
	return false
}

// Changes returns how many changes the replica has counted but for those that were in its
// log at the start, and whose count it is: another replica of the group has another.
func (ld *Startup) Changes() (of *fsm.Stats, n int64) {
	ld.g.View(func(*fsm.Machine) { of, n = ld.changesLocked() })
	return of, n
}

func (ld *Startup) changesLocked() (of *fsm.Stats, n int64) {
	if !ld.pastLog {
		return ld.g.stats, 0
	}
	return ld.g.stats, ld.g.stats.Changes.Load() - ld.logChanges
}

// sizedLog is a log that knows how large its entries are.
type sizedLog interface {
	Bytes(first, last uint64) int64
}

// noteFiles notes, before the replica starts, what it will load.
func (ld *Startup) noteFiles() error {
	f := ld.g.opt.Replica.Files
	snaps, err := f.Snapshots.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	first := uint64(1)
	if len(snaps) > 0 {
		ld.restoresFirst.Store(true)
		first = snaps[0].Index + 1
	}
	if ld.replayTo, err = f.Log.LastIndex(); err != nil {
		return fmt.Errorf("read log: %w", err)
	}
	if s, ok := f.Log.(sizedLog); ok && ld.replayTo >= first {
		ld.g.opt.Loading.log.Store(s.Bytes(first, ld.replayTo))
	}
	return nil
}

// Replaying reports whether committed entries of what was in the log at the start
// are being applied, and whether there are none left. Neither is the case
// while nobody has said yet how far the log is committed.
func (ld *Startup) Replaying() (underWay, through bool) {
	if ld.replayed.Load() {
		return false, true
	}
	if ld.g.Serving() != 0 { // the library counts what is applied a moment later
		ld.replayed.Store(true)
		return false, true
	}
	f := ld.g.Raft()
	// What was not committed may have been replaced by less.
	end := min(ld.replayTo, f.LastIndex)
	if f.AppliedIndex < end {
		underWay = f.CommitIndex > f.AppliedIndex
	} else if underWay = ld.pendingEntries(); !underWay {
		ld.replayed.Store(true)
		return false, true
	}
	if l := ld.g.opt.Loading; underWay {
		ld.g.View(func(m *fsm.Machine) { l.Keys.Store(int64(m.Keyspace().Len())) })
		if Source(l.source.Swap(int32(FromLog))) == FromNothing {
			l.total.Store(l.log.Load())
		}
		log := l.log.Load()
		l.done.Store(l.total.Load() - log + min(ld.g.logBytes.Load(), log))
	}
	return underWay, false
}

// pendingEntries reports whether the state machine has something to do that the
// library counts as applied.
func (ld *Startup) pendingEntries() bool {
	n, err := strconv.Atoi(ld.g.raft.Stats()["fsm_pending"])
	return err == nil && n > 0
}

// Restore implements raft.FSM. At the start there is nothing yet. A replica that
// runs drops what it has first, so that there are never two states in memory: the
// library has the snapshot on the disk, complete and compared with its checksum
// (snapshotFiles). If it can't be restored all the same, the process ends, and
// begins with that file when it is started again.
func (f groupFSM) Restore(rc io.ReadCloser) error {
	g := f.g
	if g.begun != nil {
		// The snapshot was written from the state that is there (Files.Seed).
		g.begun = nil
		g.Startup.restoresFirst.Store(false)
		return rc.Close()
	}
	first := g.Startup.restoresFirst.Swap(false)
	if !first && !planted.On(planted.RestoreOverState) {
		g.opt.Loading.log.Store(0)
		g.mu.Lock()
		g.machine.Waiting.BreakWatches()
		g.Startup.emptyLocked()
		g.mu.Unlock()
	}
	m, err := fsm.Restore(g.opt.Loading.file(FromSnapshot, rc, g.Startup.newestSize()), g.opt.Machine)
	if err = errors.Join(err, rc.Close()); err != nil {
		err = fmt.Errorf("restore snapshot of group %d: %w", g.opt.Replica.Group, err)
		if first {
			g.restoreErr = err
		} else if !errors.Is(err, errStopped) {
			g.fatal(err)
		}
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.Startup.fill(m)
	g.sizeEstimate.noteSnapshot(g.Startup.newestSize(), m.Used())
	g.lost()
	return nil
}

// fill makes a machine that was just restored the group's. The caller holds g.mu.
func (ld *Startup) fill(m *fsm.Machine) {
	m.TakeOver(ld.g.machine)
	sealed, _ := m.Transfer.Sealed()
	ld.g.gate.seal(sealed)
	ld.g.machine, ld.g.unusable = m, nil
	ld.g.noteFollowing(m)
	noteRegion(ld.g, m)
	ld.g.expiry.note(m)
	ld.g.Eviction.account(m)
	ld.g.Participant.applied(m)
}

// emptyLocked drops the state, which nobody may look for until there is another one.
func (ld *Startup) emptyLocked() {
	none := fsm.New(ld.g.opt.Machine)
	none.TakeOver(ld.g.machine)
	ld.g.machine.Drop()
	ld.g.machine, ld.g.unusable = none, ErrLoading
	if planted.On(planted.EmptyStateShown) {
		ld.g.unusable = nil
	}
	// Else the collector would let the new state grow beside the old one, which
	// it doesn't know yet to be garbage.
	runtime.GC()
}

// newestSize returns the size of the newest snapshot.
func (ld *Startup) newestSize() int64 {
	snaps, err := ld.g.opt.Replica.Files.Snapshots.List()
	if err != nil || len(snaps) == 0 {
		return 0
	}
	return snaps[0].Size
}
