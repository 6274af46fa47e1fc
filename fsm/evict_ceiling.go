package fsm

// When memory usage exceeds maxmemory, the primary evicts keys through log entries. This file
// decides how long clients' commands wait for that.
//
// One entry evicts a limited number of keys, so a lowered limit or a large write can leave work for
// many entries. Commands then wait only until the usage is below a ceiling, which follows the usage
// down to the limit. If that takes too long, the ceiling rises, and the next wait may be twice as long.
//
// With a fixed wait, a cache could grow without bound. Waiting until there is room would block all
// clients for seconds.

// EvictRounds is for how many eviction-only entries commands wait before the ceiling first rises.
// Redis also lets commands proceed after a while.
const EvictRounds = 8

// A ceiling is the usage above which commands wait for eviction.
type ceiling struct {
	bytes    int64 // Zero means the usage at the next eviction.
	expected int64 // The usage after the last eviction.
	rises    int   // Since the usage was last within the limit.
}

// Reset must be called while there is no limit.
func (c *ceiling) Reset() { *c = ceiling{} }

// lower follows each eviction.
func (c *ceiling) lower(usage, limit int64) {
	if c.bytes, c.expected = max(min(c.bytes, usage), limit), usage; usage <= limit {
		c.rises = 0
	}
}

// Delays is called if one entry cannot evict enough keys (Eviction.Short), unless the usage is
// already falling steadily (Eviction.Gradual). It reports whether commands that have waited for
// that many rounds of eviction must wait for this one too. If not, it raises the ceiling.
func (c *ceiling) Delays(rounds int) bool {
	if rounds>>c.rises < EvictRounds {
		return true
	}
	c.bytes, c.rises = c.expected, c.rises+1
	return false
}
