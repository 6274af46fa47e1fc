package search

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/listpack"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// filled returns a built index of n documents, which also have the fields m and u.
func filled(t *testing.T, n int) *fixture {
	f := newFixture(t, "PREFIX 2 doc do SCHEMA n NUMERIC t TEXT")
	for i := range n {
		f.hset(fmt.Sprint("doc", i), "n", fmt.Sprint(i), "m", fmt.Sprint(-i), "t", fmt.Sprint("old", i), "u", fmt.Sprint("new", i))
	}
	f.finishWork()
	f.eager = true
	return f
}

func (f *fixture) addIndex(name, definition string) *Index {
	f.defs = append(slices.Clip(f.defs), catalog.Index{Name: name, Args: strings.Fields(definition)})
	f.endEntry()
	return f.Find(0, name)
}

func TestOldFieldsAnswerDuringAlter(t *testing.T) {
	for _, c := range []struct {
		query, options, want string
		waits                bool
	}{
		{"@n:[7 7]", "RETURN 1 m", "1 doc7[m -7]", false},
		{"@t:old7", "NOCONTENT", "1 doc7", false},
		{"new7", "NOCONTENT", "1 doc7", true},
		{"@n:[7 8] -@m:[-7 -7]", "NOCONTENT", "1 doc8", true},
		{"@n:[7 8]", "NOCONTENT SORTBY m", "2 doc8 doc7", true},
		{"ismissing(@none)", "LIMIT 0 0", "100", true},
	} {
		f := filled(t, 100)
		f.alter("m NUMERIC")
		f.step()
		f.alter("u TEXT none TAG INDEXMISSING")
		if f.expect(c.query, f.search(c.query, c.options), c.want); f.index().Built() != c.waits {
			t.Errorf("%s %s: waited for the build: %v", c.query, c.options, !c.waits)
		}
	}
}

func TestIndexesShareTheirScan(t *testing.T) {
	const docs = 400
	f := filled(t, docs)
	before := f.databases[0].scanned
	for i := range 20 {
		f.addIndex(fmt.Sprint(i), "SCHEMA m NUMERIC")
		f.step()
	}
	if f.finishWork(); f.databases[0].scanned-before > 2*docs {
		t.Errorf("the builds have read %d keys", f.databases[0].scanned-before)
	}
	for _, x := range f.All() {
		if info := x.Summary(); info.Building || info.Docs != docs {
			t.Errorf("index %s: %+v", x.Def.Name, info)
		}
	}
}

func TestQueriesDoNotWaitForExpiredDocuments(t *testing.T) {
	for _, byField := range []bool{false, true} {
		f := filled(t, 500)
		for i := 1; i < 500; i++ {
			key := fmt.Append(nil, "doc", i)
			if !byField {
				f.ks.SetExpire(0, hashslot.Of(key), key, 2)
				continue
			}
			v := f.index().entry(string(key)).Clone()
			for _, field := range []byte("nmtu") {
				v.Hash().SetExpire([]byte{field}, 2)
			}
			f.set(string(key), v)
		}
		f.endEntry()
		f.now++
		f.endEntry()
		f.expect("search", f.search("-@t:none", "NOCONTENT"), "1 doc0")
		err := f.open()[0].Use(func(r *Reader) { f.expect("count and keys", fmt.Sprint(r.Info().Docs, r.Keys(9)), "1 [doc0]") })
		if err != nil || !f.HasWork() {
			t.Errorf("the query has waited for the removal, or failed: %v", err)
		}
	}
}

