package store

import (
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
)

// overlapLog lets a leader write an entry to its own log while the followers
// write it to theirs; the library would begin to send it only after its own
// write, so that an entry waited for two disks one after the other. It has no switch
// for that, and a fork of it would have to be kept up.
//
// The library counts the leader among those that have the entry as soon as
// StoreLogs returns, which is too early here. So nothing may follow from that
// count until the write has ended:
//
//   - the leader's state machine waits before it applies the entry (await), and
//     with it every answer and every read;
//   - followers don't learn that it is committed before the leader has applied it (committed). That holds for every entry: clients may
//     read at followers, and who has seen an entry there must see it at the leader, too;
//   - once the replica doesn't lead any more, nobody learns that it has the
//     entry: to look at it, as the library does before it answers a leader that
//     sends the entry again, is to wait (GetLog);
//   - the next write to the log, of whatever kind, begins after this one's end.
//
// A majority without the leader may be complete first; its entry waits for the
// leader too, as it does in the library. If the leader dies during the write, the entry was not answered, and the
// next leader commits or removes it. A vote may rest on it: that makes the candidate's log look as long as
// it is about to be.
//
// Two more overlaps brought no gain: a leader that hands small entries to its disk before it sends them (large ones are faster
// so), and followers that apply an entry while their disk stores the next.
//
// Safe for concurrent use.
type overlapLog struct {
	*logCache
	leads func() bool     // the replica leads and serves
	stirs func()          // hears of each entry that a leader stores, before others get it; may be nil
	began func(*raft.Log) // gets the entries with which a term begins, once they are written; may be nil

	applied func() uint64             // the last command that the state machine has run
	newest  atomic.Uint64             // the last entry whose write has been requested
	led     atomic.Pointer[[2]uint64] // first and last of the commands that were stored by a leader, and may not be applied

	appended atomic.Uint64                 // the last entry, before the library knows it; 0 after a deletion
	awaited  atomic.Pointer[chan struct{}] // see nextAppend; nil if nobody waits
	leftOut  atomic.Pointer[[]fsm.Poison]  // see amend

	mu      sync.Mutex
	writing []*raft.Log   // is being written, consecutive indexes; nil: nothing is
	done    chan struct{} // closed at the end of that write
	err     error         // what it failed with: nothing is written any more
}

// overlapBytes bounds the entries that are written behind the library's back.
const overlapBytes = 1 << 20

