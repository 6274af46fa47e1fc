package sim

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha1"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// addJob resembles BullMQ's script: the name of the job's key comes from a counter.
const addJob = `local id = redis.call('INCR', KEYS[1])
	redis.call('SET', 'job:' .. id, ARGV[1])
	redis.call('RPUSH', KEYS[2], ARGV[1])
	return id`

// onePerShard has a key in each of four shards.
var onePerShard = []string{"a", "b", "c", "d"}

func opOf(args ...string) fsm.Op {
	op := fsm.Op{Cmd: byName[args[0]], Slot: -1}
	for _, a := range args {
		op.Args = append(op.Args, []byte(a))
	}
	return op
}

// evalEverywhere returns a call of a script that declares a key in each shard.
func evalEverywhere(script string, args ...string) fsm.Op {
	return opOf(slices.Concat([]string{"EVAL", script, "4"}, onePerShard, args)...)
}

// pipelined runs ops as a session does. In the replies, spaces stand for line ends.
func pipelined(n *node.Node, ops ...fsm.Op) (replies []string) {
	u := &fsm.Unit{Ops: slices.Clone(ops), Reply: &resp.Writer{Proto: 2}, Order: fsm.StopOnWants}
	for len(u.Ops) > 0 {
		if err := n.Forwarder.Sessions().Do(u); err != nil {
			for range u.Ops {
				u.Reply.Error(err.Error())
			}
			break
		}
		u.Ops = u.Ops[cmp.Or(u.Ran, len(u.Ops)):]
	}
	for _, r := range resp.Split(u.Reply.Buf) {
		replies = append(replies, strings.Join(strings.Fields(string(r)), " "))
	}
	return replies
}

func (c *cluster) expectReplies(at int, want string, ops ...fsm.Op) {
	c.t.Helper()
	if got := strings.Join(pipelined(c.nodeAt(at), ops...), " "); got != want {
		c.t.Errorf("node %d replies %q, want %q", at, got, want)
	}
}

// block starts a blocking command in plain mode, and returns a function that waits for its reply.
func (c *cluster) block(at int, args ...string) (reply func() string) {
	woken := make(chan struct{})
	u := &fsm.Unit{Ops: []fsm.Op{opOf(args...)}, Reply: &resp.Writer{Proto: 2}, Waiter: &fsm.Waiter{Wake: func() { close(woken) }}}
	if err := c.nodeAt(at).Forwarder.Sessions().Do(u); err != nil {
		c.t.Error(err)
	}
	return func() string {
		if u.Waiter.Blocked() {
			select {
			case <-woken:
				_, u.Reply.Buf, _ = u.Waiter.Result()
			case <-time.After(time.Second):
				u.Waiter.End(fsm.TimedOut)
			}
		}
		return strings.Join(strings.Fields(string(u.Reply.Buf)), " ")
	}
}

// entries returns the total length of all shards' logs.
func (c *cluster) entries() (n uint64) {
	for i := range c.members {
		for _, g := range c.nodeAt(i).Groups() {
			if g.Serving() != 0 {
				n += g.Status().LastIndex
			}
		}
	}
	return n
}

func (c *cluster) setShards(n int) {
	if _, err := c.nodeAt(0).Slots.SetShards(c.t.Context(), n, 0); err != nil {
		c.t.Fatal(err)
	}
	c.divided(n)
}

// onShards runs a test on a plain server of three nodes, and then compares the replicas.
func onShards(t *testing.T, shards int, level rules.Level, test func(*testing.T, *cluster)) {
	t.Run(fmt.Sprint(shards, " shards at level ", level), func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3, seeds.New(t), func(_ int, o *node.Options) {
				o.Plain, o.InitialGroups, o.MaxLevel = true, 1, func() rules.Level { return level }
			})
			defer c.close()
			c.wait("three voters", time.Minute, func() bool { return c.served() && c.nodeAt(0).Placement.Voters() == 3 })
			if shards > 1 {
				c.setShards(shards)
			}
			test(t, c)
			c.settled()
		})
	})
}

