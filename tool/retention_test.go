package tool

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/tool/backup"
)

// TestRetention: only the unit "m" disables deletion and asks for another spelling.
func TestRetention(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"1s": time.Second, "6min": 6 * time.Minute, "36h": 36 * time.Hour, "7d": 7 * day, "7 days": 7 * day, "4w": 28 * day,
		"6mo": 186 * day, "6months": 186 * day, "1y": 366 * day, "6m": backup.KeepAll, "6M": backup.KeepAll,
		"": 0, "7": 0, "d": 0, "0d": 0, "-1d": 0, "1.5d": 0, "6ms": 0, "101y": 0, "1h30m": 0,
	} {
		var r retention
		var said strings.Builder
		err := r.Set(text)
		r.warn(&said)
		asks := strings.Contains(said.String(), "--keep 6min for minutes or --keep 6mo for months")
		if r.keep != want || (err != nil) != (want == 0) || asks != (want == backup.KeepAll) {
			t.Errorf("%q: %v, %v, %q, want %v", text, r.keep, err, said.String(), want)
		}
	}
}
