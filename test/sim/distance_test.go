package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/seeds"
)

// These tests put a delay between the nodes, so that entries and confirmation rounds overlap. The
// clock is simulated, so their durations count messages and do not depend on the machine.

const (
	oneWay    = 10 * time.Millisecond
	roundTrip = 2 * oneWay
)

// withDelay sets the delay for the clusters that a test creates.
func withDelay(t *testing.T, delay time.Duration) {
	before := *delayFlag
	*delayFlag = delay
	t.Cleanup(func() { *delayFlag = before })
}

// distantServer is a plain-mode server with one shard, whose nodes are oneWay apart.
type distantServer struct {
	*cluster
	leader, follower int
	shard            *store.Group // The leader's replica.
	memory           fsm.Memory
}

// atDistance runs a test on a server with the given number of voters.
func atDistance(t *testing.T, nodes int, test func(*testing.T, *distantServer)) {
	withDelay(t, oneWay)
	synctest.Test(t, func(t *testing.T) {
		s := &distantServer{}
		s.cluster = newCluster(t, nodes, seeds.New(t), func(_ int, o *node.Options) {
			o.Plain, o.InitialGroups = true, 1
			o.Group = func(g *store.GroupOptions) { g.Machine.Memory = &s.memory }
			patient(0, o)
		})
		defer s.close()
		s.wait("all nodes vote at the newest level", time.Minute, func() bool {
			at := s.ledBy()
			return at >= 0 && s.served() && voters(s.nodeAt(at).Groups()[1].Members()) == nodes &&
				s.nodeAt((at+1)%nodes).Level() == rules.Newest
		})
		s.leader = s.ledBy()
		s.follower, s.shard = (s.leader+1)%nodes, s.nodeAt(s.leader).Groups()[1]
		for range 3 {
			<-s.send(s.leader, "SET", "key", "old")
		}
		test(t, s)
	})
}

// send starts a command, and returns when its entry or round is in flight, if it may overlap. The
// channel receives the reply or the error's text.
func (s *distantServer) send(at int, args ...string) <-chan string {
	result := make(chan string, 1)
	go func() {
		reply, _, err := do(s.nodeAt(at), args...)
		if err != nil {
			reply = err.Error()
		}
		result <- reply
	}()
	time.Sleep(roundTrip / 8)
	return result
}

// slowRoundTrips runs clients that pause at random, and returns the 90th percentile of their
// commands' durations, in round trips.
func (s *distantServer) slowRoundTrips(at int, commands ...string) float64 {
	const clients, each = 50, 12
	took := make([]time.Duration, clients*each)
	var wg sync.WaitGroup
	for id := range clients {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(1, uint64(id)))
			for i := range each {
				time.Sleep(time.Duration(r.Int64N(int64(roundTrip))))
				start, command := time.Now(), commands[r.IntN(len(commands))]
				if reply, _, err := do(s.nodeAt(at), strings.Fields(command)...); err != nil || reply[0] == '-' {
					s.t.Errorf("%s: %q, %v", command, reply, err)
				}
				took[id*each+i] = time.Since(start)
			}
		})
	}
	wg.Wait()
	slices.Sort(took)
	return float64(took[len(took)*9/10]) / float64(roundTrip)
}

// TestRoundTrips checks that concurrent clients do not wait for each other's round trips.
func TestRoundTrips(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		atDistance(t, nodes, func(t *testing.T, s *distantServer) {
			check := func(where string, at int, want float64, commands ...string) {
				if got := s.slowRoundTrips(at, commands...); got < want || got > want+0.15 {
					t.Errorf("%d nodes, %s, %q: %.2f round trips, want %v", nodes, where, commands, got, want)
				}
			}
			check("leader", s.leader, 1, "SET key new")
			check("leader", s.leader, 1, "GET key")
			check("leader", s.leader, 1, "GET key", "INCR n", "EVAL redis.call('incr',KEYS[1]) 1 n")
			check("follower", s.follower, 2, "SET key new")
			var writers sync.WaitGroup
			writers.Go(func() { s.slowRoundTrips(s.leader, "SET key new") })
			check("follower during writes", s.follower, 1, "GET key")
			writers.Wait()

			s.memory.Store(fsm.MemoryLimit{Max: 1 << 30})
			blocked(t, s.nodeAt(s.leader), "BLPOP", "queue", "0")
			check("leader with maxmemory and a blocked client", s.leader, 1, "SET key new")
			check("follower with maxmemory", s.follower, 1, "GET key")
		})
	}
}

