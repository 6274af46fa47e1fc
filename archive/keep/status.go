package keep

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/quorate/quorate/archive"
)

// This file computes the log archive's status for INFO: whether the whole server can be restored,
// and up to which time. That requires a time that the archives of all shards cover. Each primary
// regularly checks its shard's files (check.go), and publishes the result and its progress,
// together called the shard's position, in its node's checkpoint file in the archive.

const (
	// silentAfter is how long a shard's position may stand still before that is an error.
	silentAfter = 2 * time.Minute
	// uncheckedAfter is how long a check counts. Reading large bases can delay the next one.
	uncheckedAfter = time.Hour
)

// Figures are the status and metrics of an archive.
type Figures struct {
	On     bool
	Place  string        // without secrets
	Behind time.Duration // age of the oldest write that is not archived, in the shards that this node leads
	Err    string        // why writing or restoring fails; "" if nothing is known to fail

	// Pending is set if there is no error, but no check has found all shards restorable either.
	Pending bool
	Until   int64     // Unix ms of the newest restore point of the whole server; 0: none is known
	Checked time.Time // the oldest of the shards' last checks; zero: one has had none
	Damage  int64     // how often this node has found files missing or damaged
}

func (n *archiver) figures() Figures {
	now, shards := time.Since(n.began), n.o.Shards()
	n.mu.Lock()
	defer n.mu.Unlock()
	f := Figures{On: true, Place: n.t.Shown, Damage: n.damage.Load()}
	var problems []string
	for _, err := range n.failures {
		problems = append(problems, err.Error())
	}
	for _, g := range n.groups {
		if g.leader != nil {
			f.Behind = max(f.Behind, g.leader.state.lag(now, &g.moments))
		}
	}
	since, until, checked := int64(0), int64(math.MaxInt64), int64(math.MaxInt64)
	restorable, positions := len(shards.Primaries) > 0, n.confirmed(shards)
	clock, _ := n.unixMilli(now)
	var silent []string
	for _, id := range slices.Sorted(maps.Keys(shards.Primaries)) {
		p := positions[id]
		since, until, checked = max(since, p.Since), min(until, p.Until), min(checked, p.Checked)
		restorable = restorable && p.Since != 0 && time.Since(time.UnixMilli(p.Checked)) < uncheckedAfter
		if p.Problem != "" {
			problems = append(problems, p.Problem)
		}
		n.silentSince[id] = cmp.Or(p.Until, n.silentSince[id], clock)
		if shards.AllReport && clock-n.silentSince[id] > silentAfter.Milliseconds() {
			silent = append(silent, n.silence(id))
		}
	}
	if restorable && since <= until {
		f.Until = until
	}
	if len(shards.Primaries) > 0 && checked != 0 {
		f.Checked = time.UnixMilli(checked)
	}
	switch {
	case len(problems) > 0:
		f.Err = slices.Min(problems)
	case len(silent) > 0:
		f.Err = silent[0]
	}
	f.Pending = f.Err == "" && f.Until == 0
	return f
}

// silence explains that a shard's position does not advance. The caller holds mu.
func (n *archiver) silence(shard uint32) string {
	if n.unreadable != nil {
		return fmt.Sprintf("the checkpoint of shard %d cannot be read: %v", shard, n.unreadable)
	}
	return fmt.Sprintf("shard %d has not been archived for %v: check that it has a primary, and that the primary has the same quorate-archive location",
		shard, silentAfter)
}

// confirmed returns each shard's position from the stored checkpoint of its primary. For shards
// that this node leads, damage found since then counts at once. The caller holds mu.
func (n *archiver) confirmed(shards Shards) map[uint32]archive.Position {
	positions := map[uint32]archive.Position{}
	for node, all := range n.reported {
		for _, p := range all {
			if p.Term != 0 && shards.Primaries[p.Shard] == node {
				positions[p.Shard] = p
			}
		}
	}
	for id, g := range n.groups {
		if g.leader == nil {
			continue
		}
		stored := positions[id]
		now, _ := n.positionOf(g.leader)
		if stored.Problem = now.Problem; now.Since != stored.Since {
			stored.Since = 0
		}
		positions[id] = stored
	}
	return positions
}
