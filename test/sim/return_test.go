package sim

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/seeds"
)

// TestReturn has nodes come back after a minute, with their log and without: they
// have what the others have within a second.
func TestReturn(t *testing.T) {
	seed := seeds.New(t)
	for _, snapshot := range []bool{false, true} {
		t.Run(fmt.Sprint("snapshot=", snapshot), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, seed, nil)
				defer c.close()
				c.wait("all slots served", 2*time.Minute, c.served)
				time.Sleep(10 * time.Second)
				c.crash(2)
				time.Sleep(time.Minute)
				// Behind a snapshot some 16 MiB of the log stay.
				large := strings.Repeat("x", 1<<20)
				for range 30 {
					for n := range 2 { // one of them leads the group
						if _, _, err := do(c.nodeAt(n), "SET", "key", large); err != nil {
							t.Fatal(err)
						}
					}
				}
				for n := range 2 {
					for _, g := range c.nodeAt(n).Groups() {
						if !snapshot {
							continue
						}
						if err := g.Snapshots.Save(); err != nil {
							t.Fatal(err)
						}
					}
				}
				began := time.Now()
				c.start(2)
				c.wait("the replicas are open", time.Minute, func() bool { return len(c.nodeAt(2).Groups()) == 3 })
				c.settled()
				if took := time.Since(began); took > time.Second {
					flaky.Errorf(t, "it took %s", took)
				}
			})
		})
	}
}
