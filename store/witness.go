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
	"github.com/quorate/quorate/internal/retry"
)

// A witness is a node that votes but keeps no data in memory, so that two data nodes and a small
// third machine can survive the loss of any one. To the Raft library, a witness is an ordinary
// voter with an empty state machine. It stores the log, and a snapshot file that it fetches from a
// data node (witness_snapshot.go). With these, it can bring any data node up to date.
//
// A witness must win an election if it has entries that the surviving data nodes lack. Under load,
// that happens about half of the time, when the last majority consisted of the failed leader and
// the witness. It can also win by noticing the failure first. A longer timeout for witnesses would
// only delay failovers, because a follower refuses to vote until it has given up on its leader. A
// witness therefore campaigns too, though last among equal logs (Replica.successors). If it wins,
// it brings a data node up to date and transfers the leadership, which takes two messages.

// WitnessOptions configure a witness.
type WitnessOptions struct {
	// Replica configures the underlying replica. OpenWitness sets its FSM and OnLeader. Its Witness
	// option must identify all members that should not lead, including this one.
	Replica ReplicaOptions
	// SnapshotBytes is the size of the log that makes the witness look for a newer snapshot: see GroupOptions.
	SnapshotBytes int64
	// Sources returns the replicas from which snapshots can be fetched.
	Sources func() []SnapshotSource
}

// Witness is a replica that votes and keeps files, but no data in memory.
type Witness struct {
	*Replica
	opt WitnessOptions

	logBytes atomic.Int64  // approximate size of the entries after the newest snapshot
	elected  chan struct{} // signaled when it becomes the leader; capacity 1

	wg      sync.WaitGroup
	stopped context.Context
	stop    context.CancelFunc

	fetching     context.Context // ends with stopped, or when no more snapshots are wanted
	stopFetching context.CancelFunc
	fetched      chan struct{} // closed when snapshotLoop has returned
}

// OpenWitness starts a witness. Witnesses and full replicas use the same file formats, so either
// can open the other's files.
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
	// All owned by Witness. They stop with w.stopped; Close waits.
	w.wg.Go(func() { r.repairLoop(w.stopped.Done(), nil) })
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

// The backoff limits for a witness's leadership transfer. At first, a data node may lack only one
// entry. If attempts keep failing, it may be receiving a snapshot, or be down.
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
		for w.Leading() {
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
	f.w.logBytes.Add(entrySize(l))
	return nil
}

func entrySize(l *raft.Log) int64 { return int64(len(l.Data)) + 64 }

// errNoState is returned by operations that need the data in memory.
var errNoState = errors.New("a witness has no state")

// Snapshot implements raft.FSM. A witness never triggers a snapshot.
func (f witnessFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, errNoState }

// Restore implements raft.FSM. The file is already stored, so there is nothing to load. Apply then
// counts the entries after the snapshot, also at startup.
func (f witnessFSM) Restore(snapshot io.ReadCloser) error {
	f.w.logBytes.Store(0)
	return snapshot.Close()
}
