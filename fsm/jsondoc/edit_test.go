package jsondoc

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/seeds"
)

// A model is a container together with a plain list of its members.
type model struct {
	*testing.T
	*rand.Rand
	v       Value
	members []Member
	names   int
}

// count returns 1 half of the time, and otherwise a number of any magnitude.
func (m *model) count() int { return 1 + m.IntN(2)*m.IntN(1<<m.IntN(12)) }

func (m *model) value() Value {
	switch m.IntN(100) {
	case 0:
		return mustParse(m, "["+strings.Repeat(`"]}\\\",[{ some text",`, m.IntN(400))+"{}]")
	case 1:
		return NewString(strings.Repeat("é", m.IntN(3000)))
	}
	return NewInt(m.Int64() >> m.IntN(64))
}

func (m *model) newMembers() []Member {
	members := make([]Member, m.count())
	for i := range members {
		if members[i].Value = m.value(); m.v.isObject() {
			members[i].Key, m.names = KeyOf(fmt.Sprint(`"`, m.names)), m.names+1
		}
	}
	return members
}

func (m *model) change() {
	switch n, op := len(m.members), m.IntN(5); {
	case op == 0 || n == 0:
		added := m.newMembers()
		m.v, m.members = m.v.Append(added...), append(m.members, added...)
	case op == 1 && !m.v.isObject():
		from, added := m.IntN(n+1), m.newMembers()[m.IntN(2):]
		to := min(from+m.count()-1, n)
		m.v, m.members = m.v.Splice(from, to, added...), slices.Replace(m.members, from, to, added...)
	default:
		positions := m.Perm(n)[:min(m.count(), n)]
		slices.Sort(positions)
		m.v = m.v.Update(positions, func(i int, old Value) (v Value) {
			if old.String() != m.members[positions[i]].Value.String() {
				m.Fatalf("Update passes the wrong value for position %d", positions[i])
			}
			if op != 2 {
				v = m.value()
			}
			m.members[positions[i]].Value = v
			return v
		})
		m.members = slices.DeleteFunc(m.members, func(m Member) bool { return !m.Value.Exists() })
	}
}

func (m *model) check() (text string) {
	var parts []string
	for _, member := range m.members {
		parts = append(parts, strings.TrimPrefix(string(member.Key)+":", ":")+member.Value.String())
	}
	brackets := Empty(m.v.Kind()).text
	text = brackets[:1] + strings.Join(parts, ",") + brackets[1:]
	if m.v.String() != text || m.v.Size() != len(text) || m.v.Len() != len(parts) || (m.v.tree != nil) != (len(text) > FlatSize) {
		m.Fatalf("got %d members in %d bytes, want %d in %d", m.v.Len(), m.v.Size(), len(parts), len(text))
	}
	for range min(len(parts), 20) {
		if i := m.IntN(len(parts)); m.v.At(i).String() != m.members[i].Value.String() {
			m.Fatalf("At(%d) is wrong", i)
		}
		key := KeyOf(fmt.Sprint(`"`, m.names-m.count()))
		want := slices.IndexFunc(m.members, func(m Member) bool { return m.Key == key })
		if v, at := m.v.Lookup(key); v.Exists() != (want >= 0) || want >= 0 && (at != want || v != m.v.At(at)) {
			m.Fatalf("Lookup(%s) returns position %d, want %d", key, at, want)
		}
	}
	return text
}

func TestEditsAgainstModel(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	for round := range 4 {
		m := model{T: t, Rand: r, v: Empty(Array + Kind(round%2))}
		for range seeds.Rounds(400) {
			old, text := m.v, m.check()
			if r.IntN(100) == 0 {
				m.v = mustParse(t, text)
			}
			if m.change(); old.String() != text {
				t.Fatal("an edit has changed the old version")
			}
		}
	}
}

const record = `{"id":%[1]d,"name":"customer %[1]d","active":true,"tags":["new","north"],"balance":1234.5}`

// repeated returns a container of about size bytes whose members follow a format.
func repeated(brackets, format string, size int) string {
	text := []byte{brackets[0]}
	for i := 0; len(text) < size; i++ {
		text = append(fmt.Appendf(text, format, i), ',')
	}
	return string(text[:len(text)-1]) + brackets[1:]
}

func TestMemory(t *testing.T) {
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	check := func(name, text string, limit float64) {
		before, kept := heap(), make([]Value, 1+(2<<20)/len(text))
		for i := range kept {
			kept[i] = mustParse(t, text)
		}
		ratio := (heap() - before) / float64(len(kept)*kept[0].Size())
		runtime.KeepAlive(text)
		if t.Logf("%s: %.2f times the text", name, ratio); ratio > limit {
			t.Errorf("%s: the limit is %.2f", name, limit)
		}
	}
	check("1 KB", repeated("[]", record, 1000), 1.2)
	check("embedding", `{"id":1,"vector":`+repeated("[]", "0.123456%d1", 10000)+"}", 1.2)
	check("array of records", repeated("[]", record, 2<<20), 1.2)
	check("object of records", repeated("{}", `"user%[1]d":`+record, 2<<20), 1.2)
	// The name index adds six bytes to each of these members.
	check("object of integers", repeated("{}", `"user%[1]d":%[1]d`, 2<<20), 1.6)
}

func BenchmarkParse(b *testing.B) {
	text := []byte(repeated("[]", record, 1000))
	b.SetBytes(int64(len(text)))
	for b.Loop() {
		if _, err := Parse(text); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkChangeMember(b *testing.B) {
	for _, size := range []int{1e3, 1e7} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			v := mustParse(b, repeated("{}", `"user%[1]d":`+record, size))
			for i, n := 0, v.Len(); b.Loop(); i = (i + 7919) % n {
				_, at := v.Lookup(KeyOf(fmt.Sprint("user", i)))
				v = v.Update([]int{at}, func(_ int, old Value) Value { return old })
			}
		})
	}
}
