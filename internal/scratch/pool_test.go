package scratch

import (
	"sync"
	"testing"
)

// TestPoolSizes checks that each pool has a single size. Get relies on that for memory safety.
func TestPoolSizes(t *testing.T) {
	sizes := map[*sync.Pool]int{}
	for step := 0; step <= 2*MaxPooled; step += 4096 {
		for n := step - 1; n <= step+1; n++ {
			pool, size := poolFor(n)
			if (pool != nil) != (n > minPooled && n <= MaxPooled) {
				t.Fatalf("%d bytes: pooled is %v", n, pool != nil)
			}
			if pool == nil {
				continue
			}
			if known := sizes[pool]; size < n || size > n+n/4 || known != 0 && known != size {
				t.Fatalf("%d bytes get %d from a pool for %d", n, size, known)
			}
			sizes[pool] = size
		}
	}
}

func TestPutIgnoresOtherSizes(t *testing.T) {
	odd := make([]byte, 70000)
	Put(odd)
	Put(nil)
	if b := Get(len(odd)); len(b) != 0 || cap(b) < len(odd) || &b[:1][0] == &odd[0] {
		t.Errorf("got the odd buffer, or a wrong length %d or capacity %d", len(b), cap(b))
	}
}