// TestFaultsAtDistance repeats the randomized tests with overlapping entries.
func TestFaultsAtDistance(t *testing.T) {
	withDelay(t, oneWay)
	t.Run("registers", TestPlainFaults)
	t.Run("replica reads", TestReplicaReads)
	t.Run("counters", TestCounters)
	t.Run("queues", TestQueues)
	t.Run("moves", TestMoves)
}

// TestWatchedTransactionsShareEntries checks that transactions on different keys do not wait for each
// other, and that only one of those on the same key succeeds.
func TestWatchedTransactionsShareEntries(t *testing.T) {
	atDistance(t, 3, func(t *testing.T, s *distantServer) {
		const clients, keys = 30, 10
		watches := make([]fsm.Watch, clients)
		for i := range watches {
			if err := s.shard.Watch(&watches[i], 0, [][]byte{fmt.Append(nil, i%keys)}); err != nil {
				t.Fatal(err)
			}
		}
		var wg sync.WaitGroup
		var won [keys]atomic.Int32
		start := time.Now()
		for i := range watches {
			wg.Go(func() {
				if reply, err := setWatched(s.shard, &watches[i], fmt.Sprint(i%keys), "mine"); err == nil && reply != broken {
					won[i%keys].Add(1)
				}
			})
			wg.Go(func() { <-s.send(s.leader, "EVAL", "redis.call('incr', 'n')", "0") })
			time.Sleep(time.Microsecond) // Simulated time: transactions and scripts arrive alternately.
		}
		wg.Wait()
		if took := time.Since(start); took > 4*roundTrip {
			flaky.Errorf(t, "the transactions took %v, and a round trip takes %v", took, roundTrip)
		}
		for key := range won {
			if n := won[key].Load(); n != 1 {
				t.Errorf("%d transactions on key %d succeeded", n, key)
			}
		}
	})
}

// TestWatchAmongOverlappingEntries checks that only a write to the watched key aborts EXEC.
func TestWatchAmongOverlappingEntries(t *testing.T) {
	atDistance(t, 3, func(t *testing.T, s *distantServer) {
		for _, written := range []string{"other", "key"} {
			w := &fsm.Watch{}
			if err := s.shard.Watch(w, 0, [][]byte{[]byte("key")}); err != nil {
				t.Fatal(err)
			}
			write := s.send(s.leader, "SET", written, "new")
			if reply, err := setWatched(s.shard, w, "key", "mine"); err != nil || (reply == broken) != (written == "key") {
				t.Errorf("EXEC after SET %s: %q, %v", written, reply, err)
			}
			<-write
			s.shard.Unwatch(w)
		}
	})
}

// TestWriteBehindKeyLock checks that a write waits for a lock whose entry is still in flight.
func TestWriteBehindKeyLock(t *testing.T) {
	atDistance(t, 3, func(t *testing.T, s *distantServer) {
		tx := fsm.Across{ID: "tx", Node: s.nodeAt(s.leader).ID(), Home: 2}
		go func() {
			if _, err := s.shard.Lend(t.Context(), tx, []fsm.NeededKey{{Key: []byte("key"), Writes: true}}, nil); err != nil {
				t.Error(err)
			}
		}()
		time.Sleep(roundTrip / 4)
		write := s.send(s.leader, "SET", "key", "new")
		if time.Sleep(4 * roundTrip); len(write) > 0 {
			t.Error("a locked key was written")
		}
		if err := s.shard.TakeBack(tx.ID, 0, nil); err != nil {
			t.Error(err)
		}
		if reply := <-write; reply != written {
			t.Errorf("SET after the lock: %q", reply)
		}
	})
}

