package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/seeds"
)

// TestUsersSoon changes the users of a cluster where nothing else happens: all nodes follow as soon as the
// change is made, and not with the leader's next message about what is committed.
func TestUsersSoon(t *testing.T) {
	seed := seeds.New(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seed, func(_ int, o *node.Options) { o.OnUsers = func(slots.Users) {} })
		defer c.close()
		c.wait("all slots served", 2*time.Minute, c.served)
		time.Sleep(10 * time.Second)
		for revision := range uint64(9) {
			began := time.Now()
			err := c.nodeAt(int(revision%3)).Settings.SetUsers(t.Context(), slots.Users{Revision: revision + 1})
			if took := time.Since(began); err != nil {
				t.Errorf("revision %d: %v", revision+1, err)
			} else if took > 30*time.Millisecond {
				flaky.Errorf(t, "revision %d took %s", revision+1, took)
			}
			time.Sleep(time.Second)
		}
	})
}
