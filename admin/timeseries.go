package admin

import (
	"errors"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/timeseries"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/transport"
)

// The commands that select time series by label are server commands, like FT.SEARCH, because each
// involves all shards. They check permissions for the keys that they find. Requiring access to all keys
// would be simpler, but would make them useless to a user who is limited to a prefix.

// seriesCommands returns the TS.* commands that name no keys.
func seriesCommands(a *Admin) (all []*transport.Command) {
	for kind := range timeseries.MRevRange + 1 {
		q, spec := seriesQuery{a, kind}, fsm.CommandOf(kind.String()).Spec
		spec.Flags |= command.NoScript // COMMAND INFO has always shown it, and it holds with several shards.
		all = append(all, &transport.Command{
			Spec: spec, Run: afterRegionWrites(a, q.serve), Isolate: q.isolate, InShard: q.inShard,
		})
	}
	return all
}

type seriesQuery struct {
	a    *Admin
	kind timeseries.Kind
}

func (q seriesQuery) checkLevel(s *transport.Session) error {
	if refusal := s.NeedsLevel(q.kind.String(), rules.TimeSeries); refusal != "" {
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

// inShard implements transport.Command.InShard. The transaction may be forwarded to another region.
func (q seriesQuery) inShard() error {
	switch {
	case !q.a.Node.Queries.OneShard():
		return errors.New("on a server with several shards")
	case q.a.Regions != nil && q.a.Regions.AnyLacks(rules.StandaloneSeries):
		return errors.New("until all regions are upgraded")
	}
	return nil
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
	query, err := timeseries.DialectAt(q.a.Node.Level()).ParseQuery(q.kind, args[1:])
	if err != nil {
		return err
	}
	found, err := q.a.Node.Queries.Series(s.Context(), s.DB(), q.kind, args[1:])
	if err != nil {
		return err
	}
	mayRead := func(key string) bool { return s.MayReadKey(args, key) }
	if found, err = query.Permitted(found, mayRead, s.LogDeniedKey); err != nil {
		return err
	}
	query.Reply(s.Writer, found)
	return nil
}
