package store

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/store/wal"
)

// Only a snapshot shortens the log, and it needs disk space itself, so the log must not use the
// space for the next snapshot. While that still fits, writes that may grow the data are refused,
// and the snapshot is taken immediately. A fixed reserve would have to be as large as the data,
// whose size is unknown in advance. A placeholder file would occupy the space and take time to
// write.
//
// A follower with a full disk stores entries while its log files have space, and then refuses them.
// The primary therefore refuses writes that need memory unless a majority has space (see
// Group.Limit). It accepts writes that free memory for as long as the logs have space, because they
// shrink the next snapshot, which then releases the start of the log. If another program has filled
// the disk completely, the log's spare file provides space for a small snapshot.
//
// The RDB file and the append-only files grow on the same disk, and each is rewritten next to its
// old version.

// sizeEstimate estimates the disk space for a shard's next snapshot. It is safe for concurrent use.
type sizeEstimate struct {
	size atomic.Int64 // bytes of the newest snapshot
	held atomic.Int64 // bytes of memory that its state took
	used atomic.Int64 // bytes of memory that the state takes now
	left atomic.Int64 // bytes that the running snapshot has yet to write; 0 if none is running

	majority atomic.Int32 // Shortage of the majority that must store an entry: see Group.Limit
	stuck    atomic.Bool  // an entry waits for their disks, and its clients were answered (stuck.go)
}

// noteSnapshot records a snapshot that is complete, and how much memory its state took.
func (o *sizeEstimate) noteSnapshot(size, held int64) {
	o.size.Store(size)
	o.held.Store(held)
}

// next returns how many bytes must be free for a snapshot to fit. While one is being written, that
// is its remainder plus the growth of the data, because deleting its predecessor frees the space
// for the following one.
func (o *sizeEstimate) next() int64 {
	size, held, used := o.size.Load(), o.held.Load(), o.used.Load()
	left := o.left.Load()
	switch {
	case left > 0:
		return left + max(used-held, 0)
	case used < held:
		return int64(float64(size) * float64(used) / float64(held))
	}
	return size + used - held // an upper bound: values are smaller on disk
}

// writing records that n bytes of the snapshot under way were written.
func (o *sizeEstimate) writing(n int) { o.left.Store(max(o.left.Load()-int64(n), 1)) }

// worthSaving returns the log size that justifies a snapshot when disk space is low.
func (sn *Snapshots) worthSaving() int64 {
	return sn.threshold / shortLogs / max(sn.disk.sharing.Load(), 1)
}

// crammed reports whether the log must stop growing so that the next snapshot still fits. It is
// false if the log is already short, because a snapshot would not help.
func (sn *Snapshots) crammed() bool {
	d := sn.disk
	return d != nil && d.LogRoom() < 0 && sn.logBytes.Load() >= sn.worthSaving()
}

// takeTurn waits for another shard's snapshot if both might not fit, or until the group is closed.
// The caller must call end after its own snapshot.
func (sn *Snapshots) takeTurn() (end func()) {
	d := sn.disk
	if d == nil || d.LogRoom() >= 0 {
		return func() {}
	}
	select {
	case d.turn <- struct{}{}:
		return func() { <-d.turn }
	case <-sn.stopped:
		return func() {}
	}
}

// spareLog is a log that keeps spare files for reuse.
type spareLog interface {
	Compact() error    // releases an old file that is mostly obsolete
	TrimSpares() error // deletes all spare files but one
	GiveSpares() error // deletes all spare files, and creates none until one is needed
	SpareBytes() int64
}

// roomyLog is a log that knows how many more bytes it is guaranteed to accept.
type roomyLog interface{ Room() int64 }

// The shared log implements all optional interfaces. A replica's private log or a test's may not.
var _ interface {
	spareLog
	roomyLog
	sizedLog
} = (*wal.Log)(nil)

// trimSpares releases spare and mostly obsolete log files if the next snapshot needs the space.
func (sn *Snapshots) trimSpares() {
	d := sn.disk
	log, ok := sn.logStore.(spareLog)
	if d == nil || !ok {
		return
	}
	if d.lookAfter(idleAge); d.LogRoom() < 0 {
		sn.warnSpares(errors.Join(log.Compact(), log.TrimSpares()))
		d.measure()
	}
}