// TestMaxmemoryCountsEntriesInFlight checks that only one write crosses maxmemory, as in Redis.
func TestMaxmemoryCountsEntriesInFlight(t *testing.T) {
	atDistance(t, 3, func(t *testing.T, s *distantServer) {
		const size = 64 << 10
		s.memory.Store(fsm.MemoryLimit{Max: s.shard.Eviction.UsedMemory() + size*3/2, Policy: fsm.NoEviction})
		var writes []<-chan string
		for i := range 6 {
			writes = append(writes, s.send(s.leader, "SET", fmt.Sprint(i), strings.Repeat("x", size)))
		}
		for i, write := range writes {
			if reply := <-write; i < 2 && reply != written || i >= 2 && !strings.HasPrefix(reply, "-OOM") {
				t.Errorf("write %d: %q", i, reply)
			}
		}
	})
}

// TestWaiterArrivesDuringPush checks that a later command cannot take a blocked client's element.
func TestWaiterArrivesDuringPush(t *testing.T) {
	atDistance(t, 3, func(t *testing.T, s *distantServer) {
		push := s.send(s.leader, "RPUSH", "queue", "a")
		pop := make(chan string)
		time.AfterFunc(roundTrip/4, func() { pop <- <-s.send(s.leader, "LPOP", "queue") })
		_, woken := blocked(t, s.nodeAt(s.leader), "BLPOP", "queue", "0")
		<-push
		if reply := <-pop; reply != "$-1\r\n" || !woken.Load() {
			t.Errorf("LPOP got %q; the blocked client was served: %t", reply, woken.Load())
		}
	})
}

// TestExpiryAfterFailedTransfer checks that writes which Raft refuses during a leadership transfer
// succeed once it has failed, with the same expiry times on all replicas.
func TestExpiryAfterFailedTransfer(t *testing.T) {
	atDistance(t, 3, func(t *testing.T, s *distantServer) {
		target := s.members[s.follower].name
		// The leader first asks the target two questions, and must get both answers.
		time.AfterFunc(roundTrip*7/4, func() { s.net.Cut(s.members[s.leader].name, target) })
		transfer := make(chan error, 1)
		go func() { transfer <- s.shard.Transfer(t.Context(), s.nodeAt(s.follower).ID(), target+":17000") }()
		var writes []<-chan string
		for i := range 30 {
			writes = append(writes, s.send(s.leader, "SET", fmt.Sprint(i), "v", "EX", "1000"))
		}
		if err := <-transfer; err == nil || errors.Is(err, store.ErrApplying) || errors.Is(err, store.ErrNobodyThere) {
			t.Fatalf("the transfer must begin and then fail: %v", err)
		}
		other := s.nodeAt((s.follower + 1) % 3).Groups()[1]
		for i, write := range writes {
			if reply := <-write; reply != written {
				t.Fatalf("write %d: %q", i, reply)
			}
			s.wait("the follower has the key", time.Minute, func() bool { return expiryAt(t, other, i) != ":-2\r\n" })
			if here, there := expiryAt(t, s.shard, i), expiryAt(t, other, i); here != there {
				t.Errorf("key %d expires at %q on the leader, and at %q on a follower", i, here, there)
			}
		}
	})
}

func expiryAt(t *testing.T, g *store.Group, key int) string {
	op := fsm.Op{Cmd: byName["PEXPIRETIME"], Args: [][]byte{[]byte("PEXPIRETIME"), fmt.Append(nil, key)}, Slot: -1}
	u := &fsm.Unit{Ops: []fsm.Op{op}, Reply: &resp.Writer{Proto: 2}}
	if err := g.DoStale(u); err != nil {
		t.Fatal(err)
	}
	return string(u.Reply.Buf)
}