func TestEntriesDoNotPurgeExpiredDocuments(t *testing.T) {
	const count = 500
	f := filled(t, count)
	for i := range count {
		key := fmt.Append(nil, "doc", i)
		f.ks.SetExpire(0, hashslot.Of(key), key, 2)
	}
	f.endEntry()
	terms := f.index().fields[f.index().Schema.Field("t").Number].(*dictionary).byText
	before := len(terms)
	f.now++
	for i := range count / 2 {
		key := fmt.Append(nil, "doc", i)
		f.ks.Delete(0, hashslot.Of(key), key)
	}
	if f.endEntry(); len(terms) != before {
		t.Errorf("the entry has removed %d of %d terms", before-len(terms), before)
	}
	f.expect("search", f.search("*", "NOCONTENT"), "0")
	for i := range count { // Writes bound the backlog even if the background work never runs.
		f.hset("doc0", "t", fmt.Sprint("new", i))
		f.endEntry()
	}
	if f.HasWork() || len(terms) != 1 {
		t.Errorf("%d terms are left", len(terms))
	}
}

func TestIndexIsFreedWhenMemoryIsExhausted(t *testing.T) {
	f := filled(t, 3000)
	size := f.MemUsage()
	limit := size * 3 / 2
	f.Exhausted = func() bool { return f.MemUsage() > limit }
	second := f.addIndex("second", "SCHEMA t TEXT u TEXT")
	if f.finishWork(); second.Err() == nil || second.fields != nil || f.MemUsage() != size {
		t.Fatalf("the indexes take %d bytes instead of %d, with the error %v", f.MemUsage(), size, second.Err())
	}
	f.expect("the older index", f.search("old7", "NOCONTENT"), "1 doc7")
	if f.Rebuild(size / 2) {
		t.Error("the build was repeated without more memory")
	}
	limit = 10 * size
	f.Rebuild(limit)
	if f.finishWork(); f.LacksMemory() || f.Find(0, "second").Summary().Docs != 3000 {
		t.Error("the index was not rebuilt")
	}

	limit = 0
	f.pause = func() error { // Other keys displace both indexes during a query.
		for i := 0; f.index().Err() == nil; i++ {
			f.hset(fmt.Sprint("other", i), "x", strings.Repeat("x", checkInterval))
		}
		return nil
	}
	f.expect("the paused query", f.search("*", ""), "error: OOM")
	if f.finishWork(); f.MemUsage() != 0 || f.index().fields != nil {
		t.Errorf("the indexes were not freed: %d bytes", f.MemUsage())
	}
}

func TestOldFieldsSurviveAlterThatDoesNotFit(t *testing.T) {
	alterWithoutMemory(t, 1000, 50)
	alterWithoutMemory(t, 2, 30_000) // Memory runs out within a document.
}

// TestAlterDuringStall adds another field before the one that did not fit has been removed.
func TestAlterDuringStall(t *testing.T) {
	f := filled(t, 1000)
	f.alter("long TEXT")
	f.Exhausted = func() bool { return true }
	f.hset("doc1", "long", fmt.Sprint(rand.Perm(30_000), " last"))
	if f.Exhausted = nil; f.index().Stalled() == nil {
		t.Fatal("the field has not stalled")
	}
	if f.alter("u TAG"); f.index().complete == 0 {
		t.Error("the old fields were discarded")
	}
	f.finishWork()
	f.expect("the last word", f.search("last", "NOCONTENT"), "1 doc1")
}

func alterWithoutMemory(t *testing.T, docs, words int) {
	f := filled(t, 1000)
	for i := range docs {
		f.hset(fmt.Sprint("doc", i), "long", strings.ReplaceAll(fmt.Sprint(rand.Perm(words)), " ", fmt.Sprint(" w", i, "x"))+" common")
	}
	size := f.MemUsage()
	f.Exhausted = func() bool { return f.MemUsage() > size+1<<20 }
	f.alter("long TEXT")
	if f.finishWork(); f.index().Err() != nil || f.index().Stalled() == nil || f.MemUsage() > size*11/10 {
		t.Fatalf("the index takes %d bytes instead of %d, with the error %v", f.MemUsage(), size, f.index().Err())
	}
	f.hset("doc-late", "t", "late", "long", "common")
	f.expect("an old field", f.search("@t:late", "LIMIT 0 0"), "1")
	f.Exhausted = nil
	f.Rebuild(1 << 30)
	f.finishWork()
	f.expect("the new field", f.search("common", "LIMIT 0 0"), fmt.Sprint(docs+1))
}

