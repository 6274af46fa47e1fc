package moment

import (
	"testing"

	"github.com/quorate/quorate/archive"
)

// labeled fails the test if progress is reported without a label.
type labeled struct {
	quiet
	label string
}

func (l *labeled) Begin(what string, _ int64) { l.label = what }

func (l *labeled) Add(bytes int64) {
	if l.label == "" {
		l.t.Fatalf("%d bytes of progress have no label", bytes)
	}
}

// TestProgressIsLabeled covers the search for a time, which precedes the reading of a shard.
func TestProgressIsLabeled(t *testing.T) {
	w := simulated(t, 1)
	a, err := Open(t.Context(), w.archive(), Options{Progress: &labeled{quiet: quiet{t}}})
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Each(t.Context(), 1, Part{Since: w.now - 1000}, func(archive.Record) error { return nil }); err != nil {
		t.Fatal(err)
	}
}
