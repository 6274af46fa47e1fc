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
	synced        atomic.Bool // see Synced
	wasVoter      bool        // the replica had its vote when it was opened
}

// replayStatus is what Startup needs from a Replica.
type replayStatus interface {
	Recovering() bool
	Self() string
	Members() []raft.Server
	Serving() uint64
	Raft() Figures
	lacks(index uint64) bool
}

// Loading is a shard's progress in loading an RDB file or a snapshot, and then its log. It is safe
// for concurrent use.
type Loading struct {
	fsm.LoadProgress
	// Stop, if set, aborts the loading of a file when it is closed.
	Stop <-chan struct{}

	source      atomic.Int32
	total, done atomic.Int64 // in bytes
	log         atomic.Int64 // the log's part of total
}

// Source is what a group loads.
type Source int32

// The sources, in the order in which they are loaded.
const (
	FromNothing Source = iota
	FromRDB
	FromSnapshot
	FromLog
)

// String returns the source's name for log messages.
func (s Source) String() string {
	return [...]string{"files", "RDB file", "snapshot", "log"}[s]
}

// Progress returns the current source, and the loaded and total bytes.
func (l *Loading) Progress() (from Source, done, total int64) {
	return Source(l.source.Load()), l.done.Load(), l.total.Load()
}

// RDB wraps the reader of an RDB file, so that it records progress and obeys Stop.
func (l *Loading) RDB(r io.Reader, size int64) io.Reader { return l.file(FromRDB, r, size) }

// errStopped aborts reading or writing a file because the node is shutting down.
var errStopped = errors.New("the node is stopping")

// file is like RDB for any source.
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

// Loading returns the progress of loading.
func (su *Startup) Loading() *Loading { return su.progress }

// Absent reports whether the state has been freed and its replacement is not yet loaded.
func (su *Startup) Absent() (absent bool) {
	su.state.View(func(*fsm.Machine) { absent = errors.Is(su.state.unusable, ErrLoading) })
	return absent
}

// Whole records that the replica has applied its primary's log. In plain mode, some learners never
// become voters.
func (su *Startup) Whole() { su.whole.Store(true) }

// Complete reports whether the replica has all the data that it ever had: its log has been
// replayed, and its state is not being replaced. A learner is incomplete until Whole is called.
func (su *Startup) Complete() bool {
	if _, through := su.Replaying(); !through || su.Absent() {
		return false
	}
	member, votes := su.membership()
	return votes || member && su.whole.Load()
}

// membership reports whether the group's newest configuration lists this replica, and as a voter.
func (su *Startup) membership() (member, votes bool) {
	for _, s := range su.replica.Members() {
		if string(s.ID) == su.replica.Self() {
			return true, s.Suffrage == raft.Voter
		}
	}
	return false, false
}

// noteOpened records whether the replica starts as a voter with an intact log.
func (su *Startup) noteOpened() {
	_, votes := su.membership()
	su.wasVoter = votes && !su.replica.Recovering()
}

// Synced reports whether the replica has caught up since it was created or has lost data. Until
// then, its data is too incomplete even for stale reads. Afterwards, it takes no lock.
//
// A replica gets its vote for entries that it has stored, and may apply them much later. The vote
// therefore counts only if the replay at startup includes those entries.
func (su *Startup) Synced() bool {
	if !su.synced.Load() && (su.wasVoter || su.whole.Load() || su.replica.Serving() != 0) && su.Complete() {
		su.synced.Store(true)
	}
	return su.synced.Load() && !su.replica.Recovering()
}

// Changes returns the number of changes since the log was replayed. The result of identifies the
// counter, because each replica of the shard has its own.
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
		su.replayed.Store(true) // Under load, the queue of entries may never be empty.
	}
}

// sizedLog is a log that knows how large its entries are.
type sizedLog interface {
	Bytes(first, last uint64) int64
}

// noteFiles records, before the replica starts, what it will load.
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

// Replaying reports whether committed entries that were in the log at startup are being applied,
// and whether none are left. Both results are false while the commit index is unknown.
func (su *Startup) Replaying() (underWay, through bool) {
	if su.replayed.Load() {
		return false, true
	}
	if su.replica.Serving() != 0 { // the library updates its applied index slightly later
		su.replayed.Store(true)
		return false, true
	}
	f := su.replica.Raft()
	// Uncommitted entries may have been replaced by fewer ones.
	end := min(su.replayTo, f.LastIndex)
	if f.AppliedIndex < end {
		underWay = f.CommitIndex > f.AppliedIndex
	} else if underWay = su.replica.lacks(end) && su.state.usable(func(*fsm.Machine) bool { return true }); !underWay {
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

// pendingEntries reports whether entries that the library counts as applied are still queued for
// the state machine.
func (r *Replica) pendingEntries() bool {
	n, err := strconv.Atoi(r.raft.Stats()["fsm_pending"])
	return err == nil && n > 0
}

// Drop frees the state of a group that is closed.
func (su *Startup) Drop() { su.state.update(func(*fsm.Machine) { su.state.emptyLocked() }) }

// Following returns the external server that the shard replicates and this replica's position in
// its stream, or nil if there is none. While there is one, clients cannot write, and only that
// server expires or evicts keys.
func (su *Startup) Following() *fsm.Following { return su.state.following.Load() }

// Follows returns a channel that is signaled when the shard starts to replicate an external server.
// It supports only one receiver.
func (su *Startup) Follows() <-chan struct{} { return su.state.follows }

// Level returns the feature level of new entries.
func (su *Startup) Level() rules.Level { return su.state.level() }
