package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/store/wal"
)

// Disk watches the data directory of a node and ends the process when the disk
// can't be trusted any more. After a failed sync a retry may "succeed" with
// pages lost, and a node whose disk hangs would look alive, because
// heartbeats don't touch the disk; so both are fatal.
//
// A full disk is no failure: writes are refused while there is still room for what Raft itself has to write, see disk_space.go.
type Disk struct {
	dir     string
	host    simulated.Host // nil on a real machine
	limit   time.Duration  // how long one operation may take; 0: not watched
	minFree atomic.Int64   // bytes that must stay free for writes to be accepted
	fatal   func(error)

	windows nodeWindows // for the entries that all groups read from it for followers
	writes  writeTimes
	writing atomic.Int64 // bytes of the log writes in progress
	syncs   atomic.Int64
	syncNs  atomic.Int64
	full    atomic.Bool
	free    atomic.Int64
	logRoom atomic.Int64 // see LogRoom
	looked  atomic.Int64 // when full, free and logRoom were measured, ns since started
	sharing atomic.Int64 // how many groups there are
	started time.Time
	mu      sync.Mutex
	pending map[*operation]struct{}    // in progress
	groups  map[*sizeEstimate]struct{} // whose snapshots need room
	turn    chan struct{}              // of one: see Group.takeTurn
	probing chan struct{}              // of one: held while the probe runs
	asked   *os.File                   // what the probe writes to, whose it is; nil until it could be opened
	observe func(time.Duration)
	notify  func(full bool, free int64)

	measuring  atomic.Bool
	stop, done chan struct{}
}

// operation is one access to the disk.
type operation struct {
	what   string
	waited time.Duration // as far as the watch has seen
}

// watchEvery is how often the watch looks.
const watchEvery = time.Second

// NewDisk starts watching dir. fatal must not return; observe (which may be
// nil) gets the time that each log write took; notify is called when writes begin to be
// refused for want of room, and when that ends. Close ends the watch.
func NewDisk(dir string, limit time.Duration, minFree int64, fatal func(error), observe func(time.Duration), notify func(full bool, free int64)) *Disk {
	d := &Disk{dir: dir, host: simulated.At(dir), limit: limit, fatal: fatal, observe: observe, notify: notify,
		started: time.Now(), pending: map[*operation]struct{}{}, groups: map[*sizeEstimate]struct{}{}, turn: make(chan struct{}, 1),
		probing: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{})}
	d.minFree.Store(minFree)
	d.measure()
	// Owned by Disk. Stops when d.stop closes; Close waits. Failures go to fatal.
	go d.watch()
	return d
}

// Close stops the watch.
func (d *Disk) Close() {
	close(d.stop)
	<-d.done
}

// fullAge is how old the answer of Full may be: a disk must not fill up by
// more than the reserve in that time. Where there is much room it may be older, up to lazyAge: each look
// wakes the runtime's monitor, which then looks around for a millisecond.
const (
	fullAge = 5 * time.Millisecond
	lazyAge = 100 * time.Millisecond
	idleAge = 5 * time.Second // for what looks from time to time, and not because somebody writes
)

// fastestDisk is how many bytes may be written in a nanosecond.
const fastestDisk = 10

// ageFor returns how old the last look may be where so many bytes of room were left, and no older than most.
func ageFor(room int64, most time.Duration) time.Duration {
	return min(max(time.Duration(room/fastestDisk), fullAge), most)
}

// Full reports whether writes must be refused to keep room for the log. It is
// asked before each write and looks at the disk itself when nobody has lately.
func (d *Disk) Full() bool {
	d.look()
	return d.full.Load()
}

// look measures unless somebody has lately.
func (d *Disk) look() { d.lookAfter(lazyAge) }

func (d *Disk) lookAfter(most time.Duration) {
	now, looked := int64(time.Since(d.started)), d.looked.Load()
	if now-looked > int64(ageFor(d.LogRoom(), most)) && d.looked.CompareAndSwap(looked, now) {
		d.measure()
	}
}

