package search

import (
	"fmt"
	"testing"
)

// TestSavings deletes documents with unique, repeated, shared and frequent words.
func TestSavings(t *testing.T) {
	f := newFixture(t, "SCHEMA text TEXT tag TAG")
	f.finishWork()
	for i := range 300 {
		f.hset(fmt.Sprint("{a}", i), "text", fmt.Sprintf("frequent own%d own%d shared%d", i, i, i/3), "tag", fmt.Sprint(i))
	}
	const deleted = 100
	savings, want := f.Savings(), f.MemUsage()
	for i := range deleted {
		want -= savings.Add(0, fmt.Sprint("{a}", i))
	}
	for i := range deleted {
		f.del(fmt.Sprint("{a}", i))
	}
	if got := f.MemUsage(); got != want {
		t.Errorf("the index takes %d bytes, but %d were predicted", got, want)
	}
}
