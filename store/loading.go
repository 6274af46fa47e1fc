package store

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
)

// Startup tracks how far a replica has come in loading its data: first from a file, then from its
// log, or from an external server that the shard replicates. It is safe for concurrent use.
type Startup struct {
	state    *shardState
	replica  replayStatus
	progress *Loading
	logBytes *atomic.Int64 // bytes applied since the last snapshot

	replayTo      uint64      // last entry that was in the log at startup
	pastLog       bool        // a later entry has been applied; guarded by the shard's lock
	logChanges    int64       // changes made by the entries up to replayTo; guarded likewise
	replayed      atomic.Bool // all entries up to replayTo have been applied
	restoresFirst atomic.Bool // a snapshot will be restored before the replica runs
	whole         atomic.Bool // see Whole
}

// replayStatus is what Startup needs from a Replica.
type replayStatus interface {
	Self() string
	Members() []raft.Server
	Serving() uint64
	Raft() Figures
	pendingEntries() bool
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
func (su *Startup) Loading() *Loading { return su.progress }

// Absent reports whether the group has no state at the moment because it gets
// another one.
func (su *Startup) Absent() (absent bool) {
	su.state.View(func(*fsm.Machine) { absent = errors.Is(su.state.unusable, ErrLoading) })
	return absent
}

// Whole says that a replica which doesn't vote has had all that its leader had: in plain mode some never vote.
func (su *Startup) Whole() { su.whole.Store(true) }

// Complete reports whether the replica has all that it has ever had: what was in its log at
// the start is applied, and its state isn't being replaced. One that doesn't vote is on its way until Whole was called.
func (su *Startup) Complete() bool {
	if _, through := su.Replaying(); !through || su.Absent() {
		return false
	}
	for _, s := range su.replica.Members() {
		if string(s.ID) == su.replica.Self() {
			return s.Suffrage == raft.Voter || su.whole.Load()
		}
	}
	return false
}

// Changes returns how many changes the replica has counted but for those that were in its
// log at the start, and whose count it is: another replica of the group has another.
func (su *Startup) Changes() (of *fsm.Stats, n int64) {
	su.state.View(func(*fsm.Machine) { of, n = su.changesLocked() })
	return of, n
}

func (su *Startup) changesLocked() (of *fsm.Stats, n int64) {
	if !su.pastLog {
		return su.state.stats, 0
	}
	return su.state.stats, su.state.stats.Changes.Load() - su.logChanges
}

// beforeApply detects the first entry that was not in the log at startup. The caller holds the
// shard's lock.
func (su *Startup) beforeApply(index uint64) {
	if !su.pastLog && index > su.replayTo {
		su.pastLog, su.logChanges = true, su.state.stats.Changes.Load()
	}
}

// sizedLog is a log that knows how large its entries are.
type sizedLog interface {
	Bytes(first, last uint64) int64
}

// noteFiles notes, before the replica starts, what it will load.
func (su *Startup) noteFiles(f *Files) error {
	snaps, err := f.Snapshots.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	first := uint64(1)
	if len(snaps) > 0 {
		su.restoresFirst.Store(true)
		first = snaps[0].Index + 1
	}
	if su.replayTo, err = f.Log.LastIndex(); err != nil {
		return fmt.Errorf("read log: %w", err)
	}
	if s, ok := f.Log.(sizedLog); ok && su.replayTo >= first {
		su.progress.log.Store(s.Bytes(first, su.replayTo))
	}
	return nil
}

// Replaying reports whether committed entries of what was in the log at the start
// are being applied, and whether there are none left. Neither is the case
// while nobody has said yet how far the log is committed.
func (su *Startup) Replaying() (underWay, through bool) {
	if su.replayed.Load() {
		return false, true
	}
	if su.replica.Serving() != 0 { // the library counts what is applied a moment later
		su.replayed.Store(true)
		return false, true
	}
	f := su.replica.Raft()
	// What was not committed may have been replaced by less.
	end := min(su.replayTo, f.LastIndex)
	if f.AppliedIndex < end {
		underWay = f.CommitIndex > f.AppliedIndex
	} else if underWay = su.replica.pendingEntries(); !underWay {
		su.replayed.Store(true)
		return false, true
	}
	if l := su.progress; underWay {
		su.state.View(func(m *fsm.Machine) { l.Keys.Store(int64(m.Keyspace().Len())) })
		if Source(l.source.Swap(int32(FromLog))) == FromNothing {
			l.total.Store(l.log.Load())
		}
		log := l.log.Load()
		l.done.Store(l.total.Load() - log + min(su.logBytes.Load(), log))
	}
	return underWay, false
}

// pendingEntries reports whether the state machine has something to do that the
// library counts as applied.
func (r *Replica) pendingEntries() bool {
	n, err := strconv.Atoi(r.raft.Stats()["fsm_pending"])
	return err == nil && n > 0
}

// Drop frees the state of a group that is closed.
func (su *Startup) Drop() { su.state.update(func(*fsm.Machine) { su.state.emptyLocked() }) }

// Following returns the other server that the group follows, and the place that this replica has reached in its stream;
// nil if the group stands alone. Clients can't write meanwhile, and nothing is expired or evicted: the other server decides.
func (su *Startup) Following() *fsm.Following { return su.state.following.Load() }

// Follows returns a channel that gets something when the group begins to follow another server. It is for one reader.
func (su *Startup) Follows() <-chan struct{} { return su.state.follows }

// Level returns the feature level by which new entries are applied.
func (su *Startup) Level() rules.Level { return su.state.level() }
