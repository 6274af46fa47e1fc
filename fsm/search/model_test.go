package search

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/geo"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/vector"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// A record is what the model knows about a document.
type record struct {
	key        string
	words      []string
	tag        string // Empty if the field is missing.
	n, x       int    // x is a vector of one dimension.
	place      geo.Point
	generation int
	expires    int64
}

// A model answers queries by scanning all records.
type model struct {
	*fixture
	r          *rand.Rand
	json       bool
	keys       int
	records    map[string]record
	generation int
}

var stems = map[string]string{"run": "run", "runs": "run", "running": "run", "rust": "rust", "trust": "trust", "blue": "blue"}

var vocabulary = slices.Sorted(maps.Keys(stems))

func blob(elements ...float64) string {
	var b []byte
	for _, x := range elements {
		b, _ = vector.Float32.Append(b, x)
	}
	return string(b)
}

func (m *model) word() string { return vocabulary[m.r.IntN(len(vocabulary))] }

func (m *model) point() geo.Point {
	return geo.Point{Longitude: []float64{-180, -1, 178}[m.r.IntN(3)] + 2*m.r.Float64(), Latitude: []float64{-1, 68, 83}[m.r.IntN(3)] + 2*m.r.Float64()}
}

func (m *model) write() {
	key := fmt.Sprint("doc:", m.r.IntN(m.keys))
	old, existed := m.records[key]
	delete(m.records, key)
	m.now++
	m.generation++
	d := record{key: key, tag: []string{"", "x", "y", "z"}[m.r.IntN(4)], n: m.r.IntN(20), x: m.r.IntN(50), place: m.point(), generation: m.generation}
	for range m.r.IntN(6) {
		d.words = append(d.words, m.word())
	}
	switch choice := m.r.IntN(12); {
	case choice == 0:
		m.del(key)
	case choice == 1:
		m.set(key, keyspace.NewString([]byte("text")))
	case choice == 2:
		m.store(d, `"bad"`)
	case choice == 3 && existed:
		old.expires = m.now + m.r.Int64N(30)
		m.ks.SetExpire(0, hashslot.Of([]byte(key)), []byte(key), old.expires)
		m.endEntry()
		m.records[key] = old
	default:
		if choice < 7 && existed {
			d.words, d.x = old.words, old.x
		}
		m.store(d, fmt.Sprint(d.n))
		m.records[key] = d
	}
}

func (m *model) store(d record, number string) {
	text, place := strings.Join(d.words, " "), fmt.Sprint(d.place.Longitude, ",", d.place.Latitude)
	tagField := "tag"
	if d.tag == "" {
		tagField = "other"
	}
	if m.json {
		m.setJSON(d.key, fmt.Sprintf(`{"t":%q,%q:[%q],"n":%s,"p":%q,"v":[%d],"g":%d}`, text, tagField, d.tag, number, place, d.x, d.generation))
	} else {
		m.hset(d.key, "t", text, tagField, d.tag, "n", number, "p", place, "v", blob(float64(d.x)), "g", fmt.Sprint(d.generation))
	}
}

// condition returns a random query, and the same as a function. The vector $q is 25.
func (m *model) condition(depth int) (string, func(record) bool) {
	if depth > 0 && m.r.IntN(3) > 0 {
		a, f := m.condition(depth - 1)
		b, g := m.condition(depth - 1)
		switch m.r.IntN(4) {
		case 0:
			return "(" + a + " " + b + ")", func(d record) bool { return f(d) && g(d) }
		case 1:
			return "(" + a + " -" + b + ")", func(d record) bool { return f(d) && !g(d) }
		case 2:
			return "(~" + b + " " + a + ")", f
		}
		return "(" + a + "|" + b + ")", func(d record) bool { return f(d) || g(d) }
	}
	a, b, low, high, center := m.word(), m.word(), m.r.IntN(20), m.r.IntN(25), m.point()
	text := func(part string) func(record) bool {
		return func(d record) bool { return strings.Contains(" "+strings.Join(d.words, " ")+" ", part) }
	}
	switch m.r.IntN(9) {
	case 0:
		return a, func(d record) bool {
			return slices.ContainsFunc(d.words, func(w string) bool { return stems[w] == stems[a] })
		}
	case 1:
		return `"` + a + " " + b + `"`, text(" " + a + " " + b + " ")
	case 2:
		return "@t:(" + a[:2] + "*|" + b[:1] + "*)", text(" " + a[:2])
	case 3:
		return "*" + a[1:], text(a[1:] + " ")
	case 4:
		return "@tag:{X|y}", func(d record) bool { return d.tag == "x" || d.tag == "y" }
	case 5:
		return "ismissing(@tag)", func(d record) bool { return d.tag == "" }
	case 6:
		return fmt.Sprintf("@n:[%d (%d]", low, high), func(d record) bool { return low <= d.n && d.n < high }
	case 7:
		return fmt.Sprintf("@v:[VECTOR_RANGE %d $q]", low*low), func(d record) bool { return d.distance() <= low*low }
	}
	km := float64(1 + low*low*max(1, high-10))
	return fmt.Sprintf("@p:[%v %v %v km]", center.Longitude, center.Latitude, km), func(d record) bool {
		return geo.Distance(center, geo.FromScore(d.place.Score())) <= km*1000
	}
}

func (d record) distance() int { return (d.x - 25) * (d.x - 25) }

func (m *model) scan(matches func(record) bool, by func(record) int) (found []record) {
	for _, d := range m.records {
		if (d.expires == 0 || d.expires > m.now) && matches(d) {
			found = append(found, d)
		}
	}
	slices.SortFunc(found, func(a, b record) int { return cmp.Or(by(a)-by(b), cmp.Compare(a.key, b.key)) })
	return found
}

