package lending

import (
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
)

// A command can use keys that it does not name: a write to a time series also updates the
// destinations of its compaction rules. This file adds such linked keys to those that a cross-shard
// transaction locks. A participating shard reports the missing ones when it grants its lock (an
// fsm.Loan), and the transaction starts again with them. See fsm/lending_links.go.

// maxLinkBytes limits the names in one entry of knownLinks.
const maxLinkBytes = 4 << 10

// knownLinks holds the links that participants have reported, which saves later transactions a
// retry. An outdated entry is harmless: extra keys are locked needlessly, and missing ones are
// reported again. It is safe for concurrent use.
type knownLinks struct {
	mu    sync.Mutex
	of    map[string][]fsm.NeededKey
	until time.Time // All entries expire together.
}

func (c *knownLinks) remember(name string, to []fsm.NeededKey) {
	size := len(name)
	for _, k := range to {
		size += len(k.Key)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.of == nil {
		c.of, c.until = map[string][]fsm.NeededKey{}, time.Now().Add(largeTTL)
	}
	if size <= maxLinkBytes && len(c.of) < maxLargeKeys {
		c.of[name] = to
	}
}

// foresee returns the known links of the keys whose values may stay in their shards (MayStay), as
// large values do to avoid a copy. The coordinating shard, which runs the transaction, does not see
// those values, so it could not find their links.
func (c *knownLinks) foresee(parts []part) (linked []fsm.NeededKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.of == nil || time.Now().After(c.until) {
		c.of = nil
		return nil
	}
	for i := range parts {
		for _, k := range parts[i].keys {
			if k.MayStay && k.Links && !k.NoValue {
				linked = append(linked, c.of[nameOf(&k)]...)
			}
		}
	}
	return linked
}

// link adds keys to those that the operation locks, and discards its cached division by shard.
func (s *operation) link(keys []fsm.NeededKey) {
	if len(keys) > 0 {
		s.linked, s.own = append(s.linked, keys...), partition{}
	}
}

// learnLinks gives transactions the linked keys that they lack, and reports whether there are any.
// members are the transactions of one batch, which has locked their keys together and got loans.
func (l *Coordinator) learnLinks(members []*member, loans []fsm.Loan) bool {
	reads := slices.ContainsFunc(members, func(m *member) bool { return m.s.Ops[0].ReadsLinks() })
	missing := map[string][]fsm.NeededKey{}
	for i := range loans {
		for _, links := range loans[i].MissingLinks(reads) {
			missing[nameOf(&links.From)] = links.To
			l.links.remember(nameOf(&links.From), links.To)
		}
	}
	if len(missing) == 0 {
		return false
	}
	for _, m := range members {
		for i := range m.parts {
			for _, k := range m.parts[i].keys {
				m.s.link(missing[nameOf(&k)])
			}
		}
	}
	return true
}
