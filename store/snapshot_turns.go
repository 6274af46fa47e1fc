package store

import (
	"time"

	"github.com/quorate/quorate/internal/knob"
)

// Writing a large Raft snapshot or RDB file slows a replica down, and commits are delayed if a
// majority does so at once. All replicas have the same log, so their snapshots are due at the same
// time. They take turns, so that a majority stays undisturbed. See GroupOptions.SnapshotTurn.

// staggeredBytes is the size from which a snapshot lasts long enough to need a turn.
const staggeredBytes = 32 << 20

// forceAt is the multiple of the usual log size at which a snapshot stops waiting for its turn. At
// hurryAt, it also stops giving way to clients.
const forceAt, hurryAt = 1.5, 2

// behind reports whether the log exceeds the given multiple of the size at which a snapshot is
// usually due, or must be shortened for lack of disk space.
func (sn *Snapshots) behind(multiple float64) bool {
	usual := max(busyLogs*sn.threshold, sn.estimate.size.Load())
	return sn.crammed() || float64(sn.logBytes.Load()) > multiple*float64(usual)
}

// longestStagger ends the wait of a replica whose log no longer grows. It lets two others write a snapshot
// of that size while they give way to clients.
func longestStagger(bytes int64) time.Duration {
	const slowestRate = 10 << 20
	return 10*time.Minute + 2*time.Duration(bytes/slowestRate)*time.Second
}

func (sn *Snapshots) staggered() bool {
	return sn.turn != nil && sn.estimate.next() >= knob.StaggeredBytes.Of64(staggeredBytes)
}

// FileTurn reports whether an RDB file that has been due for some time may begin now. If so, end must
// follow it.
func (sn *Snapshots) FileTurn(due time.Duration) (end func(), ok bool) {
	if !sn.staggered() {
		return func() {}, true
	}
	return sn.turn(due > longestStagger(sn.estimate.next()))
}

// PauseAfter returns how long periodic work on all data should wait after a run that took so long.
// With much data, it would otherwise run nearly all the time.
func PauseAfter(took time.Duration) time.Duration {
	const unnoticed = 5 * time.Second
	return betweenSnapshots * max(took-unnoticed, 0)
}

// stagger reports whether a snapshot may begin now. If so, end must follow it. Only snapshotLoop calls it.
func (sn *Snapshots) stagger(requested bool) (end func(), ok bool) {
	if !sn.staggered() {
		return func() {}, true
	}
	if sn.dueSince.IsZero() {
		sn.dueSince = time.Now()
	}
	// Do not wait for a turn if the snapshot was requested, the log is too long, a restart would
	// need too much memory to replay it, the wait has timed out, or disk space is low.
	force := requested || sn.behind(forceAt) || sn.state.sizes.excessive() || time.Since(sn.dueSince) > longestStagger(sn.estimate.next()) ||
		sn.disk != nil && sn.disk.LogRoom() < busyLogs*sn.threshold
	if end, ok = sn.turn(force); ok {
		sn.dueSince = time.Time{}
	}
	return end, ok
}
