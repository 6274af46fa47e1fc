package figures

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
)

// This file parses statistics requests and encodes their responses. Metrics are stored as rows, one
// per interval, in a ring buffer for each resolution (Rings). The parameter "interval" selects a
// ring. In paths, "bdbs" are databases and "nodes" are machines.

// Shard describes a shard replica: its slots, whether it is the primary, and whether it is up.
type Shard struct {
	Slots     string // such as 0-4095,8192-12287
	Leads, Up bool
}

// Routes returns the statistics API, with the paths, fields and types of Redis Enterprise. keeper
// returns this machine's collector, and shards returns all shard replicas by [ShardID].
func Routes(keeper func() *Keeper, shards func(context.Context) map[int]Shard) []*route.Route {
	var all []*route.Route
	for _, k := range []struct {
		name  string
		right access.Right
		run   func(*query) ([]*object, error)
	}{
		{"cluster", access.ViewClusterStats, (*query).cluster},
		{"nodes", access.ViewNodes, (*query).machines},
		{"bdbs", access.ViewStats, (*query).databases},
		{"shards", access.ViewShards, func(q *query) ([]*object, error) { return q.shards(shards(q.Context())) }},
	} {
		for _, path := range []string{"", "/{uid}", "/last", "/last/{uid}"} {
			if k.name == "cluster" && strings.Contains(path, "{uid}") {
				continue
			}
			all = append(all, &route.Route{Pattern: "GET /v1/" + k.name + "/stats" + path, Right: k.right, Run: func(r *route.Request) (any, error) {
				q, err := read(keeper(), r, strings.Contains(path, "last"))
				if err != nil {
					return nil, err
				}
				objects, err := k.run(q)
				if err != nil {
					return nil, err
				}
				return q.write(objects, k.name == "cluster")
			}})
		}
	}
	return append(all, usageRoute(keeper), &route.Route{Pattern: "GET /v1/endpoints/stats", Right: access.ViewStats, Run: func(r *route.Request) (any, error) {
		q, err := read(keeper(), r, false)
		if err != nil {
			return nil, err
		}
		objects, err := q.endpoints()
		if err != nil {
			return nil, err
		}
		return q.write(objects, false)
	}})
}

// object holds the results for one cluster, machine, database or shard.
type object struct {
	uid    string
	more   map[string]any
	rings  rings
	fields []field
}

// query is a request for statistics.
type query struct {
	span
	*route.Request
	k       *Keeper
	uid     int             // the requested object, or 0 for all
	last    bool            // only the newest row
	metrics map[string]bool // the requested fields, or nil for all
	parent  int             // the database whose shards are requested, or 0 for all
}

// maxRows limits the rows in a response. Each takes about a kilobyte.
const maxRows = 100_000

func read(k *Keeper, r *route.Request, last bool) (*query, error) {
	q := &query{Request: r, k: k, last: last}
	if r.PathValue("uid") != "" {
		id, err := r.Number("uid")
		if err != nil {
			return nil, err
		}
		q.uid = id
	}
	v := r.URL.Query()
	for name, to := range map[string]*int64{"stime": &q.from, "etime": &q.to} {
		if text := v.Get(name); text != "" {
			t, err := time.Parse(time.RFC3339, text)
			if err != nil {
				return nil, route.Bad(fmt.Errorf("%s: %.40q is not a valid time, such as 2006-01-02T15:04:05Z", name, text))
			}
			*to = max(1, t.Unix())
		}
	}
	if text := v.Get("parent_uid"); text != "" {
		id, err := strconv.Atoi(text)
		if err != nil || id < 1 {
			return nil, route.Bad(fmt.Errorf("parent_uid: %.40q is not a valid database ID", text))
		}
		q.parent = id
	}
	if text := v.Get("metrics"); text != "" {
		q.metrics = map[string]bool{}
		for name := range strings.SplitSeq(text, ",") {
			q.metrics[strings.TrimSpace(name)] = true
		}
	}
	var names []string
	for i, ring := range Rings {
		names = append(names, ring.Name)
		if text := v.Get("interval"); text == ring.Name || text == "" && (!last || i <= 1) {
			q.rings = append(q.rings, i)
		}
	}
	if len(q.rings) == 0 {
		return nil, route.Bad(fmt.Errorf("interval: %.40q must be one of %s", v.Get("interval"), strings.Join(names, ", ")))
	}
	return q, nil
}

