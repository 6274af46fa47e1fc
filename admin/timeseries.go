package admin

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/timeseries"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/transport"
)

// The commands that select time series by label are server commands, like FT.SEARCH, because each
// involves all shards. They check permissions for the keys that they find. Requiring access to all keys
// would be simpler, but would make them useless to a user who is limited to a prefix.

const (
	seriesFilterSyntax = "[WITHLABELS] [SELECTED_LABELS label [label ...]] FILTER filter [filter ...]"
	seriesRangeSyntax  = timeseries.RangeSyntax + " [EXCLUDEEMPTY] " + seriesFilterSyntax + " [GROUPBY label REDUCE reducer]"

	maxSeriesQueryBytes = 1 << 20
)

var errSeriesDenied = errors.New("NOPERM TSDB: current user doesn't have read permission to one or more keys " +
	"that match the specified filter")

var seriesSpecs = [...]command.Spec{
	timeseries.QueryIndex: {
		Name: "TS.QUERYINDEX", Arity: -2, Syntax: "filter [filter ...]",
		Summary: "Returns the keys of the time series whose labels match.",
	},
	timeseries.MGet: {
		Name: "TS.MGET", Arity: -3, Syntax: "[LATEST] " + seriesFilterSyntax,
		Summary: "Returns the newest sample of each time series whose labels match.",
	},
	timeseries.MRange: {
		Name: "TS.MRANGE", Arity: -5, Syntax: seriesRangeSyntax,
		Summary: "Returns a range of each time series whose labels match, oldest first.",
	},
	timeseries.MRevRange: {
		Name: "TS.MREVRANGE", Arity: -5, Syntax: seriesRangeSyntax,
		Summary: "Returns a range of each time series whose labels match, newest first.",
	},
}

// seriesCommands returns the TS.* commands that name no keys.
func seriesCommands(a *Admin) (all []*transport.Command) {
	for kind, spec := range seriesSpecs {
		spec.Flags, spec.ACL = command.ReadOnly|command.NoScript, command.TimeSeries
		spec.Group, spec.Since, spec.Complexity = "module", "8.0.0", "O(N) where N is the size of the matching data"
		q := seriesQuery{a, timeseries.Kind(kind)}
		all = append(all, &transport.Command{Spec: spec, Run: afterRegionWrites(a, q.serve), Isolate: q.isolate})
	}
	return all
}

type seriesQuery struct {
	a    *Admin
	kind timeseries.Kind
}

func (q seriesQuery) checkLevel(s *transport.Session) error {
	if refusal := s.NeedsLevel(seriesSpecs[q.kind].Name, rules.TimeSeries); refusal != "" {
		return errors.New(refusal)
	}
	return nil
}

func (q seriesQuery) isolate(s *transport.Session) (func() error, error) {
	if err := q.checkLevel(s); err != nil {
		return nil, err
	}
	return q.a.Node.Queries.Isolate(s.Context())
}

func (q seriesQuery) serve(s *transport.Session, args [][]byte) {
	err := q.checkLevel(s)
	if err == nil {
		err = q.run(s, args)
	}
	if err != nil {
		s.Error(err.Error())
	}
}

func (q seriesQuery) run(s *transport.Session, args [][]byte) error {
	size := 0
	for _, arg := range args {
		if size += len(arg) + 1; size > maxSeriesQueryBytes {
			return timeseries.Error("the arguments of a query can add up to 1 MiB")
		}
	}
	query, err := timeseries.ParseQuery(q.kind, args[1:])
	if err != nil {
		return err
	}
	found, err := q.a.Node.Queries.Series(s.Context(), s.DB(), q.kind, args[1:])
	if err != nil {
		return err
	}
	denied := func(r timeseries.Result) bool { return !s.MayReadKey(args, r.Key) }
	if q.kind == timeseries.QueryIndex {
		found = slices.DeleteFunc(found, denied)
	} else if i := slices.IndexFunc(found, denied); i >= 0 {
		s.LogDeniedKey(found[i].Key)
		return errSeriesDenied
	}
	query.Reply(s.Writer, found)
	return nil
}
