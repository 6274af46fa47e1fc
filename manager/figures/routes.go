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

// Shard is where a shard is.
type Shard struct {
	Slots     string // such as 0-4095,8192-12287
	Leads, Up bool
}

// Routes are those about statistics, with the paths, fields and types of Redis Enterprise. keeper returns that of this machine, and shards those that
// there are, by their numbers.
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

// object is what is answered about one.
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
	uid     int             // 0: all
	last    bool            // only the newest value
	metrics map[string]bool // nil: all
	parent  int             // a database; 0: any
}

// mostValues is how many values an answer has at the most: each is a kilobyte.
const mostValues = 100_000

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

// write returns the answer: a list of objects, or the last value of each by its number. one: the list is about a single one anyway.
func (q *query) write(all []*object, one bool) (any, error) {
	count := 0
	for _, o := range all {
		for _, rows := range o.rings {
			count += len(rows)
		}
	}
	if count > mostValues {
		return nil, state.Invalid("too_many_values", "the result is too large (%d values for %d objects): specify an interval or a single object", count, len(all))
	}
	// The text is written here: encoding/json would read all of it again, which takes longer than all the rest.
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

// newest returns the last value of the shortest ring that has one, nil if there is none.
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

// wanted returns the databases that are meant.
func (q *query) wanted() ([]*state.Database, error) {
	if q.uid != 0 {
		d, err := q.Database()
		return []*state.Database{d}, err
	}
	ids := q.State.DatabaseIDs()
	if len(ids) == 0 && q.last { // agents know by that that there is none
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