// TestBrokenPipelineCommitsNothing checks that entries which reach no follower are not acknowledged.
func TestBrokenPipelineCommitsNothing(t *testing.T) {
	atDistance(t, 3, func(t *testing.T, s *distantServer) {
		name := s.members[s.leader].name
		s.net.Isolate(name)
		writes := []<-chan string{s.send(s.leader, "SET", "key", "a"), s.send(s.leader, "SET", "key", "b")}
		s.net.Reset(name, s.members[s.follower].name)
		for _, write := range writes {
			if reply := <-write; reply != store.ErrUncertain.Error() {
				t.Errorf("SET without a majority: %q", reply)
			}
		}
	})
}

// TestNothingIsProposedWithoutVoters stops the followers in turn. The machine of the first is then
// switched off, so it does not even refuse connections.
func TestNothingIsProposedWithoutVoters(t *testing.T) {
	atDistance(t, 3, func(t *testing.T, s *distantServer) {
		s.crash(s.follower)
		time.Sleep(time.Second)
		s.net.Isolate(s.members[s.follower].name)
		time.Sleep(time.Minute)
		s.crash((s.leader + 2) % 3)
		time.Sleep(5 * roundTrip)
		if reply := <-s.send(s.leader, "SET", "key", "new"); reply != store.ErrNotLeader.Error() {
			t.Errorf("SET without a majority: %q", reply)
		}
	})
}

// TestLateReadGetsItsOwnRound checks that a read at a follower sees a write that was acknowledged
// while an earlier read's mark was on its way back.
func TestLateReadGetsItsOwnRound(t *testing.T) {
	atDistance(t, 3, func(t *testing.T, s *distantServer) {
		s.net.SetDelay(s.members[s.leader].name, s.members[s.follower].name, 5*roundTrip, 0)
		first := s.send(s.follower, "GET", "key")
		<-s.send(s.leader, "SET", "key", "new")
		if reply := <-s.send(s.follower, "GET", "key"); reply != "$3\r\nnew\r\n" {
			t.Errorf("GET after SET: %q", reply)
		}
		<-first
	})
}

// TestMarkForAnotherView checks that a leader needs its own majority unless the follower has the
// same term and voters.
func TestMarkForAnotherView(t *testing.T) {
	atDistance(t, 3, func(t *testing.T, s *distantServer) {
		follower := s.nodeAt(s.follower).Groups()[1]
		s.net.Isolate(s.members[s.leader].name)
		if _, err := follower.FetchMark(s.shard.MarkFor); err != nil {
			t.Errorf("the same view: %v", err)
		}
		if _, err := follower.FetchMark(func(v store.View) (store.Mark, error) { return s.shard.MarkFor(v + 2) }); err == nil {
			t.Error("an isolated leader gave a mark for another view")
		}
	})
}

// TestFollowerReadInMinority checks that a leader and one follower of five cannot confirm a read,
// and that the leader's majority is enough if the follower reaches nobody else.
func TestFollowerReadInMinority(t *testing.T) {
	atDistance(t, 5, func(t *testing.T, s *distantServer) {
		follower := s.nodeAt(s.follower).Groups()[1]
		for _, at := range []int{s.follower, s.leader} {
			for i, m := range s.members {
				if i != s.leader && i != s.follower {
					s.net.Cut(s.members[at].name, m.name)
				}
			}
			if _, err := follower.FetchMark(s.shard.MarkFor); (err != nil) != (at == s.leader) {
				t.Errorf("leader cut off: %t, error: %v", at == s.leader, err)
			}
		}
	})
}

