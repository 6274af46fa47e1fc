package rdbfile

import (
	"time"

	"github.com/quorate/quorate/fsm"
)

// Figures holds the RDB statistics for INFO and /metrics.
type Figures struct {
	Changes  int64         // Changes since the last save.
	Running  time.Duration // Elapsed time of the current background save; negative if none.
	Failed   bool
	Took     time.Duration // Duration of the last background save, or 0.
	Copied   int64         // Peak copy-on-write bytes of that save.
	Saves    int64         // Number of saves started.
	LastSave time.Time     // Time of the last save; initially the server's start time.
	Loaded   fsm.Loaded    // Statistics of the last file loaded.
}

// Figures returns the current statistics.
func (k *Keeper) Figures() Figures {
	now := k.counted()
	f := Figures{Failed: k.failing.Load(), Running: -1, Loaded: k.lastLoad()}
	k.mu.Lock()
	defer k.mu.Unlock()
	f.Changes, f.Took, f.Copied, f.Saves, f.LastSave = now.since(k.changes), k.took, k.copied, k.saves, k.lastSaveLocked()
	if !k.began.IsZero() {
		f.Running = time.Since(k.began)
	}
	return f
}

// Progress returns the progress of the current save.
func (k *Keeper) Progress() *fsm.Progress { return &k.progress }

// ResetStats resets the save counter for CONFIG RESETSTAT.
func (k *Keeper) ResetStats() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.saves = 0
}
