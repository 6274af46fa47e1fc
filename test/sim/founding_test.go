package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/seeds"
)

// TestManyNodes founds clusters with more nodes than vote in the control group. All of them serve, also after
// each of them was away, and after all were.
func TestManyNodes(t *testing.T) {
	for _, n := range []int{6, 7, 9} {
		t.Run(fmt.Sprint(n, " nodes"), func(t *testing.T) {
			seed := seeds.New(t)
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, n, seed, nil)
				defer c.close()
				c.wait("all slots served", time.Minute, c.served)
				for i := range n {
					c.crash(i)
					c.wait("the others serve", time.Minute, c.served)
					c.start(i)
					c.wait("all slots served by all", time.Minute, c.served)
				}
				for i := range n {
					c.crash(i)
				}
				for i := range n {
					c.start(i)
				}
				c.wait("all slots served after a restart of all", time.Minute, c.served)
				c.wait("the control group has five voters", time.Minute, func() bool { return voters(c.nodeAt(0).Control().Members()) == 5 })
			})
		})
	}
}

// TestMissedFounding cuts a founder off while the first node informs the others of the cluster, whichever it
// is: one that votes in the control group or a learner. It, and those after it, come in later.
func TestMissedFounding(t *testing.T) {
	const n = 7
	for late := 1; late < n; late++ {
		seed := seeds.New(t)
		t.Logf("node %d is late, seed %d", late, seed)
		synctest.Test(t, func(t *testing.T) {
			founding, goOn := make(chan struct{}), make(chan struct{})
			c := newCluster(t, n, seed, func(i int, o *node.Options) {
				if i > 0 {
					return
				}
				files := o.Files
				o.Files = func(group uint32, dir string) (*store.Files, error) {
					if group == 0 {
						founding <- struct{}{}
						<-goOn
					}
					return files(group, dir)
				}
			})
			defer c.close()
			<-founding
			for i := range n { // it could join through any other
				if i != late {
					c.net.Cut(c.members[i].name, c.members[late].name)
				}
			}
			close(goOn)
			time.Sleep(3 * time.Second) // longer than the first node tries to reach it
			if c.nodeAt(late).Map().Cluster != "" {
				flaky.Errorf(t, "the node was there: the test proves nothing")
			}
			for i := range n {
				if i != late {
					c.net.Heal(c.members[i].name, c.members[late].name)
				}
			}
			c.wait("all slots served", time.Minute, c.served)
		})
	}
}

// voters counts those of a configuration.
func voters(members []raft.Server) (n int) {
	for _, s := range members {
		if s.Suffrage == raft.Voter {
			n++
		}
	}
	return n
}