// TestScriptsShareEntries counts the entries of a pipeline while a client is blocked on another key.
func TestScriptsShareEntries(t *testing.T) {
	for shards, limit := range map[int]uint64{1: 5, 4: 40} {
		onShards(t, shards, rules.Newest, func(t *testing.T, c *cluster) {
			c.block(0, "BLPOP", "idle", "0")
			id := 0
			for at := range c.members {
				for _, list := range []string{"b", "{a}list"} { // in another shard than the counter, or not
					var ops []fsm.Op
					var want []string
					for range 100 {
						id++
						ops, want = append(ops, opOf("EVAL", addJob, "2", "a", list, "x")), append(want, fmt.Sprint(":", id))
					}
					before := c.entries()
					c.expectReplies(at, strings.Join(want, " "), ops...)
					if n := c.entries() - before; n > limit {
						t.Errorf("100 scripts on %s at node %d took %d entries, want at most %d", list, at, n, limit)
					}
				}
			}
			c.expectReplies(0, fmt.Sprint(":", id+3), opOf("DBSIZE"))

			var mixed []fsm.Op // Every fourth call has both keys in one shard.
			for i := range 100 {
				mixed = append(mixed, opOf("EVAL", `return redis.call('DEL', unpack(KEYS))`, "2", "a", onePerShard[i%4]))
			}
			before := c.entries()
			pipelined(c.nodeAt(0), mixed...)
			if n := c.entries() - before; n > limit {
				t.Errorf("100 scripts with varying keys took %d entries, want at most %d", n, limit)
			}
		})
	}
}

// TestScatteredScriptsShareEntries covers scripts that each have their keys in a single shard.
func TestScatteredScriptsShareEntries(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		var known, unknown []fsm.Op
		var counts, failures []string
		for i := range 100 {
			known = append(known, opOf("EVAL", fmt.Sprint(`return redis.call('INCR', KEYS[1]) --`, i%3), "1", onePerShard[i%4]))
			counts = append(counts, fmt.Sprint(":", i/4+1))
			unknown = append(unknown, opOf("EVALSHA", strings.Repeat("0", 40), "1", onePerShard[i%4]))
			failures = append(failures, "-NOSCRIPT No matching script. Please use EVAL.")
		}
		before := c.entries()
		c.expectReplies(1, strings.Join(append(failures, counts...), " "), append(unknown, known...)...)
		if n := c.entries() - before; n > 40 {
			t.Errorf("200 scripts took %d entries", n)
		}
	})
}

// TestWriteBackAroundCutLink checks that keys are unlocked although the primaries of a transaction's
// shards cannot reach each other.
func TestWriteBackAroundCutLink(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		var keyAt [3]string
		c.wait("each node has a primary", time.Minute, func() bool {
			for at := range keyAt {
				keyAt[at] = ""
				for _, key := range onePerShard {
					n := c.nodeAt(at)
					if g := n.Groups()[n.Map().Slots[hashslot.Of([]byte(key))]]; g != nil && g.Serving() != 0 {
						keyAt[at] = key
					}
				}
			}
			return !slices.Contains(keyAt[:], "")
		})
		c.net.Cut(c.members[1].name, c.members[2].name)
		defer c.net.Heal(c.members[1].name, c.members[2].name)
		time.Sleep(20 * time.Second) // Simulated time: the length of the fault before the first write.
		for _, value := range []string{"x", "y"} {
			c.expectReplies(0, "+OK $1 "+value+" $1 "+value,
				opOf("MSET", keyAt[1], value, keyAt[2], value), opOf("GET", keyAt[1]), opOf("GET", keyAt[2]))
		}
	})
}

// TestScriptsYieldToWaiters checks that a blocked client gets an element before the next script of
// the pipeline runs, whichever shard has the key.
func TestScriptsYieldToWaiters(t *testing.T) {
	test := func(t *testing.T, c *cluster) {
		for at := range c.members {
			for _, tag := range onePerShard {
				list := fmt.Sprintf("{%s}list%d", tag, at)
				push := func(e string) fsm.Op { return evalEverywhere(`return redis.call('RPUSH', ARGV[1], ARGV[2])`, list, e) }
				pop := evalEverywhere(`return redis.call('LPOP', ARGV[1])`, list)
				first, second := c.block(0, "BLPOP", list, "0"), c.block(1, "BLPOP", list, "0")
				c.expectReplies(at, "$-1 :1 $-1 :1 $-1 :1 $1 z", pop, push("x"), pop, push("y"), pop, push("z"), pop)
				if x, y := first(), second(); !strings.HasSuffix(x, " x") || !strings.HasSuffix(y, " y") {
					t.Fatalf("the clients blocked on %s got %q and %q", list, x, y)
				}
			}
		}
	}
	for _, level := range []rules.Level{rules.ScriptBatches - 1, rules.Newest} {
		onShards(t, 1, level, test)
		onShards(t, 4, level, test)
	}
}

// TestScriptBatchWithEagerConsumer covers a client that blocks again whenever it has been served.
func TestScriptBatchWithEagerConsumer(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		for _, m := range c.members {
			m.held.Store(int64(3 * time.Millisecond))
		}
		for i, stream := range onePerShard {
			reply := c.block(0, "XREAD", "BLOCK", "0", "STREAMS", stream, "$")
			var consumer sync.WaitGroup
			consumer.Go(func() {
				for reply() != "" {
					reply = c.block(0, "XREAD", "BLOCK", "0", "STREAMS", stream, "$")
				}
			})
			before := c.entries()
			add := evalEverywhere(`return redis.call('XADD', ARGV[1], '*', 'f', 'v')`, stream)
			pipelined(c.nodeAt(i%3), slices.Repeat([]fsm.Op{add}, 50)...)
			if n := c.entries() - before; n > 30 {
				t.Errorf("50 scripts on stream %s took %d entries", stream, n)
			}
			consumer.Wait()
			c.expectReplies(0, ":50", opOf("XLEN", stream))
		}
	})
}

