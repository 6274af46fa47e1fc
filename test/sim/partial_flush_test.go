package sim

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/seeds"
)

// TestPartialFlushIsUncertain makes one shard refuse writes. A flush that the other shard has run
// must not be answered with an error that means "not executed", and must not be repeated.
func TestPartialFlushIsUncertain(t *testing.T) {
	flushWithRefusingShard(t, rules.AllKeysLock-1, store.ErrUncertain.Error(), ":1\r\n")
}

func TestFlushIsRefusedAsAWhole(t *testing.T) {
	flushWithRefusingShard(t, rules.Newest, "NOREPLICAS", ":2\r\n")
}

func flushWithRefusingShard(t *testing.T, level rules.Level, wantError, wantSize string) {
	synctest.Test(t, func(t *testing.T) {
		var refusing atomic.Bool
		c := newCluster(t, 3, seeds.New(t), func(_ int, o *node.Options) {
			o.Plain, o.InitialGroups, o.MaxLevel = true, 2, func() rules.Level { return level }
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
		load := operation("FUNCTION LOAD library")
		load.Args[2] = []byte("#!lua name=only\nredis.register_function('f', function() return 1 end)")
		c.wait("a library", time.Minute, func() bool { return strings.Contains(c.reply(1, load), "only") })
		for _, command := range []string{"FLUSHDB", "FLUSHALL; GET a"} {
			refusing.Store(false)
			c.wait("two keys", time.Minute, func() bool { return c.reply(0, operation("MSET a 1 b 1")) == written })
			refusing.Store(true)
			var flushed atomic.Bool
			lost := make(chan int)
			go func() { lost <- c.lostWrites(&flushed) }() // It ends after the flush.
			got := c.reply(1, operation(command))
			if flushed.Store(true); <-lost > 1 {
				t.Errorf("%s deletes a key more than once", command)
			}
			c.reply(0, operation("DEL {a}x"))
			c.reply(0, operation("DEL {b}x"))
			if size := c.reply(0, operation("DBSIZE")); size != wantSize || !strings.Contains(got, wantError) {
				t.Errorf("%s replies %q, and DBSIZE then %q", command, got, size)
			}
		}
		if got := c.reply(1, operation("FUNCTION FLUSH")); !strings.Contains(got, store.ErrUncertain.Error()) {
			t.Errorf("FUNCTION FLUSH replies %q", got)
		}
		load.Args[2] = []byte("#!lua name=late\nredis.register_function('g', function() return 1 end)")
		if got := c.reply(1, load); !strings.Contains(got, store.ErrUncertain.Error()) {
			t.Errorf("FUNCTION LOAD replies %q", got)
		}
		time.Sleep(5 * time.Minute) // Virtual time.
		refusing.Store(false)
		c.wait("the library in both shards", time.Minute, func() bool {
			return c.reply(0, operation("FCALL g 1 a"))+c.reply(0, operation("FCALL g 1 b")) == ":1\r\n:1\r\n"
		})
	})
}

// lostWrites writes to both shards until done is set, and counts the acknowledged writes that
// disappear.
func (c *cluster) lostWrites(done *atomic.Bool) (lost int) {
	for !done.Load() {
		for _, key := range []string{"{a}x", "{b}x"} {
			if c.reply(0, operation("SET "+key+" 1")) != written {
				continue
			}
			time.Sleep(50 * time.Millisecond) // Virtual time.
			if c.reply(0, operation("EXISTS "+key)) == ":0\r\n" {
				lost++
			}
		}
	}
	return lost
}