// write encodes the response: a list of objects with their rows or, for q.last, the newest row of
// each by ID. If one is set, the only object is returned without an enclosing list or map.
func (q *query) write(all []*object, one bool) (any, error) {
	count := 0
	for _, o := range all {
		for _, rows := range o.rings {
			count += len(rows)
		}
	}
	if count > maxRows {
		return nil, state.Invalid("too_many_values", "the result is too large (%d values for %d objects): specify an interval or a single object", count, len(all))
	}
	// The JSON is built by hand. encoding/json would scan it again, which takes longer than the
	// rest of the request.
	var b []byte
	if q.last {
		b = append(b, '{')
		for _, o := range all {
			value := o.newest(q.metrics)
			if value == nil && one {
				return nil, &state.Problem{Code: "no_stats", Text: "no metrics have been collected yet: try again in a second", Busy: true}
			}
			if one {
				return text(value), nil
			}
			if value != nil {
				b = append(append(separate(b), `"`+o.uid+`":`...), value...)
			}
		}
		return text(append(b, '}')), nil
	}
	b = append(b, '[')
	for _, o := range all {
		more, err := json.Marshal(o.more)
		if err != nil {
			return nil, err
		}
		b = append(separate(b), `{"uid":"`+o.uid+`",`...)
		if o.more != nil {
			b = append(append(b, more[1:len(more)-1]...), ',')
		}
		b = append(b, `"intervals":[`...)
		for _, ring := range q.rings {
			for _, r := range o.rings[ring] {
				b = interval(separate(b), o.fields, ring, r, q.metrics)
			}
		}
		b = append(b, "]}"...)
	}
	if one || q.uid != 0 {
		return text(b[1:]), nil
	}
	return text(append(b, ']')), nil
}

func text(b []byte) *route.Text { return &route.Text{Type: "application/json", Text: append(b, '\n')} }

// separate puts a comma between two values.
func separate(b []byte) []byte {
	if last := b[len(b)-1]; last != '[' && last != '{' {
		b = append(b, ',')
	}
	return b
}

// newest encodes the last row of the finest ring that has any, or returns nil.
func (o *object) newest(metrics map[string]bool) []byte {
	for _, ring := range slices.Sorted(maps.Keys(o.rings)) {
		if rows := o.rings[ring]; len(rows) > 0 {
			return interval(nil, o.fields, ring, rows[len(rows)-1], metrics)
		}
	}
	return nil
}

func (q *query) cluster() ([]*object, error) {
	return []*object{{rings: q.k.cluster(q.Context(), &q.span), fields: clusterFields}}, nil
}

func (q *query) machines() ([]*object, error) {
	if q.uid != 0 && q.State.Machines[q.uid] == nil {
		return nil, &state.Problem{Code: "node_not_found", Text: fmt.Sprintf("node %d does not exist", q.uid), Missing: true}
	}
	known, all := q.k.machinesAndShards(q.Context(), []string{machineName}, &q.span), []*object{}
	for _, id := range q.State.MachineIDs() {
		if q.uid == 0 || q.uid == id {
			all = append(all, &object{uid: strconv.Itoa(id), rings: known[id][machineName], fields: machineFields})
		}
	}
	return all, nil
}

// wanted returns the requested databases.
func (q *query) wanted() ([]*state.Database, error) {
	if q.uid != 0 {
		d, err := q.Database()
		return []*state.Database{d}, err
	}
	ids := q.State.DatabaseIDs()
	if len(ids) == 0 && q.last { // monitoring agents detect an empty cluster by this error
		return nil, &state.Problem{Code: "db_not_found", Text: "the cluster has no databases", Missing: true}
	}
	var all []*state.Database
	for _, id := range ids {
		all = append(all, q.State.Databases[id])
	}
	return all, nil
}

func (q *query) databases() ([]*object, error) {
	wanted, err := q.wanted()
	if err != nil {
		return nil, err
	}
	known, all := q.k.databases(q.Context(), wanted, &q.span), []*object{}
	for _, d := range wanted {
		all = append(all, &object{uid: strconv.Itoa(d.ID), rings: known[d.ID], fields: databaseFields})
	}
	return all, nil
}

func (q *query) endpoints() ([]*object, error) {
	all, err := q.databases()
	for _, o := range all {
		o.uid += ":1:1"
	}
	return all, err
}

func (q *query) shards(placed map[int]Shard) ([]*object, error) {
	names := []string{"shard-"}
	if q.uid != 0 {
		names = sourcesOf(q.State, q.uid)
	}
	known, all := q.k.machinesAndShards(q.Context(), names, &q.span), []*object{}
	for _, id := range q.State.DatabaseIDs() {
		d := q.State.Databases[id]
		replicas := replicasByRing(d, known)
		for _, member := range d.Members {
			for group := 1; group < shardsOfMember; group++ {
				number := ShardID(member, group)
				rings, ok := known[member.Machine][shardName(number)]
				if !ok || member.Witness || q.uid != 0 && q.uid != number || q.parent != 0 && q.parent != id {
					continue
				}
				for ring := range rings {
					rings[ring] = replicas[ring].served(member.ID, group, ring)
				}
				more := map[string]any{"node_uid": strconv.Itoa(member.Machine), "role": "slave", "status": "inactive", "assigned_slots": placed[number].Slots}
				if placed[number].Leads {
					more["role"] = "master"
				}
				if placed[number].Up {
					more["status"] = "active"
				}
				all = append(all, &object{uid: strconv.Itoa(number), rings: rings, fields: shardFields, more: more})
			}
		}
	}
	if q.uid != 0 && len(all) == 0 {
		return nil, &state.Problem{Code: "shard_not_exist", Text: fmt.Sprintf("shard %d does not exist", q.uid), Missing: true}
	}
	return all, nil
}
