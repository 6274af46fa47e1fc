package timeseries

import (
	"errors"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
)

var errDenied = errors.New("NOPERM TSDB: current user doesn't have read permission to one or more keys " +
	"that match the specified filter")

// Permitted applies a user's key permissions to the results. TS.QUERYINDEX omits the keys that the
// user may not read. The other commands log the first one, and fail.
func (q *Query) Permitted(all []Result, mayRead func(key string) bool, log func(key string)) ([]Result, error) {
	denied := func(r Result) bool { return !mayRead(r.Key) }
	if q.kind == QueryIndex {
		return slices.DeleteFunc(all, denied), nil
	}
	if i := slices.IndexFunc(all, denied); i >= 0 {
		log(all[i].Key)
		return nil, errDenied
	}
	return all, nil
}

// Reply writes the reply for the results of Merge, which it may reorder.
func (q *Query) Reply(w *resp.Writer, all []Result) {
	write := q.writeRange
	switch {
	case q.kind == QueryIndex:
		w.Set(len(all))
		for i := range all {
			w.BulkString(all[i].Key)
		}
		return
	case q.kind == MGet:
		write = writeNewest
	case q.groupBy != "":
		all, write = q.groups(all), q.writeGroup
	case q.excludeEmpty:
		all = slices.DeleteFunc(all, func(r Result) bool { return len(r.rows.times) == 0 })
	}
	WriteKeyed(w, len(all))
	for i := range all {
		write(w, &all[i])
	}
}

func writeNewest(w *resp.Writer, r *Result) {
	WriteEntry(w, r.Key, 2)
	if WriteLabels(w, r.labels); len(r.rows.times) == 0 {
		w.Array(0)
	} else {
		writeRow(w, r.rows.times[0], r.rows.values)
	}
}

func (q *Query) writeRange(w *resp.Writer, r *Result) {
	var names []string
	for _, a := range q.span.aggregators {
		names = append(names, a.String())
	}
	writeSeries(w, r, metadata{"aggregators", names})
}

func (q *Query) writeGroup(w *resp.Writer, r *Result) {
	labels := []keyspace.Label{{Name: q.groupBy, Value: r.group}}
	if w.Proto != 3 {
		labels = append(labels, keyspace.Label{Name: "__reducer__", Value: q.reducer.String()},
			keyspace.Label{Name: "__source__", Value: strings.Join(r.sources, ",")})
	}
	r.labels = q.shown(labels)
	writeSeries(w, r, metadata{"reducers", []string{q.reducer.String()}}, metadata{"sources", r.sources})
}

// metadata is a list that only RESP3 replies have.
type metadata struct {
	name   string
	values []string
}

func writeSeries(w *resp.Writer, r *Result, extra ...metadata) {
	if w.Proto != 3 {
		extra = nil
	}
	WriteEntry(w, r.Key, 2+len(extra))
	WriteLabels(w, r.labels)
	for _, m := range extra {
		w.Map(1)
		w.BulkString(m.name)
		w.Array(len(m.values))
		for _, v := range m.values {
			w.BulkString(v)
		}
	}
	r.rows.Reply(w)
}
