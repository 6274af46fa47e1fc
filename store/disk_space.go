package store

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/store/wal"
)

// Only a snapshot makes the log shorter, and it needs room itself. So the log must not take the
// room of the next one: while that still fits, writes that may need room are refused, and it is
// taken at once. A fixed reserve would have to be as large as the data, which nobody knows beforehand, and a
// file that reserves the room takes it, and time to write.
//
// A follower whose disk is full stores what its leader sends as long as the log has room in its files, and then refuses it. So a
// leader takes no writes that need memory while fewer than a majority have room: see Group.Limit. What frees memory is taken
// for longer, as long as the logs have room: the next snapshot is smaller then, and with it and the log's beginning
// goes what they took. The log's spare file makes room for that snapshot if it is small and somebody else has filled the disk to the last byte.
//
// The RDB file and the append-only files grow on the same disk, and each is written anew beside the old one.

// sizeEstimate estimates what a group's next snapshot will take of the disk. Safe for concurrent use.
type sizeEstimate struct {
	size atomic.Int64 // bytes of the newest snapshot
	held atomic.Int64 // bytes of memory that its state took
	used atomic.Int64 // and that the state takes now
	left atomic.Int64 // bytes that the snapshot under way will still take; 0: none is

	majority atomic.Int32 // Shortage of the majority that must store an entry: see Group.Limit
	stuck    atomic.Bool  // an entry waits for their room, and its clients don't wait any more: see stuck.go
}

// noteSnapshot notes a snapshot that is complete, and how much memory its state took.
func (o *sizeEstimate) noteSnapshot(size, held int64) {
	o.size.Store(size)
	o.held.Store(held)
}

// next returns how many bytes must be free for a snapshot to fit. While one is written that is the
// rest of it: when it is complete the one before is deleted, whose room is the following one's,
// but for what the data has grown.
func (o *sizeEstimate) next() int64 {
	size, held, used := o.size.Load(), o.held.Load(), o.used.Load()
	left := o.left.Load()
	switch {
	case left > 0:
		return left + max(used-held, 0)
	case used < held:
		return int64(float64(size) * float64(used) / float64(held))
	}
	return size + used - held // a value takes less in the file
}

// writing notes that n bytes of the snapshot under way were written.
func (o *sizeEstimate) writing(n int) { o.left.Store(max(o.left.Load()-int64(n), 1)) }

// worthSaving is how much log makes a snapshot worth its while where there is little room.
func (sn *Snapshots) worthSaving() int64 {
	return sn.threshold / shortLogs / max(sn.disk.sharing.Load(), 1)
}

// crammed reports whether the log must not grow before there is a snapshot: the next would not
// fit any more. Where the log is short already a snapshot wouldn't help, and writes go on.
func (sn *Snapshots) crammed() bool {
	d := sn.disk
	return d != nil && d.LogRoom() < 0 && sn.logBytes.Load() >= sn.worthSaving()
}

// takeTurn waits for the snapshot of another group if there may be no room for both, and until the
// group is closed. end must be called after that of this group.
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

// spareLog is a log that keeps files for later.
type spareLog interface {
	Compact() error    // gives up an old file of which little is needed
	TrimSpares() error // deletes all but one
	GiveSpares() error // deletes all, and makes none before it needs one
	SpareBytes() int64
}

// roomyLog is a log that knows how many bytes it certainly takes.
type roomyLog interface{ Room() int64 }

// The log that a node's groups share has all that others may lack: that of a replica with files of its own, and tests'.
var _ interface {
	spareLog
	roomyLog
	sizedLog
} = (*wal.Log)(nil)

// trimSpares has the log give back files that it keeps for later or hardly needs, if the next snapshot needs their room.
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

// giveSpares has the log give back also the last of these files, if the next snapshot fits only in its place.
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

// besideSnapshot is what a snapshot needs on the disk besides its content: a directory and a description.
const besideSnapshot = 1 << 20

// fits reports whether the next snapshot fits on the disk if so many bytes more were free.
func (sn *Snapshots) fits(more int64) bool {
	return sn.disk.Free()+more > sn.estimate.next()+besideSnapshot
}

// mayFit reports whether the next snapshot fits, if need be in the place of the log's spare files.
func (sn *Snapshots) mayFit() bool {
	more := int64(0)
	if log, ok := sn.logStore.(spareLog); ok {
		more = log.SpareBytes()
	}
	return sn.fits(more)
}

// Shortage says what clients may still write where disks are full.
type Shortage int32

// The shortages, in their order.
const (
	Enough Shortage = iota
	Short           // only what frees memory
	Spent           // nothing
)

// lastEntries is what a log must have room for to take anything from clients.
const lastEntries = 4 << 20

// Shortage returns what the disk has room for, with a log that is kept there.
func (d *Disk) Shortage(log any) Shortage {
	d.look()
	return d.lastShortage(log)
}

// UsualShortage is Shortage for who asks from time to time: where there is much room the answer may be some seconds old.
func (d *Disk) UsualShortage(log any) Shortage {
	d.lookAfter(idleAge)
	return d.lastShortage(log)
}

func (d *Disk) lastShortage(log any) Shortage {
	switch {
	case !d.full.Load():
		return Enough
	case d.roomFor(log) < lastEntries:
		return Spent
	}
	return Short
}

// roomFor returns how many bytes a log certainly takes. One that has no files for later needs what is free on the disk.
func (d *Disk) roomFor(log any) int64 {
	if l, ok := log.(roomyLog); ok {
		return l.Room() + max(d.Free()-lastRoom, 0)
	}
	return d.Free()
}

// noSpaceFor reports whether a unit must be refused to keep room on the disks: for the log itself, or
// for the next snapshot, which is then taken. Commands that free memory make that one smaller.
// What the leader itself decides, without which it doesn't serve, and reads that wait for a
// place are small and rare.
func (sn *Snapshots) noSpaceFor(u *fsm.Unit) bool {
	if sn.estimate.stuck.Load() {
		return true
	}
	d := sn.disk
	if d == nil {
		return false
	}
	switch max(d.Shortage(sn.logStore), Shortage(sn.estimate.majority.Load())) {
	case Spent:
		return !slices.ContainsFunc(u.Ops, func(o fsm.Op) bool { return o.Internal() })
	case Short:
		return slices.ContainsFunc(u.Ops, mayGrow) || unitBytes(u) > lastEntries/4
	}
	if !sn.crammed() || planted.On(planted.SnapshotWithoutRoom) || !slices.ContainsFunc(u.Ops, mayGrow) {
		return false
	}
	select {
	case sn.look <- struct{}{}:
	default:
	}
	return true
}

// mayGrow reports whether a client's step may need memory: a script may do anything.
func mayGrow(o fsm.Op) bool {
	if o.Cmd != nil {
		return o.Writes() && !o.Internal() && o.Cmd.Flags&(command.DenyOOM|command.MayReplicate) != 0
	}
	return slices.ContainsFunc(o.Tx, mayGrow)
}
