package timeseries

import (
	"bytes"
	"fmt"
	"slices"
)

// A compaction rule (TS.CREATERULE) downsamples a source series into a destination series, with one
// aggregated sample for each time interval, or bucket.
//
// Both series record a compaction rule, and it applies only while they agree. So deleting, replacing
// or expiring either key ends the rule, and no user can target a key without writing that
// key. Redis instead updates the other series, which here may be locked or in another shard.

// Links is one series' record of its compaction rules.
type Links struct {
	Self   []byte // The key for which the links are valid. A copy under another key has none.
	Source []byte // Nil unless the series is a destination.
	Rules  []Rule
}

// A Rule writes one sample for each closed bucket of its source.
type Rule struct {
	Buckets
	Aggregator  Aggregator
	Destination []byte

	carry *carry // It may be nil.
}

// Check returns an error unless the links are valid.
func (l Links) Check() error {
	if len(l.Rules) > maxRules || max(len(l.Self), len(l.Source)) > maxLinkBytes {
		return errRuleLimit
	}
	for i, r := range l.Rules {
		if len(r.Destination) > maxLinkBytes {
			return errRuleLimit
		}
		if r.Duration == 0 || r.Aggregator > aggTWA || l.Source != nil || l.RuleFor(r.Destination) != i {
			return errMalformed
		}
	}
	return nil
}

// RuleFor returns the index of the rule with a destination, or -1.
func (l Links) RuleFor(destination []byte) int {
	return slices.IndexFunc(l.Rules, func(r Rule) bool { return bytes.Equal(r.Destination, destination) })
}

// HasSource reports whether key is the recorded source.
func (l Links) HasSource(key []byte) bool { return l.Source != nil && bytes.Equal(l.Source, key) }

// Others returns the keys at the other ends of the rules.
func (l Links) Others() (keys [][]byte) {
	if l.Source != nil {
		keys = append(keys, l.Source)
	}
	for _, r := range l.Rules {
		keys = append(keys, r.Destination)
	}
	return keys
}

// LinksAt returns the links of the series, given the key that holds it. s may be nil.
func (s *Series) LinksAt(key []byte) Links {
	if s == nil || !bytes.Equal(s.config.Links.Self, key) {
		return Links{}
	}
	return s.config.Links
}

// LinkedKeys returns the keys at the other ends of the rules, given the key that holds the series.
func (s *Series) LinkedKeys(key []byte) [][]byte { return s.LinksAt(key).Others() }

// RefuseMove implements keyspace.Pinned.
func (s *Series) RefuseMove(key []byte) string {
	source, destination := key, key
	switch l := s.LinksAt(key); {
	case l.Source != nil:
		source = l.Source
	case len(l.Rules) > 0:
		destination = l.Rules[0].Destination
	default:
		return ""
	}
	return fmt.Sprintf("ERR TSDB: a series with a compaction rule cannot be renamed or moved: "+
		"run TS.DELETERULE %q %q first", source, destination)
}
