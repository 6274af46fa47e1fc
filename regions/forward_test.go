package regions

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/quorate/quorate/fsm"
)

// TestWatchedKeysAreASet: a client that watches the same keys again and again, in another region, takes no more memory here.
func TestWatchedKeysAreASet(t *testing.T) {
	through, w := newForwarder(t.Context(), nil, nil, nil), &fsm.Watch{}
	key := []byte("a")
	for range 100 {
		through.hold(w, nil, key, []byte("b"), key)
	}
	key[0] = 'c' // as a session uses its buffer again
	through.hold(w, nil)
	if keys := slices.SortedFunc(slices.Values(through.keysOf(w)), bytes.Compare); fmt.Sprintf("%s", keys) != "[a b]" {
		t.Errorf("%d keys are held: %.1s", len(keys), keys[:min(len(keys), 5)])
	}
	if through.unwatch(w); through.has(w) || len(through.keysOf(w)) > 0 {
		t.Error("the watch is held after its end")
	}
}