func listed(total int, found []record) string {
	text := fmt.Sprint(total)
	for _, d := range found {
		text += fmt.Sprintf(" %s[g %d]", d.key, d.generation)
	}
	return text
}

// check runs queries, during which further writes happen. Their results must be those of the start.
func (m *model) check() {
	query, matches := m.condition(3)
	const content, params = " RETURN 1 g", " PARAMS 2 q"
	found := m.scan(matches, func(d record) int { return -d.n })
	m.expect(query, m.search(query, "SORTBY n DESC LIMIT 1 20"+content+params, blob(25)), listed(len(found), found[min(1, len(found)):min(21, len(found))]))

	found = m.scan(matches, record.distance)
	found = found[:min(5, len(found))]
	m.expect("KNN "+query, m.search("("+query+")=>[KNN 5 @v $q AS d]", "SORTBY d"+content+params, blob(25)), listed(len(found), found))

	found = m.scan(func(d record) bool { return matches(d) && len(d.key) == len("doc:0") }, func(record) int { return 0 })
	const keys = "SCORER DOCSCORE INKEYS 10 doc:0 doc:1 doc:2 doc:3 doc:4 doc:5 doc:6 doc:7 doc:8 doc:9"
	m.expect("INKEYS "+query, m.search(query, keys+content+params, blob(25)), listed(len(found), found))

	groups, want := 0, ""
	for _, tag := range []string{"x", "y", "z", ""} {
		group, sum := m.scan(func(d record) bool { return matches(d) && d.tag == tag }, func(d record) int { return d.n }), 0
		for _, d := range group {
			sum += d.n
		}
		if len(group) > 0 {
			groups++
			want += fmt.Sprintf(" [tag %s c %d s %d q %d f %d]", cmp.Or(tag, "nil"), len(group), sum, group[(len(group)-1)/2].n, group[0].generation)
		}
	}
	const grouping = "GROUPBY 1 @tag REDUCE COUNT 0 AS c REDUCE SUM 1 @n AS s REDUCE QUANTILE 2 @n 0.5 AS q REDUCE FIRST_VALUE 3 @g BY @n AS f"
	m.expect("GROUPBY "+query, m.aggregate(query, grouping+params, blob(25)), fmt.Sprint(groups)+want)
}

func (m *model) definition() string {
	const fields = "PREFIX 1 doc: SCHEMA $.t AS t TEXT $.tag[*] AS tag TAG INDEXMISSING $.n AS n NUMERIC $.p AS p GEO " +
		"$.g AS g NUMERIC NOINDEX $.v AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2"
	if m.json {
		return "ON JSON " + fields
	}
	return strings.NewReplacer("$.", "", "[*]", "").Replace(fields)
}

// rebuild builds the first fields of a new index while it is written to, and then adds the others.
func (m *model) rebuild() {
	first, others, _ := strings.Cut(m.definition(), " NUMERIC ")
	for m.define(first + " NUMERIC"); !m.index().Built(); m.write() {
		m.step()
	}
	m.alter(others)
}

// expireMany lets more documents expire at once than an entry removes from a large index.
func (m *model) expireMany() {
	m.now++
	for range m.keys / 5 {
		if d, ok := m.records[fmt.Sprint("doc:", m.r.IntN(m.keys))]; ok {
			d.expires = m.now + 1
			m.records[d.key] = d
			m.ks.SetExpire(0, hashslot.Of([]byte(d.key)), []byte(d.key), d.expires)
		}
	}
	m.endEntry()
	m.write()
}

func TestQueriesMatchModel(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 1))
	for round, keys := range []int{10, 10, 60, 60, 2500, 2500} {
		m := &model{r: r, json: round%2 == 1, keys: keys, records: map[string]record{}}
		m.fixture = newFixture(t, m.definition())
		m.eager = true
		empty := m.MemUsage()
		m.pause = func() error {
			for range r.IntN(4) {
				m.write()
			}
			return nil
		}
		for range 2 * keys {
			m.write()
		}
		for i := 0; i < 40+3000/keys && !t.Failed(); i++ {
			if m.shards = uint16(1 + 2*r.IntN(2)); i%10 == 9 {
				m.rebuild()
			} else if i%10 == 4 {
				m.expireMany()
			}
			m.check()
		}
		for i := range keys {
			m.del(fmt.Sprint("doc:", i))
		}
		m.finishWork()
		if x := m.index(); m.MemUsage() != empty || int(x.docs.size) != len(x.docs.free) || x.Summary().VectorBytes != 0 {
			t.Errorf("the empty index has %d bytes instead of %d, and %d documents", m.MemUsage(), empty, int(x.docs.size)-len(x.docs.free))
		}
	}
}

func TestScoresDoNotDependOnShardsOrHistory(t *testing.T) {
	m := &model{r: rand.New(rand.NewPCG(seeds.New(t), 2)), keys: 80, records: map[string]record{}}
	m.fixture = newFixture(t, m.definition())
	for i := range 100 {
		for range 30 {
			m.write()
		}
		query, _ := m.condition(2)
		options := "WITHSCORES NOCONTENT SCORER " + []string{"BM25STD", "TFIDF", "BM25", "DISMAX"}[i%4] + " PARAMS 2 q"
		m.shards = 1
		want := m.search(query, options, blob(25))
		m.shards = 4
		m.define(m.definition())
		m.expect(query, m.search(query, options, blob(25)), want)
	}
}