// StoreLog implements raft.LogStore.
func (o *overlapLog) StoreLog(l *raft.Log) error { return o.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. The library calls it from its main loop
// only. A watched disk ends the process when a write fails (Disk.do); where none
// is watched the entry stays unwritten and unapplied, and the next write fails.
func (o *overlapLog) StoreLogs(logs []*raft.Log) error {
	if err := o.store(logs); err != nil {
		return err
	}
	o.appended.Store(logs[len(logs)-1].Index)
	o.wakeFlows()
	return nil
}

func (o *overlapLog) wakeFlows() {
	if awaited := o.awaited.Swap(nil); awaited != nil {
		close(*awaited)
	}
}

// nextAppend returns a channel that is closed when there is a new entry, or by wakeFlows.
func (o *overlapLog) nextAppend() <-chan struct{} {
	for {
		if awaited := o.awaited.Load(); awaited != nil {
			return *awaited
		}
		o.awaited.CompareAndSwap(nil, new(make(chan struct{})))
	}
}

func (o *overlapLog) store(logs []*raft.Log) error {
	o.newest.Store(logs[len(logs)-1].Index)
	if err := o.wait(); err != nil {
		return err
	}
	o.note(logs)
	if !o.leads() || !overlaps(logs) || !o.hasRoom() {
		err := o.logCache.StoreLogs(logs)
		if last := logs[len(logs)-1]; err == nil && last.Type == raft.LogNoop && o.began != nil {
			o.began(last)
		}
		// A leader's library adopts a configuration even if it was not stored. Only a restart undoes that.
		if w, ok := o.LogStore.(watchedLog); ok && logs[0].Type == raft.LogConfiguration && o.leads() {
			w.mustStore(err)
		}
		return err
	}
	done := make(chan struct{})
	o.mu.Lock()
	o.writing, o.done = logs, done
	o.mu.Unlock()
	begun := make(chan struct{})
	// Ends with the write; wait waits for it.
	go func() {
		close(begun)
		err := o.logCache.StoreLogs(logs)
		if w, ok := o.LogStore.(watchedLog); ok && err != nil {
			w.mustStore(err)
		}
		o.mu.Lock()
		if o.err = err; err == nil {
			o.writing, o.done = nil, nil
		}
		o.mu.Unlock()
		close(done)
	}()
	if bytesOf(logs) > knob.BeginBytes.Of(beginBytes) {
		<-begun
	}
	return nil
}

// hasRoom reports whether the log certainly has room for an entry. One that others have and this replica can't store would end it.
func (o *overlapLog) hasRoom() bool {
	w, ok := o.LogStore.(watchedLog)
	return !ok || w.disk.Free() > 1<<30 || w.room() > 4*overlapBytes
}

// note notes which commands a leader is about to have others store. Only the library's main loop calls it.
func (o *overlapLog) note(logs []*raft.Log) {
	if !o.leads() {
		o.led.Store(nil)
		return
	}
	if o.stirs != nil {
		o.stirs()
	}
	for _, l := range logs {
		if l.Type != raft.LogCommand {
			continue
		}
		first := l.Index
		if led := o.led.Load(); led != nil && o.applied() < led[1] {
			first = led[0]
		}
		o.led.Store(&[2]uint64{first, l.Index})
	}
}

// beginBytes is from which size on a write is begun before the entry is sent. With many clients the write's
// goroutine would wait behind all that were just answered, for longer than a disk takes; to hand a small one to the
// kernel takes longer than that.
const beginBytes = 64 << 10

func bytesOf(logs []*raft.Log) (n int) {
	for _, l := range logs {
		n += len(l.Data)
	}
	return n
}

// overlaps reports whether these are entries that only the state machine acts
// on. What the library itself acts on, such as the first entry of a term, the
// barrier behind it and configurations, is written the slow way.
func overlaps(logs []*raft.Log) bool {
	for _, l := range logs {
		if l.Type != raft.LogCommand {
			return false
		}
	}
	return bytesOf(logs) <= knob.OverlapBytes.Of(overlapBytes)
}

// first returns the first entry that is being written, or 0, and what to wait for.
func (o *overlapLog) first() (uint64, <-chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.writing == nil {
		return 0, nil
	}
	return o.writing[0].Index, o.done
}

// wait waits until nothing is being written.
func (o *overlapLog) wait() error {
	if _, done := o.first(); done != nil {
		<-done
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.err
}

// await waits until the entry at index is written. False says that stop closed
// first, or that it never will be.
func (o *overlapLog) await(index uint64, stop <-chan struct{}) bool {
	first, done := o.first()
	if first == 0 || index < first {
		return true
	}
	select {
	case <-done:
		return o.wait() == nil
	case <-stop:
		return false
	}
}

// committed lowers a commit index to what followers may learn: a leader applies nothing whose write is in progress.
func (o *overlapLog) committed(index uint64) uint64 {
	led := o.led.Load()
	if led == nil {
		return index
	}
	if applied := o.applied(); applied < led[1] {
		return min(index, max(applied, led[0]-1))
	}
	return index
}

// GetLog implements raft.LogStore.
func (o *overlapLog) GetLog(index uint64, out *raft.Log) error {
	if o.inMemory(index, out) {
		return nil
	}
	if first, _ := o.first(); first != 0 && index >= first {
		if err := o.wait(); err != nil {
			return err
		}
	}
	return o.logCache.GetLog(index, out)
}

// inMemory copies an entry to out if that needs no access to the disk.
func (o *overlapLog) inMemory(index uint64, out *raft.Log) bool {
	o.mu.Lock()
	if o.writing == nil || index < o.writing[0].Index {
		o.mu.Unlock()
		return o.cached(index, out)
	}
	defer o.mu.Unlock()
	i := index - o.writing[0].Index
	if i >= uint64(len(o.writing)) || !o.leads() {
		return false
	}
	*out = *o.writing[i]
	return true
}

// FirstIndex implements raft.LogStore.
func (o *overlapLog) FirstIndex() (uint64, error) {
	if err := o.wait(); err != nil {
		return 0, err
	}
	return o.logCache.FirstIndex()
}

// LastIndex implements raft.LogStore.
func (o *overlapLog) LastIndex() (uint64, error) {
	if err := o.wait(); err != nil {
		return 0, err
	}
	return o.logCache.LastIndex()
}

// DeleteRange implements raft.LogStore.
func (o *overlapLog) DeleteRange(min, max uint64) error {
	if err := o.wait(); err != nil {
		return err
	}
	o.appended.Store(0)
	return o.logCache.DeleteRange(min, max)
}
