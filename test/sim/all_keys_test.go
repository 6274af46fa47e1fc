package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// txOnAllShards returns a transaction with the given commands, and then one for a key in each shard.
func txOnAllShards(first []string, name, value string) fsm.Op {
	tx := fsm.Op{Slot: -1}
	for _, text := range first {
		tx.Tx = append(tx.Tx, opOf(strings.Fields(text)...))
	}
	for _, key := range onePerShard {
		tx.Tx = append(tx.Tx, opOf(name, key, value))
	}
	return tx
}

// inBackground runs an operation, and returns a channel for its reply.
func (c *cluster) inBackground(at int, op fsm.Op) <-chan string {
	n, reply := c.nodeAt(at), make(chan string, 1)
	go func() { reply <- pipelined(n, op)[0] }() // The caller receives.
	return reply
}

// eventually returns the first reply to op that is no error.
func (c *cluster) eventually(at int, op fsm.Op) (reply string) {
	c.wait("a reply", time.Minute, func() bool { reply = pipelined(c.nodeAt(at), op)[0]; return reply[0] != '-' })
	return reply
}

// TestCrashDuringWriteBackCommands kills the client's node at every stage of transactions whose
// write-backs have commands.
func TestCrashDuringWriteBackCommands(t *testing.T) {
	for _, first := range [][]string{nil, {"FLUSHDB"}, {"SWAPDB 0 1"}, {"DBSIZE"}} {
		onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
			for _, m := range c.members {
				m.held.Store(int64(10 * time.Millisecond))
			}
			load := txOnAllShards([]string{"FLUSHALL", "MSET {a}1 x {b}1 x {c}1 x {d}1 x"}, "SET", strings.Repeat("x", 70_000))
			change, read := txOnAllShards(first, "APPEND", "y"), txOnAllShards([]string{"DBSIZE"}, "APPEND", "")
			c.eventually(0, load)
			before := c.eventually(0, read)
			c.eventually(0, change)
			after := c.eventually(0, read)
			for i := range 6 {
				c.eventually(0, load)
				reply := c.inBackground(i%3, change)
				time.Sleep(time.Duration(i)*8*time.Millisecond + time.Millisecond)
				c.crash(i % 3)
				acknowledged := (<-reply)[0] == '*'
				if got := c.eventually((i+1)%3, read); got != after && (got != before || acknowledged) {
					t.Errorf("%q, crash %d: got %s, want %s or, without a reply, %s", first, i, got, after, before)
				}
				c.start(i % 3)
				c.settled()
			}
		})
	}
}

// awaitPreferredPrimaries must precede a stall of all replicas of a new shard. A stall during the transfer
// of that shard would leave it without a primary.
func (c *cluster) awaitPreferredPrimaries() {
	c.wait("each shard has its preferred primary", time.Minute, func() bool {
		for i := range c.members {
			n := c.nodeAt(i)
			for id, g := range n.Groups() {
				if mg := n.Map().Groups[id]; id != slots.FirstGroup && (mg == nil || (g.Serving() != 0) != (mg.Preferred == n.ID())) {
					return false
				}
			}
		}
		return c.complete()
	})
}

// TestCoordinatorCannotCommit stalls the coordinating shard after the participants have locked their keys.
func TestCoordinatorCannotCommit(t *testing.T) {
	for command, blocksOthers := range map[string]bool{"DBSIZE": false, "FLUSHDB": true} {
		onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
			c.awaitPreferredPrimaries()
			m := c.nodeAt(0).Map()
			coordinator, unrelated := slices.Max(m.GroupIDs()), "x"
			for m.Slots[hashslot.Of([]byte(unrelated))] == coordinator {
				unrelated += "x"
			}
			c.expectReplies(0, "+OK", opOf("SET", unrelated, "1"))
			for _, member := range c.members {
				member.stalled.Store(coordinator)
			}
			reply := c.inBackground(0, txOnAllShards([]string{command}, "SET", "new"))
			time.Sleep(30 * time.Second)
			want := "$1 1"
			if blocksOthers {
				want = "-" + store.ErrLent.Error()
			}
			for at := range c.members {
				c.expectReplies(at, want, opOf("GET", unrelated))
			}
			for _, member := range c.members {
				member.stalled.Store(0)
			}
			<-reply
			exists := func(keys ...string) string { return c.eventually(1, opOf(append([]string{"EXISTS"}, keys...)...)) }
			committed := map[bool]string{false: ":4 :1", true: ":4 :0"}[blocksOthers]
			if got := fmt.Sprint(exists(onePerShard...), " ", exists(unrelated)); got != committed && got != ":0 :1" {
				t.Errorf("with %s, the numbers of keys are %s", command, got)
			}
		})
	}
}

// Only the time under the lock may be added to a lease, however often the lock is taken.
func TestLeaseExpiresBetweenLocks(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		c.acquire(0)
		flush := opOf("FLUSHDB")
		flush.DB = 1
		for range 120 {
			c.expectReplies(1, "+OK", flush)
			time.Sleep(leaseTTL / 100)
		}
		c.expectReplies(0, ":0", opOf("EXISTS", "a"))
	})
}

// A command waits for the keys of a transaction that is slow, but whose shards all answer.
func TestSlowTransactionIsAwaited(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		c.awaitPreferredPrimaries()
		for _, member := range c.members {
			member.stalled.Store(slices.Max(c.nodeAt(0).Map().GroupIDs()))
			time.AfterFunc(8*time.Second, func() { member.stalled.Store(0) })
		}
		reply := c.inBackground(0, txOnAllShards(nil, "SET", "1"))
		time.Sleep(time.Second)
		c.expectReplies(1, "$1 1", opOf("GET", "b"))
		<-reply
	})
}

// XREAD must resolve "$" although one of its streams changes during every confirmation.
func TestBlockOnBusyStream(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		for _, from := range c.members {
			for _, to := range c.members {
				c.net.SetDelay(from.name, to.name, 5*time.Millisecond, 0)
			}
		}
		var writers sync.WaitGroup
		defer writers.Wait()
		end := time.Now().Add(2 * time.Second)
		for i := range 9 {
			writers.Go(func() {
				for time.Sleep(time.Duration(i) * time.Millisecond); time.Now().Before(end); {
					pipelined(c.nodeAt(i%3), opOf("XADD", "b", "*", "f", "v"))
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		if got := c.block(0, "XREAD", "BLOCK", "0", "STREAMS", "b", "c", "$", "$")(); !strings.HasPrefix(got, "*1") || time.Now().After(end) {
			t.Errorf("XREAD replies %q, %v before the writers stop", got, time.Until(end))
		}
	})
}

// Keys expire every millisecond, and each listing needs round trips, but both must agree.
func TestNothingExpiresUnderLock(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		var load []fsm.Op
		for i := range 1000 {
			load = append(load, opOf("SET", fmt.Sprint(i), "x", "PX", fmt.Sprint(1+i)))
		}
		pipelined(c.nodeAt(0), load...)
		for _, from := range c.members {
			for _, to := range c.members {
				c.net.SetDelay(from.name, to.name, 5*time.Millisecond, 0)
			}
		}
		reply := c.eventually(1, fsm.Op{Slot: -1, Tx: []fsm.Op{opOf("KEYS", "*"), opOf("KEYS", "*")}})
		counts := slices.DeleteFunc(strings.Fields(reply), func(word string) bool { return word[0] != '*' })
		if len(counts) != 3 || counts[1] != counts[2] || counts[1] == "*0" {
			t.Errorf("the arrays have the lengths %q", counts)
		}
	})
}
