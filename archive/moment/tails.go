package moment

import (
	"context"
	"slices"
)

// Shards upload independently, so their archived logs end at different times in a crash. If the
// server also loses its last writes, no leader uploads the rest. One shard's lost entries can then
// depend on entries that exist nowhere. This file keeps such entries out of a cut.

// scanStart returns the time around which the scan for steps must start. That is m.At, or earlier
// if the given restore points include lost entries, all of which must be scanned. It sets m.lost.
func (a *Archive) scanStart(ctx context.Context, m *Moment, points map[uint32]restorePoint) (int64, error) {
	start := m.At
	m.lost = map[uint32]uint64{}
	for _, g := range a.groups {
		s := points[g.id]
		l, err := a.lossAfter(ctx, g, s.term)
		if err != nil {
			return 0, err
		}
		if l.from == 0 {
			continue
		}
		m.lost[g.id] = l.from
		for found := true; found && s.index >= l.from; {
			start = min(start, s.at)
			if s, found, err = a.atWriter(ctx, g.writers[g.writerOf(s.term)], s.at-1); err != nil {
				return 0, err
			}
		}
	}
	return start, nil
}

// excludeUnfounded lowers m.Cut to before each lost step of a transaction whose previous phase is
// not in the archive: see transactionLinks. It ignores transactions that began before the scan.
func (m *Moment) excludeUnfounded(steps map[uint32][]Step, from map[uint32]uint64) {
	committed, returned := map[string]bool{}, map[string][]uint32{}
	for id, log := range steps {
		for _, s := range log {
			switch s.Word {
			case "#borrow":
				committed[s.ID] = true
			case "#back":
				returned[s.ID] = append(returned[s.ID], id)
			}
		}
	}
	for id, first := range m.lost {
		for _, s := range steps[id] {
			unfounded := false
			switch s.Word {
			case "#loan": // The next leader's no-op has taken the index of the lock.
				unfounded = m.empty[entryRef{s.Group, s.Number}]
			case "#back":
				unfounded = s.Number > from[id] && !committed[s.ID]
			case "#paid":
				unfounded = committed[s.ID] && !slices.Contains(returned[s.ID], s.Group)
			}
			if unfounded && s.Index >= first {
				m.Cut[id] = min(m.Cut[id], s.Index-1)
			}
		}
	}
}