// TestScriptBatchKeepsOrder puts scripts that a round cannot complete into the middle of a batch.
func TestScriptBatchKeepsOrder(t *testing.T) {
	const incr = `return redis.call('INCR', 'a')`
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		count := evalEverywhere(incr)
		around := func(at int, op fsm.Op, want string) {
			t.Helper()
			c.expectReplies(at, "+OK :1 "+want, opOf("SET", "a", "0"), count, op, count)
		}
		for i, key := range onePerShard { // The script is cached only in the shard of key.
			script := fmt.Sprint("if #KEYS == 1 then return ", i, " end ", incr)
			pipelined(c.nodeAt(0), opOf("EVAL", script, "1", key))
			around(i%3, opOf("EVALSHA", fmt.Sprintf("%x", sha1.Sum([]byte(script))), "4", "a", "b", "c", "d"), ":2 :3")
		}
		const noScript = "NOSCRIPT No matching script. Please use EVAL."
		for at := range c.members {
			around(at, opOf("EVALSHA", strings.Repeat("0", 40), "2", "a", "b"), "-"+noScript+" :2")
			around(at, evalEverywhere(`redis.call('INCR', 'a') return {err = ARGV[1]}`, noScript), "-"+noScript+" :3")
			around(at, evalEverywhere(`redis.call('DBSIZE') `+incr), ":2 :3")
			around(at, evalEverywhere(`for i = 1, 20 do redis.call('SET', 'n' .. i, i + 1) end `+incr), ":2 :3")
			around(at, evalEverywhere(`local i = 1 while i do i = redis.call('GET', 'n' .. i) end `+incr), ":2 :3")
		}
	})
}

// produce pipelines jobs from two clients at each of the given nodes while disturb runs. It checks
// that each acknowledged job was added once, no other twice, and all in order, and returns the
// error replies.
func (c *cluster) produce(nodes []int, disturb func()) (failed []string) {
	for _, m := range c.members {
		m.held.Store(int64(10 * time.Millisecond))
	}
	ctx, stop := context.WithCancel(c.t.Context())
	defer stop()
	replies := make([][]string, 2*len(nodes))
	var clients sync.WaitGroup
	for i := range replies {
		clients.Go(func() {
			for ctx.Err() == nil {
				var ops []fsm.Op
				for j := range 5 {
					ops = append(ops, opOf("EVAL", addJob, "2", "a", "b", fmt.Sprint(i, "/", len(replies[i])+j)))
				}
				replies[i] = append(replies[i], pipelined(c.nodeAt(nodes[i/2]), ops...)...)
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	disturb()
	stop()
	clients.Wait()
	list := strings.Fields(pipelined(c.nodeAt(nodes[0]), opOf("LRANGE", "b", "0", "-1"))[0])
	ids := map[string]int{}
	for id := 1; 2*id < len(list); id++ {
		if ids[list[2*id]] != 0 {
			c.t.Fatalf("job %s was added twice", list[2*id])
		}
		ids[list[2*id]] = id
	}
	for i := range replies {
		last := 0
		for j, reply := range replies[i] {
			id := ids[fmt.Sprint(i, "/", j)]
			if reply[0] == '-' {
				failed = append(failed, reply)
			} else if reply != fmt.Sprint(":", id) || id <= last {
				c.t.Fatalf("job %d/%d got %s and has position %d, after %d", i, j, reply, id, last)
			} else {
				last = id
			}
		}
	}
	c.expectReplies(nodes[0], fmt.Sprint(":", len(ids)+2), opOf("DBSIZE"))
	return failed
}

func TestScriptBatchesDuringMigration(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		failed := c.produce([]int{0, 1}, func() {
			for _, shards := range []int{2, 1, 3} {
				c.setShards(shards)
			}
		})
		if len(failed) > 0 {
			t.Errorf("%d scripts failed, the first with %s", len(failed), failed[0])
		}
	})
}

func TestScriptBatchesDuringFailover(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		_, primary := c.coordinator()
		c.produce([]int{(primary + 1) % 3}, func() {
			time.Sleep(time.Duration(100+c.rng.IntN(200)) * time.Millisecond)
			c.crash(primary)
			c.start(primary)
			c.wait("all slots served", time.Minute, c.served)
			time.Sleep(200 * time.Millisecond)
		})
	})
}

