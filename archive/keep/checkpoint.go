package keep

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/internal/retry"
)

// This file writes and reads checkpoints. A checkpoint is a small file in the log archive in which
// a node states up to which entry and time its shards are archived. It lets a point-in-time restore
// tell an idle shard from one whose newest log file is missing. Each node also reads the
// checkpoints of the other primaries, to report whether the whole server can be restored
// (status.go).

// unpacedReads is the number of checkpoints that a node reads without pauses between them.
const unpacedReads = 16

// checkpoints writes this node's checkpoint until ctx ends: every tuning.send while any shard may
// be written to, and every idleEvery otherwise.
func (n *archiver) checkpoints(ctx context.Context) {
	var last time.Time
	var written []archive.Position
	var seen uint64
	for wait := n.tuning.poll; retry.Sleep(ctx, wait); {
		own, activity, pending := n.positions(), n.activity.Load(), n.figures().Pending
		changed := !slices.EqualFunc(own, written, func(a, b archive.Position) bool { a.Until = b.Until; return a == b })
		due := n.checked.Swap(false) || changed || activity != seen || time.Since(last) >= idleEvery || pending || !n.hostsAll()
		if wait = n.tuning.poll; !due || len(own) == 0 {
			continue
		}
		err := n.writeCheckpoint(ctx, own)
		if ctx.Err() != nil {
			return
		}
		if n.recordResult(task{kind: checkpointing}, err); err == nil {
			last, written, seen = time.Now(), own, activity
		}
		wait = n.tuning.send
	}
}

// watchOthers reads the checkpoints of the other primaries until ctx ends.
func (n *archiver) watchOthers(ctx context.Context) {
	var seen uint64
	var active, last time.Time
	for retry.Sleep(ctx, n.tuning.send) {
		if activity := n.activity.Load(); activity != seen || n.figures().Until == 0 || !n.hostsAll() {
			seen, active = activity, time.Now()
		}
		if time.Since(active) < 3*n.tuning.send || time.Since(last) >= n.tuning.check/3 {
			last = time.Now()
			n.readCheckpoints(ctx)
		}
	}
}

// hostsAll reports whether this node has a replica of every shard, and therefore sees every write.
func (n *archiver) hostsAll() bool {
	shards := n.o.Shards()
	n.mu.Lock()
	defer n.mu.Unlock()
	for id := range shards.Primaries {
		if n.groups[id] == nil {
			return false
		}
	}
	return true
}

// positions returns how far the archive reaches for the shards that this node leads or has led.
func (n *archiver) positions() (all []archive.Position) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, g := range n.groups {
		if g.leader != nil {
			if p, ok := n.positionOf(g.leader); ok {
				g.position = p
			}
		}
		if g.position.Index != 0 {
			all = append(all, g.position)
		}
	}
	slices.SortFunc(all, func(a, b archive.Position) int { return cmp.Compare(a.Shard, b.Shard) })
	return all
}

// positionOf returns a leader's position, or false if it has not sent a restore point yet.
func (n *archiver) positionOf(l *leader) (archive.Position, bool) {
	sent := l.state.position()
	until, known := n.unixMilli(sent.until)
	if !known || sent.index == 0 {
		return archive.Position{}, false
	}
	p := archive.Position{Shard: l.g.ID(), Index: sent.index, Until: until, Term: l.term, Log: sent.log.Name()}
	since, v := l.restorableSince(), l.lastVerdict()
	if !v.at.IsZero() {
		p.Checked = v.at.UnixMilli()
	}
	if since != 0 {
		if l.sinceConverted.at != since { // converted once, so that clock adjustments change nothing
			l.sinceConverted.at = since
			l.sinceConverted.ms, _ = n.unixMilli(since)
		}
		p.Since = min(l.sinceConverted.ms, until)
	}
	if err := cmp.Or(v.problem, n.failures[task{p.Shard, entries}], n.failures[task{p.Shard, base}], n.failures[task{kind: checking}]); err != nil {
		p.Problem = err.Error()
	}
	return p, true
}

// unixMilli converts a time relative to n.began to the clock that the nodes share.
func (n *archiver) unixMilli(at time.Duration) (int64, bool) { return n.o.At(n.began.Add(at)) }

func (n *archiver) writeCheckpoint(ctx context.Context, own []archive.Position) error {
	if len(own) == 0 {
		return nil
	}
	c := archive.Checkpoint{Name: archive.CheckpointName(shortID(n.o.Node())), Shards: own}
	_, err := put(ctx, n.t.Place, nil, c.Name, func(w io.Writer) error { _, err := w.Write(c.Encode()); return err })
	if err == nil {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.reported[n.o.Node()] = own
	}
	return err
}

// writeLastCheckpoint records the positions at a clean stop. It includes the shards of which this
// node is a replica, because their primaries may have stopped a little earlier.
func (n *archiver) writeLastCheckpoint(ctx context.Context) {
	own := n.positions()
	now, known := n.unixMilli(time.Since(n.began))
	if known && len(own) > 0 {
		for _, r := range n.o.Groups() {
			if r.Serving() == 0 && r.HeardPrimaryWithin(flushTimeout) {
				own = append(own, archive.Position{Shard: r.ID(), Index: r.Committed(), Until: now})
			}
		}
	}
	if err := n.writeCheckpoint(ctx, own); err != nil {
		n.o.Log.Warn("the log archive's last checkpoint was not written: the last writes may not be restorable", "reason", err)
	}
}

// readCheckpoints reads the checkpoints of the other primaries.
func (n *archiver) readCheckpoints(ctx context.Context) {
	self := n.o.Node()
	nodes := map[string]bool{self: true}
	var failed error
	for _, node := range n.o.Shards().Primaries {
		if node == "" || nodes[node] {
			continue
		}
		nodes[node] = true
		if len(nodes) > unpacedReads && !retry.Sleep(ctx, n.tuning.send/unpacedReads) {
			break
		}
		c, err := archive.ReadCheckpoint(ctx, n.t.Place, archive.CheckpointName(shortID(node)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			failed = err
		}
		n.mu.Lock()
		n.reported[node] = c.Shards
		n.mu.Unlock()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.unreadable = failed
	maps.DeleteFunc(n.reported, func(node string, _ []archive.Position) bool { return !nodes[node] })
}