// SetMinFree changes how many bytes must stay free.
func (d *Disk) SetMinFree(n int64) {
	d.minFree.Store(n)
	d.measure()
	// measure does nothing while another measurement is in progress. Zero may mean "never measured".
	if d.free.Load() > 0 {
		d.updateRoom()
	}
}

// Free returns the bytes free at the last look.
func (d *Disk) Free() int64 { return d.free.Load() }

// Ample reports whether clearly more is free than must be, as of the last look.
func (d *Disk) Ample() bool {
	free := d.free.Load()
	return free-free/5 >= d.minFree.Load()
}

// LogRoom returns by how many bytes the log may grow so that the next snapshot of each group still
// fits beside what must stay free, as of the last look. It may be negative.
func (d *Disk) LogRoom() int64 { return d.logRoom.Load() }

// lastRoom is what a snapshot leaves to the log where so much is to stay free at all.
const lastRoom = 16 << 20

// lacks reports whether n bytes more won't fit and only lastRoom is left.
func (d *Disk) lacks(n int64) bool {
	d.look()
	free := d.free.Load()
	return free < n && free < min(d.minFree.Load(), lastRoom)
}

// share has room kept for the snapshots of another group, or no longer.
func (d *Disk) share(o *sizeEstimate, with bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if with {
		d.groups[o] = struct{}{}
	} else {
		delete(d.groups, o)
	}
	d.sharing.Store(int64(len(d.groups)))
}

// Syncs returns the number of log writes and the time they took in all.
func (d *Disk) Syncs() (n int64, total time.Duration) {
	return d.syncs.Load(), time.Duration(d.syncNs.Load())
}

// do runs an operation that must succeed in time or end the process.
func (d *Disk) do(what string, op func() error) error {
	start := time.Now()
	err := d.watched(what, func() error {
		if simulated.Supported && d.host != nil {
			d.host.AccessDisk()
		}
		return op()
	})
	if errors.Is(err, wal.ErrNoRoom) {
		return err // nothing was written: the library refuses the leader's entries, or gives its leadership up
	}
	if err != nil {
		d.fatal(fmt.Errorf("%s: %w", what, err))
		return err
	}
	took := time.Since(start)
	d.syncs.Add(1)
	d.syncNs.Add(int64(took))
	if d.observe != nil {
		d.observe(took)
	}
	return nil
}

// watched runs an operation that the watch sees when it hangs.
func (d *Disk) watched(what string, op func() error) error {
	o := &operation{what: what}
	d.mu.Lock()
	d.pending[o] = struct{}{}
	d.mu.Unlock()
	err := op()
	d.mu.Lock()
	delete(d.pending, o)
	d.mu.Unlock()
	return err
}

func (d *Disk) watch() {
	defer close(d.done)
	defer func() {
		select {
		case d.probing <- struct{}{}:
			if d.asked != nil {
				_ = d.asked.Close() // synced
			}
		default: // the last probe has it, and may hang
		}
	}()
	reported := false
	for n := 1; ; n++ { // The first probe then follows the writes of the start.
		select {
		case <-d.stop:
			return
		case <-ticks.After(watchEvery):
		}
		d.lookAfter(idleAge)
		if full := d.full.Load(); full != reported {
			reported = full
			d.notify(full, d.Free())
		}
		if d.limit == 0 {
			continue
		}
		if descriptors.Waiting() {
			continue // nor does an operation that has no file yet say anything about the disk
		}
		d.mu.Lock()
		for o := range d.pending {
			// Not by the clock: when the whole process was stopped (SIGSTOP, a
			// machine that moves), the disk had no chance to be late.
			if o.waited += watchEvery; o.waited > d.limit+watchEvery {
				d.mu.Unlock()
				d.fatal(fmt.Errorf("%s has been blocked for %s: the disk under %s does not respond", o.what, o.waited-watchEvery, d.dir))
				return
			}
		}
		d.mu.Unlock()
		// An idle leader writes nothing: ask the disk itself now and then.
		if n%5 == 0 {
			select {
			case d.probing <- struct{}{}:
				d.startProbe()
			default:
			}
		}
	}
}

