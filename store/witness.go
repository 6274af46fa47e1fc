package store

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/internal/retry"
)

// A witness is an ordinary voter to the library, whose state machine has no state. It has the log on its disk and, from a
// data node, the newest snapshot as a file (witness_snapshot.go): all that a data node lacks.
//
// It wins an election when the data nodes that are left lack entries that it has, which under load is as likely as not: the
// majority was the leader that died and the witness. It also wins when it is the first to notice that the leader is gone. A
// longer election timeout for witnesses wouldn't prevent that, but it would prolong each failover: as long as
// a follower believes in its leader it gives nobody else its vote, and in the library it stops believing only when its own
// timeout ends. So a witness stands for election like all others, brings a data node up to date as any leader does, and
// gives it the leadership at once, which takes two messages.

// WitnessOptions configure a witness.
type WitnessOptions struct {
	Replica ReplicaOptions // FSM and OnLeader are set by OpenWitness; Witness names those that are not to lead, itself among them
	// SnapshotBytes is the size of the log that makes the witness look for a newer snapshot: see GroupOptions.
	SnapshotBytes int64
	// Sources returns where there may be snapshots.
	Sources func() []SnapshotSource
}

// Witness is a replica that votes and keeps files, but no data in memory.
type Witness struct {
	*Replica
	opt WitnessOptions

	behind  atomic.Int64  // bytes of entries behind the newest snapshot, about
	elected chan struct{} // of one: it has become leader

	wg      sync.WaitGroup
	stopped context.Context
	stop    context.CancelFunc

	fetching     context.Context // ends with stopped, or when no more snapshots are wanted
	stopFetching context.CancelFunc
	fetched      chan struct{} // closed when none is fetched any more
}

// OpenWitness starts a witness on its files. They are those of any replica: a data node could go on with them, and
// the other way round.
func OpenWitness(o WitnessOptions) (*Witness, error) {
	if o.SnapshotBytes == 0 {
		o.SnapshotBytes = defaultSnapshotBytes
	}
	o.SnapshotBytes = knob.SnapshotBytes.Of64(o.SnapshotBytes)
	w := &Witness{opt: o, elected: make(chan struct{}, 1)}
	o.Replica.FSM = witnessFSM{w}
	o.Replica.OnLeader = func(context.Context, uint64) error {
		select {
		case w.elected <- struct{}{}:
		default:
		}
		return nil
	}
	r, err := OpenReplica(o.Replica)
	if err != nil {
		return nil, err
	}
	w.Replica = r
	w.stopped, w.stop = context.WithCancel(context.Background())
	w.fetching, w.stopFetching = context.WithCancel(w.stopped)
	w.fetched = make(chan struct{})
	// Both owned by Witness. They stop with w.stopped; Close waits.
	w.wg.Add(2)
	go w.handOverLoop()
	go w.snapshotLoop()
	return w, nil
}

// Close stops the witness.
func (w *Witness) Close() error {
	w.stop()
	w.wg.Wait() // before the files are closed
	return w.Replica.Close()
}

// How long a witness that leads waits between two attempts to give that away: at first a data node may only lack an
// entry, later it may be getting a snapshot, or there is none.
const (
	handOverSoon  = 2 * time.Millisecond
	handOverLater = 100 * time.Millisecond
)

// handOverLoop gives leadership to a data node whenever this replica has it.
func (w *Witness) handOverLoop() {
	defer w.wg.Done()
	for {
		select {
		case <-w.stopped.Done():
			return
		case <-w.elected:
		}
		backoff := retry.Backoff{Min: handOverSoon, Max: handOverLater}
		for w.Leading() && !planted.On(planted.WitnessLeads) {
			ctx, cancel := context.WithTimeout(w.stopped, 4*w.Replica.opt.Timeout)
			err := w.HandOver(ctx)
			cancel()
			if err != nil {
				w.log.Debug("no data node can lead yet", "error", err)
			}
			if !backoff.Sleep(w.stopped) {
				return
			}
		}
	}
}

// witnessFSM is the state machine of a witness.
type witnessFSM struct{ w *Witness }

// Apply implements raft.FSM.
func (f witnessFSM) Apply(l *raft.Log) any {
	f.w.behind.Add(entrySize(l))
	return nil
}

func entrySize(l *raft.Log) int64 { return int64(len(l.Data)) + 64 }

// errNoState refuses what needs a state.
var errNoState = errors.New("a witness has no state")

// Snapshot implements raft.FSM. Nobody asks for it.
func (f witnessFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, errNoState }

// Restore implements raft.FSM. The file is where it is to be. What the log has behind it is applied next, also at a start.
func (f witnessFSM) Restore(snapshot io.ReadCloser) error {
	f.w.behind.Store(0)
	return snapshot.Close()
}