// giveSpares releases even the last spare file if that makes the next snapshot fit.
func (sn *Snapshots) giveSpares() {
	log, ok := sn.logStore.(spareLog)
	if d := sn.disk; d != nil && ok && !sn.fits(0) && sn.fits(log.SpareBytes()) {
		sn.warnSpares(log.GiveSpares())
		d.measure()
	}
}

func (sn *Snapshots) warnSpares(err error) {
	if err != nil {
		sn.log.Warn("cannot delete spare log files although the disk is low on space", "error", err)
	}
}

// besideSnapshot is the disk space for a snapshot's directory and metadata.
const besideSnapshot = 1 << 20

// fits reports whether the next snapshot would fit with the given additional free bytes.
func (sn *Snapshots) fits(more int64) bool {
	return sn.disk.Free()+more > sn.estimate.next()+besideSnapshot
}

// mayFit reports whether the next snapshot would fit without the log's spare files.
func (sn *Snapshots) mayFit() bool {
	more := int64(0)
	if log, ok := sn.logStore.(spareLog); ok {
		more = log.SpareBytes()
	}
	return sn.fits(more)
}

// Shortage determines which writes are accepted when disks are full.
type Shortage int32

// The shortages, in increasing severity.
const (
	Enough Shortage = iota
	Short           // only writes that free memory
	Spent           // no writes
)

// lastEntries is the space that a log needs in order to accept any write from a client.
const lastEntries = 4 << 20

// Shortage returns the shortage for a log on this disk.
func (d *Disk) Shortage(log any) Shortage {
	d.look()
	return d.lastShortage(log)
}

// UsualShortage is like Shortage, for periodic callers. If space is plentiful, the result may be a
// few seconds old.
func (d *Disk) UsualShortage(log any) Shortage {
	d.lookAfter(idleAge)
	return d.lastShortage(log)
}

func (d *Disk) lastShortage(log any) Shortage {
	switch {
	case !d.full.Load():
		return Enough
	case d.roomFor(log) < knob.LastEntries.Of64(lastEntries):
		return Spent
	}
	return Short
}

// roomFor returns how many more bytes a log is guaranteed to accept. A log without spare files
// depends on the disk's free space.
func (d *Disk) roomFor(log any) int64 {
	if l, ok := log.(roomyLog); ok {
		return l.Room() + max(d.Free()-lastRoom, 0)
	}
	return d.Free()
}

// noSpaceFor reports whether a batch must be refused to preserve disk space for the log or for the
// next snapshot. In the second case it also triggers that snapshot. Commands that free memory are
// accepted longer, because they shrink the snapshot. The primary's internal operations, without
// which it cannot serve, and reads that go through the log are small and rare.
func (sn *Snapshots) noSpaceFor(u *fsm.Unit) bool {
	if sn.estimate.stuck.Load() {
		return true
	}
	d := sn.disk
	if d == nil {
		return false
	}
	shortage := max(d.Shortage(sn.logStore), Shortage(sn.estimate.majority.Load()))
	if len(u.Ops) == 1 && u.Ops[0].Stages() { // A restore must fail before clients' writes do.
		return shortage != Enough || d.StagingRoom(sn.staged.Load()) < 0
	}
	switch shortage {
	case Spent:
		return !slices.ContainsFunc(u.Ops, func(o fsm.Op) bool { return o.Internal() })
	case Short:
		return slices.ContainsFunc(u.Ops, mayGrow) || unitBytes(u) > lastEntries/4
	}
	if !sn.crammed() || !slices.ContainsFunc(u.Ops, mayGrow) {
		return false
	}
	select {
	case sn.look <- struct{}{}:
	default:
	}
	return true
}

// mayGrow reports whether a client's operation may need memory: a script may do anything.
func mayGrow(o fsm.Op) bool {
	if o.Cmd != nil {
		if inner, ok := o.Wrapped(); ok {
			return slices.ContainsFunc(inner, mayGrow)
		}
		return o.Writes() && !o.Internal() && o.Cmd.Flags&(command.DenyOOM|command.MayReplicate) != 0
	}
	return slices.ContainsFunc(o.Tx, mayGrow)
}
