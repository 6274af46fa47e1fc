package process

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestBlockedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		q, began := &logQueue{out: w}, time.Now()
		for i := range 3000 {
			fmt.Fprintf(q, "%01023d\n", i)
		}
		if took := time.Since(began); took > logWait {
			t.Errorf("logging took %v", took)
		}
		go func() { q.flush(finalLogWait); w.CloseWithError(nil) }()
		out, err := io.ReadAll(r)
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		kept := len(lines) - 1
		if err != nil || kept > 1100 || !strings.HasSuffix(lines[kept], fmt.Sprint("count=", 3000-kept)) {
			t.Fatalf("%d lines, followed by %q: %v", kept, lines[kept], err)
		}
		for i, line := range lines[:kept] {
			if line != fmt.Sprintf("%01023d", i) {
				t.Fatalf("line %d is out of order", i)
			}
		}
	})
}
