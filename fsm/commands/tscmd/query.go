package tscmd

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/timeseries"
	"github.com/quorate/quorate/rules"
)

// This file implements TS.QUERYINDEX, TS.MGET, TS.MRANGE and TS.MREVRANGE inside a shard's state
// machine. They select time series by label instead of by key.
//
// A query by label runs here only in a script, or in a transaction that writes, where it must see the
// state at its position. Otherwise, the server command of the same name runs (package admin), which
// covers all shards and does not delay writes.

const (
	filterSyntax     = "[WITHLABELS] [SELECTED_LABELS label [label ...]] FILTER filter [filter ...]"
	multiRangeSyntax = timeseries.RangeSyntax + " [EXCLUDEEMPTY] " + filterSyntax + " [GROUPBY label REDUCE reducer]"

	// lookupWork is what a script is charged for each series that a query examines.
	lookupWork = 20
)

var querySpecs = [...]command.Spec{
	timeseries.QueryIndex: {
		Arity: -2, Syntax: "filter [filter ...]",
		Summary: "Returns the keys of the time series whose labels match.",
	},
	timeseries.MGet: {
		Arity: -3, Syntax: "[LATEST] " + filterSyntax,
		Summary: "Returns the newest sample of each time series whose labels match.",
	},
	timeseries.MRange: {
		Arity: -5, Syntax: multiRangeSyntax,
		Summary: "Returns a range of each time series whose labels match, oldest first.",
	},
	timeseries.MRevRange: {
		Arity: -5, Syntax: multiRangeSyntax,
		Summary: "Returns a range of each time series whose labels match, newest first.",
	},
}

func queryCommands() (all []*call.Command) {
	for i, spec := range querySpecs {
		kind := timeseries.Kind(i)
		spec.Name, spec.Flags = kind.String(), command.ReadOnly
		spec.Complexity = "O(N) where N is the size of the matching data"
		read := func(c *call.ReadCall) { failed(&c.Request, query(c, kind)) }
		all = append(all, &call.Command{Spec: spec, Read: read, Level: rules.StandaloneSeries, Reach: call.SeesAll, Metered: true})
	}
	return all
}

// query writes the reply to a query by label, unless it returns an error.
func query(c *call.ReadCall, kind timeseries.Kind) error {
	q, err := timeseries.DialectAt(c.Level()).ParseQuery(kind, c.Args[1:])
	if err != nil {
		return err
	}
	if c.Shard().Partial {
		return errSeveralShards
	}
	q.LimitMemory(c)
	found, steps, err := q.Run(timeseries.Shard{
		DB:     c.Database(),
		Serves: func(uint16) bool { return true },
		Expired: func(e *keyspace.Entry) bool {
			c.AddWork(lookupWork)
			return c.Alive(e) == nil
		},
	})
	if c.AddWork(steps); err != nil {
		return err
	}
	if found, err = q.Permitted(found, c.MayReadKey, c.LogDeniedKey); err == nil {
		q.Reply(c.Writer, found)
	}
	return err
}
