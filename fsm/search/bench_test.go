package search

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// BenchmarkIndex is for profiles. test/bench measures the server.
func BenchmarkIndex(b *testing.B) {
	const docs = 100_000
	f := newFixture(b, "SCHEMA body TEXT kind TAG price NUMERIC")
	r := rand.New(rand.NewPCG(1, 1))
	words := rand.NewZipf(r, 1.01, 1, docs)
	write := func(i int) {
		var body []byte
		for range 20 {
			body = fmt.Append(body, " w", words.Uint64())
		}
		f.hset(fmt.Sprint("doc:", i), "body", string(body), "kind", fmt.Sprint(r.IntN(100)), "price", fmt.Sprint(r.IntN(1000)))
	}
	for i := range docs {
		write(i)
	}
	for name, run := range map[string]func(){
		"write": func() { write(r.IntN(docs)) },
		"count": func() { f.search("@kind:{7}", "LIMIT 0 0") },
		"rank":  func() { f.search("w0", "") },
		"sort":  func() { f.search("*", "SORTBY price") },
		"fuzzy": func() { f.search("%%xy54321%%", "") },
		"group": func() { f.aggregate("*", "GROUPBY 1 @kind REDUCE AVG 1 @price") },
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				run()
			}
		})
	}
}
