package rdbfile

import (
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/store"
)

// This file implements Redis's directive "save SECONDS CHANGES". Each such pair is a save point:
// the node writes its RDB file once that much time has passed, and that many changes were made,
// since the last save. The changes of all shard replicas on this node count together. After a slow
// save, the next one is delayed, so that a large server does not save continuously.

// counts holds each local replica's number of changes since the process started.
type counts map[*fsm.Stats]int64

func (k *Keeper) counted() counts {
	all := counts{}
	for _, g := range k.Node.Groups() {
		of, n := g.Startup.Changes()
		all[of] = n
	}
	return all
}

// since returns the number of changes between before and c. Each replica that was added or removed
// in between counts as one more change.
func (c counts) since(before counts) (n int64) {
	for of, now := range c {
		then, had := before[of]
		if n += now - then; before != nil && !had {
			n++
		}
	}
	for of := range before {
		if _, has := c[of]; !has {
			n++
		}
	}
	return n
}

// retrySave is how long a save point waits after a failure, as in Redis.
const retrySave = 5 * time.Second

// SavePoints writes the RDB file whenever a save point is reached, until stop closes.
func (k *Keeper) SavePoints(stop <-chan struct{}) {
	for notDue := time.Now(); ; {
		select {
		case <-stop:
			return
		case <-ticks.After(time.Second):
		}
		k.countFromHere()
		if !k.savePointReached(time.Now()) || !k.Node.Files.Complete() || k.saveInTurn(time.Since(notDue)) {
			notDue = time.Now()
		}
	}
}

// saveInTurn saves the file, or returns false if it should wait for another node's snapshot. Saves
// are staggered because all replicas reach their save points at the same time.
func (k *Keeper) saveInTurn(due time.Duration) bool {
	for _, g := range k.Node.Groups() {
		end, ok := g.Snapshots.FileTurn(due)
		if !ok {
			return false
		}
		defer end()
	}
	if k.beginSave(true) {
		k.saveAside(false)
	}
	return true
}

// countFromHere records the node's initial replicas as the baseline for counting changes. It does
// nothing until the node has them. Otherwise, their arrival would count as a change, and a new
// server would save before its first write.
func (k *Keeper) countFromHere() {
	k.mu.Lock()
	known := k.changes != nil
	k.mu.Unlock()
	if known || !k.Node.Files.HasData() {
		return
	}
	all := k.counted()
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.changes == nil {
		for of := range all {
			all[of] = 0
		}
		k.changes = all
	}
}

func (k *Keeper) savePointReached(now time.Time) bool {
	counted := k.counted()
	k.mu.Lock()
	changes := counted.since(k.changes)
	serves, pause := k.serves, store.PauseAfter(k.took)
	failed, since := k.failing.Load() && now.Sub(k.tried) <= retrySave, now.Sub(k.lastSaveLocked())
	k.mu.Unlock()
	if changes == 0 || failed || !serves || since < pause && !k.failing.Load() {
		return false
	}
	for _, p := range k.Config.Current().Save {
		if changes >= p.Changes && since > time.Duration(p.Seconds)*time.Second {
			return true
		}
	}
	return false
}