// openProbe opens the file of the probe, which stays open: the disk can be asked whatever else the
// process has open.
func (d *Disk) openProbe() (err error) {
	if d.asked == nil {
		d.asked, err = os.OpenFile(filepath.Join(d.dir, "disk-probe"), os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	}
	return err
}

// shortage reports whether an operation wasn't even tried for want of what others have and
// will give back: it says nothing about the disk.
func shortage(err error) bool {
	return errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) || errors.Is(err, unix.ENOMEM) || errors.Is(err, unix.EAGAIN)
}

// probe writes and syncs a small file. A full disk is no failure of the probe:
// writes are refused by Full.
func (d *Disk) probe() error {
	err := d.openProbe()
	if err == nil {
		err = d.asked.Truncate(0) // so that the write needs room, which a quota may refuse
	}
	if err == nil {
		_, err = d.asked.WriteAt([]byte("quorate"), 0)
	}
	if shortage(err) {
		return nil
	}
	if err == nil {
		err = d.asked.Sync()
	}
	if err == nil {
		_, err = os.Stat(d.asked.Name()) // what is written to a directory that is gone is lost
	}
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		d.full.Store(true)
		return nil
	}
	if err != nil {
		select {
		case <-d.stop: // the directory may be gone already
			return nil
		default:
		}
	}
	return err
}

// measurePatience is how long a client or the watch waits for a look at the disk.
const measurePatience = 100 * time.Millisecond

// measure looks how much is free. On a network file system that hangs this never returns: then the last
// figures stay, and one goroutine hangs, which the watch sees.
func (d *Disk) measure() {
	if !d.measuring.CompareAndSwap(false, true) {
		return
	}
	done := make(chan struct{})
	// Owned by nobody: it ends with the look; if that never ends, the watch ends the process.
	go func() {
		d.measureNow()
		d.measuring.Store(false)
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(measurePatience):
	}
}

// statfs is another function in a test.
var statfs = unix.Statfs

func (d *Disk) measureNow() {
	var st unix.Statfs_t
	if err := d.watched("check of the free space", func() error { return statfs(d.dir, &st) }); err != nil {
		return
	}
	free := wal.Available(&st)
	if d.host != nil {
		free = d.host.FreeBytes()
	}
	d.free.Store(free)
	d.updateRoom()
}

// updateRoom derives full and logRoom from the last measurement and the current minimum.
func (d *Disk) updateRoom() {
	d.mu.Lock()
	defer d.mu.Unlock()
	room := d.free.Load() - d.minFree.Load()
	d.full.Store(room < 0)
	for o := range d.groups {
		room -= o.next()
	}
	d.logRoom.Store(room)
}

// watchedLog is a log store whose writes the disk watches.
type watchedLog struct {
	raft.LogStore
	disk *Disk
}

func (w watchedLog) StoreLog(l *raft.Log) error { return w.StoreLogs([]*raft.Log{l}) }

// room returns how much the log takes in any case; where it doesn't say, what is free on the disk.
func (w watchedLog) room() int64 { return w.disk.roomFor(w.LogStore) }

// mustStore ends the process if logs could not be stored, for whatever reason.
func (w watchedLog) mustStore(err error) {
	if errors.Is(err, wal.ErrNoRoom) {
		w.disk.fatal(fmt.Errorf("write of the log: %w", err))
	}
}

func (w watchedLog) StoreLogs(logs []*raft.Log) error {
	defer w.disk.writes.note(time.Now())
	size := int64(bytesOf(logs))
	w.disk.writing.Add(size)
	defer w.disk.writing.Add(-size)
	return w.disk.do("write of the log", func() error { return w.LogStore.StoreLogs(logs) })
}

// DeleteRange implements raft.LogStore.
func (w watchedLog) DeleteRange(min, max uint64) error {
	return w.disk.do("truncation of the log", func() error { return w.LogStore.DeleteRange(min, max) })
}

// watchedStable is a stable store whose writes the disk watches.
type watchedStable struct {
	raft.StableStore
	disk *Disk
}

func (w watchedStable) Set(k, v []byte) error {
	return w.disk.do("write of the vote", func() error { return w.StableStore.Set(k, v) })
}

func (w watchedStable) SetUint64(k []byte, n uint64) error {
	return w.disk.do("write of the term", func() error { return w.StableStore.SetUint64(k, n) })
}