// coordinator returns the shard with the highest number, and the node of its primary.
func (c *cluster) coordinator() (shard uint32, primary int) {
	shard = slices.Max(c.nodeAt(0).Map().GroupIDs())
	c.wait("a primary", time.Minute, func() bool {
		primary = (primary + 1) % len(c.members)
		return c.nodeAt(primary).Groups()[shard].Serving() != 0
	})
	return shard, primary
}

// TestScriptBatchOfUnknownOutcome crashes the coordinating primary when its followers have the entry.
func TestScriptBatchOfUnknownOutcome(t *testing.T) {
	t.Run("from the log", func(t *testing.T) { crashDuringScriptBatch(t, rules.Newest) })
	t.Run("without tickets", func(t *testing.T) { crashDuringScriptBatch(t, rules.Tickets-1) })
}

func crashDuringScriptBatch(t *testing.T, level rules.Level) {
	onShards(t, 4, level, func(t *testing.T, c *cluster) {
		shard, primary := c.coordinator()
		client := c.nodeAt((primary + 1) % 3)
		c.settled()
		before := client.Groups()[shard].Status().LastIndex
		c.members[primary].held.Store(int64(400 * time.Millisecond))
		var call sync.WaitGroup
		count := evalEverywhere(`return redis.call('INCR', 'a')`)
		call.Go(func() { pipelined(client, count, count, count) })
		c.wait("the entry", time.Minute, func() bool { return client.Groups()[shard].Status().LastIndex > before })
		c.crash(primary)
		c.members[primary].held.Store(0)
		c.start(primary)
		call.Wait()
		c.wait("all slots served", time.Minute, c.served)
		c.expectReplies((primary+1)%3, "$1 3", opOf("GET", "a"))
	})
}

// TestScriptBatchLeavesLargeValues checks that each script runs in the shard of its large value.
func TestScriptBatchLeavesLargeValues(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		var ops []fsm.Op
		for i, key := range onePerShard {
			c.expectReplies(0, "+OK", opOf("SET", key, strings.Repeat("x", 100_000)))
			ops = append(ops, opOf("EVAL", `return redis.call('APPEND', KEYS[1], 'y')`, "2", key, "{"+onePerShard[(i+1)%4]+"}small"))
		}
		c.settled()
		before := map[uint32]uint64{}
		for id, g := range c.nodeAt(0).Groups() {
			before[id] = g.Status().LastIndex
		}
		c.expectReplies(0, ":100001 :100001 :100001 :100001", ops...)
		c.settled()
		for id, g := range c.nodeAt(0).Groups() {
			for index := before[id] + 1; index <= g.Status().LastIndex; index++ {
				var entry raft.Log
				if err := c.members[0].disk[id].Log.GetLog(index, &entry); err != nil || bytes.Contains(entry.Data, []byte("RESTORE")) {
					t.Errorf("entry %d of shard %d transfers a value (error: %v)", index, id, err)
				}
			}
		}
	})
}

// TestScriptBatchPredictsKeys checks that a batch needs only one round if its keys continue those of
// the last one, and that a wrong prediction does no harm.
func TestScriptBatchPredictsKeys(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		const jobs, perRound = 20, 7 // three locks, one run and three write-backs
		ops := slices.Repeat([]fsm.Op{evalEverywhere(addJob, "x")}, jobs)
		before := c.entries()
		for range 10 {
			pipelined(c.nodeAt(0), ops...)
		}
		if n := c.entries() - before; n > 12*perRound {
			t.Errorf("10 batches took %d entries", n)
		}
		for _, skip := range []string{"1", "10", "1000"} {
			pipelined(c.nodeAt(1), opOf("INCRBY", "a", skip))
			pipelined(c.nodeAt(0), ops...)
		}
		c.expectReplies(0, ":260 :262 $4 1271", opOf("LLEN", "b"), opOf("DBSIZE"), opOf("GET", "a"))
	})
}

// TestContendingScriptBatches covers rounds that share their entry with those of other clients, and are
// sent again because an earlier client's script lacks a key.
func TestContendingScriptBatches(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		const clients, depth = 12, 6
		script := opOf("EVAL", "local n = redis.call('INCR', KEYS[1]) redis.call('SET', redis.sha1hex(n), 1) return n", "2", "a", "b")
		c.slowly(0)
		var running sync.WaitGroup
		for range clients {
			running.Go(func() {
				replies := pipelined(c.nodeAt(0), slices.Repeat([]fsm.Op{script}, depth)...)
				if len(replies) != depth || slices.ContainsFunc(replies, func(r string) bool { return r[0] != ':' }) {
					t.Errorf("the replies are %.20q", replies)
				}
			})
		}
		running.Wait()
		c.expectReplies(0, fmt.Sprint(":", clients*depth+1), opOf("INCR", "a"))
	})
}
