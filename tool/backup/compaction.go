package backup

import (
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/timeseries"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file finds the compaction rules of time series during a restore. Such a rule (TS.CREATERULE)
// aggregates the samples of a source key into a destination key. A plain (non-cluster) server
// allows any two keys, so its backup can contain rules that do not work in a cluster.

// rulesOf returns the compaction rules whose source is the given key.
func rulesOf(key []byte, v *keyspace.Value) []timeseries.Rule {
	if v.ObjectType() != timeseries.Type {
		return nil
	}
	return v.Object().(*timeseries.Series).LinksAt(key).Rules
}

// maxRuleWarnings is the number of compaction rules that are reported by name.
const maxRuleWarnings = 20

// crossSlotRules warns of the compaction rules of a plain server that a cluster cannot run. It
// compares slots instead of shards, because any migration may separate two slots.
type crossSlotRules struct{ count int }

// check reports the rules of one key.
func (w *crossSlotRules) check(rec *rdb.Record, top *topology, show *progress) {
	if !top.isCluster() {
		return
	}
	for _, rule := range rulesOf(rec.Key, &rec.Value) {
		if hashslot.Of(rec.Key) == hashslot.Of(rule.Destination) {
			continue
		}
		if w.count++; w.count <= maxRuleWarnings {
			show.warn("the compaction rule from %.128q to %.128q in database %d crosses hash slots",
				rec.Key, rule.Destination, rec.DB)
		}
	}
}

// summarize explains the consequence, after all keys have been checked.
func (w *crossSlotRules) summarize(show *progress) {
	if w.count > 0 {
		show.warn("a cluster cannot run compaction rules that cross hash slots (%d found). Redis drops them. "+
			"Quorate may refuse new samples: set quorate-cross-slot to yes, and run TS.DELETERULE for each", w.count)
	}
}
