package search

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/fsm/search/meter"
	"github.com/quorate/quorate/fsm/search/pipeline"
	"github.com/quorate/quorate/fsm/search/request"
	"github.com/quorate/quorate/slots/hashslot"
)

// A fixture is a keyspace with one index.
type fixture struct {
	Indexes
	t      testing.TB
	ks     *keyspace.Keyspace
	defs   []catalog.Index
	now    int64
	shards uint16 // Queries read the index once for each residue of the slots.
	pause  func() error
	eager  bool // Queries wait only for the background work that they need.
}

func newFixture(t testing.TB, definition string) *fixture {
	f := &fixture{t: t, ks: keyspace.New(1, keyspace.DefaultLimits()), now: 1, shards: 1, pause: func() error { return nil }}
	f.define(definition)
	t.Cleanup(f.Close)
	return f
}

func (f *fixture) define(definition string) {
	f.defs = []catalog.Index{{ID: uint64(f.now), Name: "i", Args: strings.Fields(definition)}}
	if f.endEntry(); f.index().Err() != nil {
		f.t.Fatal(f.index().Err())
	}
}

func (f *fixture) index() *Index { return f.All()[0] }

func (f *fixture) endEntry() {
	f.ks.Settle()
	f.Update(f.ks, f.defs, f.now)
}

func (f *fixture) finishWork() { f.Work(func() bool { return true }) }

func (f *fixture) step() { f.Work(func() bool { return false }) }

func (f *fixture) alter(fields string) {
	f.defs = slices.Clone(f.defs)
	f.defs[0].Args = slices.Concat(f.defs[0].Args, strings.Fields(fields))
	f.endEntry()
}

func (f *fixture) set(key string, v keyspace.Value) {
	f.ks.Set(0, hashslot.Of([]byte(key)), []byte(key), v, false)
	f.endEntry()
}

func (f *fixture) hset(key string, pairs ...string) {
	h := keyspace.NewHashTable(0)
	for ; len(pairs) > 0; pairs = pairs[2:] {
		h.Set([]byte(pairs[0]), []byte(pairs[1]), &f.ks.Limits)
	}
	f.set(key, keyspace.NewHashValue(h))
}

func (f *fixture) del(key string) {
	f.ks.Delete(0, hashslot.Of([]byte(key)), []byte(key))
	f.endEntry()
}

// jsonObject has the parts of the JSON type that an index uses.
type jsonObject struct {
	keyspace.Object
	root jsondoc.Value
}

func (o jsonObject) Root() jsondoc.Value    { return o.root }
func (o jsonObject) MemUsage() int          { return o.root.Size() }
func (o jsonObject) Clone() keyspace.Object { return o }

func (f *fixture) setJSON(key, text string) {
	root, err := jsondoc.Parse([]byte(text))
	if err != nil {
		f.t.Fatal(err)
	}
	f.set(key, keyspace.NewObjectValue(jsonObject{root: root}))
}

var testSettings = request.Settings{Dialect: 2, MinPrefix: 2, MaxExpansions: 50, MaxResults: 1e6}

func (f *fixture) open() (readers []*Reader) {
	for shard := range f.shards {
		serves := func(slot uint16) bool { return slot%f.shards == shard }
		if f.shards == 1 {
			serves = nil
		}
		readers = append(readers, f.index().Open(serves, f.pause))
	}
	return readers
}

func (f *fixture) run(req *request.Request) (pipeline.Result, error) {
	for f.HasWork() && (!f.eager || !f.index().CanAnswer(req) || f.index().NextExpiry() <= f.now) {
		f.step()
	}
	var m meter.Meter
	var stats Statistics
	merger, counting, reading := pipeline.NewMerger(&req.Plan, &m), f.open(), f.open()
	m.Fail(f.pause())
	for _, r := range counting {
		m.Fail(r.Use(func(r *Reader) { stats.Add(r.Statistics(req).Append(nil)) }))
	}
	for _, r := range reading {
		var part pipeline.Part
		if m.Fail(r.Use(func(r *Reader) { part = r.Run(req, stats) })); m.Err() == nil {
			merger.Add(part.Append(nil))
		}
	}
	return merger.Finish()
}

// search and aggregate return the total and the rows in one line, or the error.
func (f *fixture) search(query, options string, more ...string) string {
	return f.describe(request.Search(f.index().QuerySchema(), arguments(query, options, more), testSettings))
}

func (f *fixture) aggregate(query, options string, more ...string) string {
	return f.describe(request.Aggregate(f.index().QuerySchema(), arguments(query, options, more), testSettings))
}

func arguments(query, options string, more []string) []string {
	return append(append([]string{query}, strings.Fields(options)...), more...)
}

func (f *fixture) describe(req *request.Request, err error) string {
	var result pipeline.Result
	if err == nil {
		result, err = f.run(req)
	}
	if err != nil {
		return "error: " + err.Error()
	}
	parts := []string{fmt.Sprint(result.Total)}
	for _, row := range result.Rows {
		text := row.Key
		if req.ScoreColumn >= 0 {
			text += fmt.Sprintf("=%.4f", row.Values[req.ScoreColumn].Num)
		}
		if fields := req.Plan.Fields(row); len(fields) > 0 {
			text += describeValue(expr.ListOf(fields...))
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, " ")
}

func describeValue(v expr.Value) string {
	if v.Absent() {
		return "nil"
	}
	if v.Kind != expr.List {
		return v.Text()
	}
	var items []string
	for _, item := range v.Items {
		items = append(items, describeValue(item))
	}
	return "[" + strings.Join(items, " ") + "]"
}

// expect compares a result. Of an error, want needs to have only a part.
func (f *fixture) expect(what, got, want string) {
	f.t.Helper()
	part, isError := strings.CutPrefix(want, "error: ")
	if got != want && !(isError && strings.HasPrefix(got, "error: ") && strings.Contains(got, part)) {
		f.t.Errorf("%.200s:\n got %.1000s\nwant %.1000s", what, got, want)
	}
}