// TestStuckEntriesAreAnswered checks that all entries in flight are answered if the followers have
// no disk space, and that writes resume afterward.
func TestStuckEntriesAreAnswered(t *testing.T) {
	atDistance(t, 3, func(t *testing.T, s *distantServer) {
		s.delayFollowerDisks(4 * time.Second)
		writes := []<-chan string{s.send(s.leader, "INCR", "n"), s.send(s.leader, "INCR", "n")}
		time.Sleep(3500 * time.Millisecond)
		s.shard.Limit(store.Spent)
		for _, write := range writes {
			if reply := <-write; reply != store.ErrUncertain.Error() {
				t.Errorf("a stuck write: %q", reply)
			}
		}
		s.delayFollowerDisks(0)
		s.shard.Limit(store.Enough)
		s.wait("writes resume", time.Minute, func() bool { return <-s.send(s.leader, "INCRBY", "n", "0") == ":2\r\n" })
	})
}

func (s *distantServer) delayFollowerDisks(d time.Duration) {
	for i, m := range s.members {
		if i != s.leader {
			m.held.Store(int64(d))
		}
	}
}

// TestSlowFollowerDisks checks that entries do not queue at followers whose disks are slower than
// the leader's. One write alone takes two round trips here.
func TestSlowFollowerDisks(t *testing.T) {
	atDistance(t, 3, func(t *testing.T, s *distantServer) {
		s.delayFollowerDisks(roundTrip)
		defer s.delayFollowerDisks(0)
		s.slowRoundTrips(s.leader, "SET key new") // The pace adapts.
		if got := s.slowRoundTrips(s.leader, "SET key new"); got > 4 {
			t.Errorf("%.2f round trips, which is worse than with one entry in flight", got)
		}
	})
}

// TestTransferUnderOverlappingWrites checks that a planned failover fails no write.
func TestTransferUnderOverlappingWrites(t *testing.T) {
	atDistance(t, 3, func(t *testing.T, s *distantServer) {
		var writers sync.WaitGroup
		writers.Go(func() { s.slowRoundTrips(s.leader, "INCR n") })
		time.Sleep(3 * roundTrip)
		if err := s.shard.Transfer(t.Context(), s.nodeAt(s.follower).ID(), s.members[s.follower].name+":17000"); err != nil {
			t.Error(err)
		}
		writers.Wait()
		if reply := <-s.send(s.leader, "GET", "n"); reply != "$3\r\n600\r\n" {
			t.Errorf("the counter is %q", reply)
		}
	})
}

// TestFailoverBetweenContinents uses round trips that exceed the election timeout. One election must
// suffice, also if the lost primary was the only near node.
func TestFailoverBetweenContinents(t *testing.T) {
	const trip = 400 * time.Millisecond
	for _, nearPair := range []bool{false, true} {
		atDistance(t, 3, func(t *testing.T, s *distantServer) {
			for i, from := range s.members {
				for j, to := range s.members {
					if i != j && !(nearPair && i+j == s.leader+s.follower) {
						s.net.SetDelay(from.name, to.name, trip/2, 0)
					}
				}
			}
			time.Sleep(time.Minute) // The nodes measure the new distance.
			term, gone := s.shard.Serving(), s.nodeAt(s.leader).ID()
			s.net.Isolate(s.members[s.leader].name) // While it closes, a crashed node would still answer.
			s.crash(s.leader)
			time.Sleep(trip)
			began := time.Now()
			for _, i := range []int{s.follower, (s.leader + 2) % 3} {
				go s.nodeAt(i).Groups()[1].Succeed(t.Context(), gone) // It ends with the election.
			}
			s.wait("a successor serves", time.Minute, func() bool { return s.ledBy() >= 0 })
			took, terms := time.Since(began), s.nodeAt(s.ledBy()).Groups()[1].Serving()-term
			if took > 7*trip || terms != 1 {
				t.Errorf("with a near pair %t, the failover takes %v and %d terms", nearPair, took, terms)
			}
		})
	}
}
