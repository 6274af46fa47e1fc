package placement

// A shard leaves eviction to those with better candidates, which it recognizes by their typical score
// (fsm.Evictor.Typical). Only a primary sees reads, so under LRU and LFU policies it reports its score
// to the other nodes. On a follower, all keys seem unused, and every primary would wait for the others.
//
// Splitting the work by size would need no reports, but a busy shard would then lose recent keys while
// another keeps old ones. That is only the fallback for a shard whose score is unknown.

import "github.com/quorate/quorate/store"

// reportLag is by how much a score may have risen since it was reported. Without it, each of several
// equal shards would take itself for the best, and cover the whole deficit.
const reportLag = 3

func isReported(g *store.Group) bool { return g.Serving() == 0 && g.Eviction.UsesAccesses() }

// scoreOf returns the typical score of a local replica's shard, or zero and false.
func (mem *Memory) scoreOf(g *store.Group) (score uint64, known bool) {
	if !isReported(g) {
		return g.Eviction.Typical(), true
	}
	if scores := mem.scores.Load(); scores != nil {
		score, known = (*scores)[g.ID()]
	}
	return score, known
}

// scoreToReport returns the score of a shard that this node leads, or nil if others do not need it.
func (mem *Memory) scoreToReport(group uint32) *uint64 {
	g := mem.n.Groups()[group]
	if g == nil || !mem.perNode.Load() || !g.Eviction.UsesAccesses() || !g.Eviction.CanEvict() {
		return nil
	}
	return new(g.Eviction.Typical())
}

// rivals returns the memory usage of the other local shards whose eviction candidates may be as good
// as this shard's, and the best score among them. Their leaders may be on nodes with free memory, in
// which case this shard soon stops relying on them.
func (mem *Memory) rivals(group uint32) (bytes int64, least uint64) {
	groups, own := mem.n.Groups(), uint64(0)
	if g := groups[group]; g != nil {
		own, _ = mem.scoreOf(g)
	}
	for id, g := range groups {
		if id == group || !g.Eviction.CanEvict() {
			continue
		}
		score, known := mem.scoreOf(g)
		if least = max(least, score); isReported(g) {
			score += reportLag
		}
		if score >= own || !known {
			bytes += g.Eviction.UsedMemory()
		}
	}
	return bytes, least
}
