package sim

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/seeds"
)

// TestPartialFlushIsUncertain makes one shard refuse writes. A flush that the other shard has run
// must not be answered with an error that means "not executed".
func TestPartialFlushIsUncertain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var refusing atomic.Bool
		c := newCluster(t, 3, seeds.New(t), func(_ int, o *node.Options) {
			o.Plain, o.InitialGroups = true, 2
			o.Group = func(g *store.GroupOptions) {
				g.MinReplicas = func() (int, time.Duration) {
					if refusing.Load() && g.Replica.Group == 2 {
						return 5, time.Second
					}
					return 0, time.Second
				}
			}
		})
		defer c.close()
		c.wait("all slots served", time.Minute, c.served)
		c.divided(2)
		for _, command := range []string{"FLUSHDB", "FLUSHALL; GET a"} {
			refusing.Store(false)
			c.wait("two keys", time.Minute, func() bool { return c.reply(0, operation("MSET a 1 b 1")) == written })
			refusing.Store(true)
			got := c.reply(1, operation(command))
			if size := c.reply(0, operation("DBSIZE")); size != ":1\r\n" || !strings.Contains(got, store.ErrUncertain.Error()) {
				t.Errorf("%s replies %q, and DBSIZE then %q", command, got, size)
			}
		}
	})
}
