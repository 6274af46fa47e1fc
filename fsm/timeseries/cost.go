package timeseries

// This file estimates the work of writing to a time series, so that the step limit of a Lua script
// covers it. A late sample rewrites its compressed chunk, and a compaction rule recomputes a
// bucket.
//
// Costs are steps of a script's budget. They depend only on the chunks, which are equal on all
// replicas.

const (
	decodeSteps  = 4   // For decoding or summarizing a sample, or for merging the summary of a chunk.
	rewriteSteps = 16  // For each sample in the chunk of a late one.
	ruleSteps    = 200 // For obtaining and changing a destination.

	// ChunkSteps is the most that rewriting a chunk costs.
	ChunkSteps = 10_000
)

// PutCost returns the steps of resolving and putting a sample at t, beyond those of appending one.
func (d Dialect) PutCost(s *Series, t int64) int64 {
	switch {
	case t >= s.tail.last.Time:
		return 0
	case d.earlier:
		return ChunkSteps
	}
	i, _ := s.overlapping(t, MaxTime)
	return int64(rewriteSteps*s.chunk(i).count + len(s.sealed))
}

// RuleCost returns the steps of computing the bucket that contains t, and writing it.
func (d Dialect) RuleCost(r Rule, source, destination *Series, t int64) int64 {
	if d.earlier {
		return ChunkSteps
	}
	start := max(r.start(t), 0)
	i, j := source.overlapping(start, start+r.Duration-1)
	visited := j - i
	if visited > 0 {
		visited += source.chunk(i).count
	}
	if j-i > 1 {
		visited += source.chunk(j - 1).count
	}
	steps := int64(decodeSteps*visited) + d.PutCost(destination, start)
	if r.Aggregator == aggTWA { // It searches for neighbors, and computes their buckets too.
		steps = 2*steps + int64(len(source.sealed))
	}
	return ruleSteps + steps
}
