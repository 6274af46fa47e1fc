package tscmd

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/timeseries"
	"github.com/quorate/quorate/rules"
)

// This file creates and deletes compaction rules, which downsample a source time series into a
// destination series. Both series record a rule in their links, and it applies only while they
// agree. Deleting or replacing either key therefore ends the rule without a write to the other,
// which may be in another shard. The stale link that remains there is ignored.

// createRule implements TS.CREATERULE.
func createRule(c *call.WriteCall) {
	from, to := c.Args[1], c.Args[2]
	rule, err := dialect(c).ParseRule(c.Args[2:])
	switch {
	case failed(&c.Request, err):
	case bytes.Equal(from, to):
		c.Error(errSameKey.Error())
	case separates(c, from, to):
		c.Error(errCrossSlot)
	default:
		link(c, from, rule)
	}
}

// separates reports whether a rule between two keys must be refused because of their slots.
func separates(c *call.WriteCall, a, b []byte) bool {
	shard := c.Shard()
	oneSlot := shard.Cluster || shard.Partial && !c.Rules().Has(rules.StandaloneSeries)
	return oneSlot && !shard.Replaying && c.SlotOf(a) != c.SlotOf(b)
}

func link(c *call.WriteCall, from []byte, rule timeseries.Rule) {
	source, out := modifyLinked(c, from)
	if source == nil {
		return
	}
	if c.Shard().Replaying && c.Rules().Has(rules.RedisModules) { // Quorate never propagates this command.
		rule = rule.FromNow(source)
	}
	destination, in := modifyLinked(c, rule.Destination)
	switch out.Rules = append(out.Rules, rule); {
	case destination == nil:
	case out.Source != nil:
		c.Error(errSourceFed.Error())
	case in.Source != nil:
		c.Error(errDestinationFed.Error())
	case len(in.Rules) > 0:
		c.Error(errDestinationFeeds.Error())
	case !failed(&c.Request, out.Check()):
		in.Source = out.Self
		setLinks(c, source, out, "ts.createrule:src")
		setLinks(c, destination, in, "ts.createrule:dest")
		c.OK()
	}
}

// modifyLinked returns a series and those of its links that still apply, or writes an error and
// returns nil.
func modifyLinked(c *call.WriteCall, key []byte) (*timeseries.Series, timeseries.Links) {
	s, live := modifyExisting(c, key), timeseries.Links{Self: append([]byte{}, key...)}
	targets, ok := destinations(c, key, s, anyRule)
	for _, t := range targets {
		live.Rules = append(live.Rules, t.Rule)
	}
	if from := s.LinksAt(key).Source; ok && from != nil {
		var source *timeseries.Series
		if source, ok = linked(c, key, from, allSamples); source.LinksAt(from).RuleFor(key) >= 0 {
			live.Source = from
		}
	}
	if !ok {
		return nil, live
	}
	return s, live
}

// deleteRule implements TS.DELETERULE. It also removes the record of a rule whose other key is gone.
func deleteRule(c *call.WriteCall) {
	from, to := c.Args[1], c.Args[2]
	if !c.Accepts(timeseries.Type, from) || !c.Accepts(timeseries.Type, to) {
		return
	}
	source, destination := timeseries.Of(c.Modify(from)), timeseries.Of(c.Modify(to))
	out, in := source.LinksAt(from), destination.LinksAt(to)
	i := out.RuleFor(to)
	if i < 0 && !in.HasSource(from) {
		if modifyExisting(c, from) != nil {
			c.Error(errNoRule.Error())
		}
		return
	}
	if i >= 0 {
		out.Rules = slices.Concat(out.Rules[:i], out.Rules[i+1:])
		setLinks(c, source, out, "ts.deleterule:src")
	}
	if in.HasSource(from) {
		in.Source = nil
		setLinks(c, destination, in, "ts.deleterule:dest")
	}
	c.OK()
}

func setLinks(c *call.WriteCall, s *timeseries.Series, links timeseries.Links, event string) {
	storeLinks(s, links)
	c.Propagate(s.HeaderCommand(links.Self)...)
	c.Changed('d', event, links.Self)
}

func storeLinks(s *timeseries.Series, links timeseries.Links) {
	config := s.Config()
	config.Links = links
	s.Configure(config)
}
