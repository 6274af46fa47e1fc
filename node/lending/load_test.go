package lending

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// TestCrowd: thousands of transactions want the same keys at once. Each has its turn, on real groups.
func TestCrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReal(t, 3, 3)
		defer c.close()
		const crowd = 3000
		var clients sync.WaitGroup
		var failed atomic.Int64
		for i := range crowd {
			clients.Go(func() {
				if got := run(c.nodes[i%3].l, "INCR a", "INCR b", "INCR c"); !strings.HasPrefix(got, "*3 :") {
					if failed.Add(1) < 5 {
						t.Error(got)
					}
				}
			})
		}
		clients.Wait()
		if got := run(c.nodes[0].l, "MGET a b c"); got != strings.TrimSpace("*3"+strings.Repeat(fmt.Sprintf(" $4 %d", crowd), 3)) {
			t.Errorf("after %d transactions, of which %d have failed: %s", crowd, failed.Load(), got)
		}
		c.settled()
	})
}

// TestLargeValues: values that don't fit into a frame of a piece's size travel to the home and back, and to who reads them.
func TestLargeValues(t *testing.T) {
	if testing.Short() {
		t.Skip("it needs much memory")
	}
	synctest.Test(t, func(t *testing.T) {
		c := newReal(t, 3, 3)
		defer c.close()
		const size = pieceBytes + 1000
		large := strings.Repeat("x", size)
		for i, step := range []struct{ line, want string }{
			{"SET a " + large, "+OK"},
			{"RENAME a b", "+OK"},
			{"RENAME b c", "+OK"},
			{"RENAME c b", "+OK"},
			{"LCS b a LEN", ":0"},
			{"COPY b c", ":1"},
			{"BITOP AND a b c", fmt.Sprint(":", size)},
			{"STRLEN c", fmt.Sprint(":", size)},
			{"MGET a x", "*2 " + fmt.Sprint("$", size) + " " + large + " $-1"},
		} {
			if got := run(c.nodes[i%3].l, step.line); got != step.want {
				t.Errorf("%.30s: %.100s", step.line, got)
			}
			c.settled()
		}
	})
}

// BenchmarkTransfer is a transaction that changes two keys in each of two groups, by so many clients at once. The nodes are in one
// process, and so are their disks and the network: it shows what processors have to do, and how far transactions wait for each
// other.
func BenchmarkTransfer(b *testing.B) {
	for _, clients := range []int{1, 50, 200} {
		b.Run(fmt.Sprint(clients), func(b *testing.B) { benchmark(b, clients, true) })
	}
}

// BenchmarkReadAcross is MGET of four keys in two groups.
func BenchmarkReadAcross(b *testing.B) {
	for _, clients := range []int{1, 50, 200} {
		b.Run(fmt.Sprint(clients), func(b *testing.B) { benchmark(b, clients, false) })
	}
}

func benchmark(b *testing.B, clients int, writes bool) {
	c := newReal(b, 3, 2)
	defer c.close()
	const accounts = 1000
	var keys [2][]string // of each group
	for i := 0; len(keys[0]) < accounts || len(keys[1]) < accounts; i++ {
		k := fmt.Sprint("account:", i)
		n := needed(k)
		parts, _ := divide(c.nodes[0].Map(), n, nil)
		keys[parts[0].group-1] = append(keys[parts[0].group-1], k)
	}
	var next atomic.Int64
	var done sync.WaitGroup
	b.ResetTimer()
	start := time.Now()
	for i := range clients {
		done.Go(func() {
			l := c.nodes[i%3].l
			for {
				n := int(next.Add(1))
				if n > b.N {
					return
				}
				from, to := keys[0][2*n%accounts:], keys[1][2*(n*7919)%accounts:]
				u := &fsm.Unit{Reply: &resp.Writer{Proto: 2}}
				if writes {
					u.Ops = []fsm.Op{{Slot: -1, Tx: []fsm.Op{command("DECRBY", from[0], "5"), command("INCRBY", to[0], "5"),
						command("DECRBY", from[1], "3"), command("INCRBY", to[1], "3")}}}
				} else {
					u.Ops = []fsm.Op{command("MGET", from[0], to[0], from[1], to[1])}
				}
				if err := l.Do(u); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	done.Wait()
	b.ReportMetric(float64(b.N)/time.Since(start).Seconds(), "op/s")
}

func needed(keys ...string) (all []fsm.NeededKey) {
	for _, k := range keys {
		all = append(all, fsm.NeededKey{Key: []byte(k)})
	}
	return all
}

// BenchmarkHotKeys is transactions that all change the same keys in each of four groups, and one of their own, as calls of a queue do.
func BenchmarkHotKeys(b *testing.B) {
	for _, clients := range []int{1, 50, 200} {
		b.Run(fmt.Sprint(clients), func(b *testing.B) {
			c := newReal(b, 3, 4)
			defer c.close()
			var hot []string
			for g, i := uint32(1), 0; g <= 4; i++ {
				if parts, _ := divide(c.nodes[0].Map(), needed(fmt.Sprint("hot:", i)), nil); parts[0].group == g {
					hot = append(hot, fmt.Sprint("hot:", i))
					g++
				}
			}
			var next atomic.Int64
			var done sync.WaitGroup
			b.ResetTimer()
			start := time.Now()
			for i := range clients {
				done.Go(func() {
					for n := next.Add(1); int(n) <= b.N; n = next.Add(1) {
						if got := run(c.nodes[i%3].l, "INCR "+hot[0], "INCR "+hot[1], "INCR "+hot[2], "INCR "+hot[3], fmt.Sprint("SET own:", n, " x")); !strings.HasPrefix(got, "*5 :") {
							b.Error(got)
							return
						}
					}
				})
			}
			done.Wait()
			b.ReportMetric(float64(b.N)/time.Since(start).Seconds(), "op/s")
		})
	}
}