func TestMemoryIsCheckedAtAnyGranularity(t *testing.T) {
	const limit = 2 << 20
	for indexes, words := range map[int]int{1: 50_000, 100: 500} {
		f, peak := newFixture(t, "SCHEMA n NUMERIC"), int64(0)
		f.Exhausted = func() bool {
			var size int64
			for _, x := range f.All() {
				size += x.MemUsage()
			}
			peak = max(peak, size)
			return size > limit
		}
		f.hset("k", "t", fmt.Sprint(rand.Perm(words)))
		for i := range indexes {
			f.addIndex(fmt.Sprint(i), "SCHEMA t TEXT")
		}
		if f.finishWork(); !f.LacksMemory() || peak > 2*limit {
			t.Errorf("%d indexes of %d words took %d bytes", indexes, words, max(peak, f.MemUsage()))
		}
	}
}

func TestAlterSkipsDocumentsWithoutTheField(t *testing.T) {
	f := filled(t, 100)
	f.hset("doc7", "rare", "word")
	before := f.index().version
	f.alter("rare TEXT")
	if f.expect("search", f.search("word", "NOCONTENT"), "1 doc7"); f.index().version != before+1 {
		t.Errorf("%d documents were reindexed", f.index().version-before)
	}
}

// TestReadersHideExpiredFields compares random queries before and after the background work.
func TestReadersHideExpiredFields(t *testing.T) {
	m := &model{r: rand.New(rand.NewPCG(seeds.New(t), 3)), keys: 60, records: map[string]record{}}
	m.fixture = newFixture(t, m.definition()+" t AS again TEXT")
	m.eager = true
	for range 200 {
		for range 60 {
			m.write()
		}
		m.expireFields()
		query, _ := m.condition(2)
		results := func() string {
			var info string
			err := m.open()[0].Use(func(r *Reader) { info = fmt.Sprint(r.Info().Docs, r.TagValues(r.x.Schema.Field("tag"))) })
			return fmt.Sprintln(err, info, m.search(query, "SORTBY n LIMIT 0 99 PARAMS 2 q", blob(25)),
				m.search("("+query+")=>[KNN 5 @v $q AS d]", "SORTBY d PARAMS 2 q", blob(25)))
		}
		version, early := m.index().version, results()
		if m.index().version != version || !m.HasWork() {
			t.Fatal("the queries have waited for the background work")
		}
		m.finishWork()
		m.expect(query, early, results())
	}
}

// expireFields lets random fields and keys expire, at different times between two entries.
func (m *model) expireFields() {
	for _, key := range slices.Sorted(maps.Keys(m.records)) {
		v, odds := m.index().entry(key).Clone(), 1+m.r.IntN(4)
		for _, f := range m.index().Schema.Fields {
			if _, ok := v.Hash().Get([]byte(f.Identifier), new(listpack.Scratch)); ok && m.r.IntN(odds) == 0 {
				v.Hash().SetExpire([]byte(f.Identifier), m.now+1+m.r.Int64N(10))
			}
		}
		if m.set(key, v); m.r.IntN(5) == 0 {
			m.ks.SetExpire(0, hashslot.Of([]byte(key)), []byte(key), m.now+5)
		}
	}
	m.endEntry()
	m.finishWork()
	m.now += 8
	m.endEntry()
}

func TestAlterThatChangesTheFilter(t *testing.T) {
	f := newFixture(t, "FILTER @k==1 SCHEMA t TEXT")
	f.hset("a", "t", "x", "k", "1")
	f.hset("b", "t", "x", "j", "1")
	f.finishWork()
	f.alter("j AS k NUMERIC")
	f.expect("search", f.search("*", "NOCONTENT"), "1 b")
}
