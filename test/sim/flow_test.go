package sim

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/seeds"
)

// farTrip is the round trip to a replica that the majority does not need.
const farTrip = 100 * time.Millisecond

// withFarFollower runs a test on three voters, of which only the follower is distant.
func withFarFollower(t *testing.T, test func(*testing.T, *distantServer)) {
	atDistance(t, 3, func(t *testing.T, s *distantServer) {
		leader := s.members[s.leader].name
		for i, m := range s.members {
			delay := 50 * time.Microsecond
			if i == s.follower {
				delay = farTrip / 2
			}
			s.net.SetDelay(leader, m.name, delay, 0)
			s.net.SetDelay(m.name, leader, delay, 0)
		}
		time.Sleep(time.Minute) // A connection remembers its shortest round trip for up to 30 s.
		test(t, s)
	})
}

// write runs a write at the leader, and returns the index of its entry.
func (s *distantServer) write(key, value string) uint64 {
	s.t.Helper()
	if reply, _, err := do(s.nodeAt(s.leader), "SET", key, value); reply != "+OK\r\n" {
		s.t.Fatalf("SET: %q, %v", reply, err)
	}
	return s.shard.Status().Applied
}

// TestFarFollowerKeepsUp writes far more entries per round trip than the Raft library would send.
func TestFarFollowerKeepsUp(t *testing.T) {
	withFarFollower(t, func(t *testing.T, s *distantServer) {
		for _, writes := range []int{1, 3000} {
			var last uint64
			for i := range writes {
				last = s.write("key", strconv.Itoa(i))
			}
			for began := time.Now(); s.shard.Acked(last) < 2; time.Sleep(farTrip / 20) {
				if time.Since(began) > farTrip*3/2 {
					t.Fatalf("after %d writes, a replica still lacks the last one", writes)
				}
			}
		}
	})
}

// TestFollowerLagOnSlowLink writes faster than the follower's link, and then lets it catch up.
func TestFollowerLagOnSlowLink(t *testing.T) {
	withFarFollower(t, func(t *testing.T, s *distantServer) {
		const rate = 1 << 20
		s.net.SetBandwidth(s.members[s.leader].name, s.members[s.follower].name, rate)
		lag := func() time.Duration { return s.shard.FollowerLags()[s.nodeAt(s.follower).ID()] }
		began := time.Now()
		for range 80 {
			s.write("key", strings.Repeat("x", rate/8))
		}
		if time.Sleep(5 * time.Second); lag() < 4*time.Second {
			t.Errorf("the lag is %v, with %v of entries to go", lag(), 10*time.Second-time.Since(began))
		}
		if stored := s.shard.AdvancingFollowers(); len(stored) != 1 || stored[s.nodeAt(s.follower).ID()] == 0 {
			t.Errorf("the followers that are advancing are %v", stored)
		}
		s.wait("the follower has caught up", 7*time.Second, func() bool { return lag() == 0 })
		if has, want := s.nodeAt(s.follower).Groups()[1].Status().LastIndex, s.shard.Status().LastIndex; has != want {
			t.Errorf("the lag is zero at entry %d of %d", has, want)
		}
	})
}

// TestStatusNamesSlowLink keeps writing at half of a follower's bandwidth, and then at twice that bandwidth.
func TestStatusNamesSlowLink(t *testing.T) {
	withFarFollower(t, func(t *testing.T, s *distantServer) {
		// The status comes from the control group's leader, which must not be behind the slow link.
		s.wait("another node leads the control group", time.Minute, func() bool {
			control := s.nodeAt(s.follower).Control()
			return control.HandOver(t.Context()) == nil && !control.Leading()
		})
		const rate = 1 << 18
		s.net.SetBandwidth(s.members[s.leader].name, s.members[s.follower].name, rate)
		for _, size := range []int{rate / 8, rate / 2} {
			for i := range 100 {
				s.write("key", strings.Repeat("x", size))
				time.Sleep(time.Second / 4)
				reason := s.nodeAt(s.leader).Placement.Redundancy().Reason
				if i > 60 && strings.Contains(reason, "too slow for the writes") != (size == rate/2) {
					t.Fatalf("at %d bytes per second, the status is %q", 4*size, reason)
				}
				if _, shard, _ := strings.Cut(reason, "group 1:"); strings.Contains(shard, "not responding") {
					t.Fatalf("a slow replica counts as failed: %q", reason)
				}
			}
		}
		for _, g := range s.nodeAt(s.leader).Status.State(t.Context()).Groups {
			if g.ID == 1 && slices.ContainsFunc(g.Members, func(m node.MemberState) bool { return !m.Up }) {
				t.Errorf("a slow replica counts as down: %+v", g.Members)
			}
		}
		s.wait("the cluster is complete", time.Minute, s.complete)
	})
}

// TestCompactionKeepsLogOfSlowFollower takes a snapshot while a follower is further behind than the log
// that is usually kept.
func TestCompactionKeepsLogOfSlowFollower(t *testing.T) {
	withFarFollower(t, func(t *testing.T, s *distantServer) {
		s.net.SetBandwidth(s.members[s.leader].name, s.members[s.follower].name, 4<<20)
		var last uint64
		for range 48 {
			last = s.write("key", strings.Repeat("x", 1<<20))
		}
		s.must(s.shard.Snapshots.Save())
		follower := s.nodeAt(s.follower).Groups()[1]
		for has := follower.Status().LastIndex; has < last; time.Sleep(farTrip) {
			now := follower.Status().LastIndex
			if now > has+2 {
				t.Fatalf("the follower has skipped from entry %d to %d with a snapshot", has, now)
			}
			has = now
		}
	})
}

// TestLagOfOtherShards slows a follower only in a shard that the server's primary does not lead.
func TestLagOfOtherShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), func(i int, o *node.Options) {
			o.Plain, o.InitialGroups = true, 1
			patient(i, o) // With fast failover, the congested link counts as broken, and the shard moves.
		})
		defer c.close()
		c.wait("three nodes vote", time.Minute, func() bool { return c.served() && c.nodeAt(0).Placement.Voters() == 3 })
		if _, err := c.nodeAt(0).Slots.SetShards(t.Context(), 3, 0); err != nil {
			t.Fatal(err)
		}
		c.divided(3)
		c.wait("each node leads the shard that prefers it", time.Minute, func() bool {
			leaders := map[string]bool{}
			for i := range c.members {
				n := c.nodeAt(i)
				for id, g := range n.Groups() {
					if g.Serving() != 0 && n.Map().Groups[id].Preferred == n.ID() {
						leaders[n.ID()] = true
					}
				}
			}
			return len(leaders) == len(c.members)
		})
		const primary, leader, replica = 0, 1, 2
		var roles [3]int // The members that have these roles.
		var key string
		c.wait("another node than the primary leads a shard", time.Minute, func() bool {
			for i := range 100 {
				key = strconv.Itoa(i)
				leads := func(g func(*node.Node) *store.Group) int {
					return slices.IndexFunc([]int{0, 1, 2}, func(i int) bool { return g(c.nodeAt(i)).Serving() != 0 })
				}
				first := leads(func(n *node.Node) *store.Group { return n.Groups()[1] })
				other := leads(func(n *node.Node) *store.Group { return n.Router.GroupOf([]byte(key)) })
				if roles = [3]int{first, other, 3 - first - other}; first >= 0 && other >= 0 && first != other {
					return true
				}
			}
			return false
		})
		slow := c.nodeAt(roles[replica]).Self()
		slow.Replica = true
		change, _ := json.Marshal(slots.Change{Version: rules.Newest, Address: &slow})
		for i := range c.members {
			_, _ = c.nodeAt(i).Control().Apply(change) // Only the leader accepts it.
		}
		const rate = 1 << 20
		c.net.SetBandwidth(c.members[roles[leader]].name, c.members[roles[replica]].name, rate)
		for range 80 {
			if reply, _, err := do(c.nodeAt(roles[leader]), "SET", key, strings.Repeat("x", rate/8)); err != nil {
				t.Fatal(reply, err)
			}
		}
		time.Sleep(5 * time.Second)
		if all := c.nodeAt(roles[primary]).Replication.Replicas(); len(all) != 1 || all[0].Lag < 4*time.Second {
			t.Errorf("the primary reports %+v", all)
		}
	})
}

// TestRejoiningNodeServesNoPart replaces a disk in cluster mode, and copies the data over slow
// links.
func TestRejoiningNodeServesNoPart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), patient)
		defer c.close()
		c.wait("all slots are served", time.Minute, c.served)
		const keys = 40
		for i := range keys {
			c.wait("a write", time.Minute, func() bool {
				return slices.ContainsFunc([]int{0, 1, 2}, func(at int) bool {
					reply, _, _ := do(c.nodeAt(at), "SET", "{a}"+strconv.Itoa(i), strings.Repeat("x", 1<<17))
					return reply == "+OK\r\n"
				})
			})
		}
		for _, from := range c.members[:2] {
			c.net.SetBandwidth(from.name, c.members[2].name, 1<<20)
		}
		c.wipe(2)
		n := c.nodeAt(2)
		if _, problem := n.Reads.Parts(0, false); !strings.HasPrefix(problem, "LOADING") {
			t.Errorf("before it has joined, a scan gets %q", problem)
		}
		c.wait("the replica may serve stale reads", 2*time.Minute, func() bool {
			g := n.Router.GroupOf([]byte("a"))
			return g != nil && g.Startup.Synced()
		})
		n.Router.GroupOf([]byte("a")).View(func(m *fsm.Machine) {
			if has := m.Keyspace().Len(); has != keys {
				t.Errorf("it has %d of %d keys", has, keys)
			}
		})
	})
}

// TestNewShardServesNoStaleRead replaces a disk in plain mode. The node receives the shards one by
// one.
func TestNewShardServesNoStaleRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharded(t)
		defer c.close()
		var keys []string
		for i := 0; len(keys) < 40; i++ {
			if key := strconv.Itoa(i); c.nodeAt(0).Router.GroupOf([]byte(key)).ID() == 2 {
				keys = append(keys, key)
				if reply, _, err := do(c.nodeAt(0), "SET", key, strings.Repeat("x", 1<<17)); err != nil {
					t.Fatal(reply, err)
				}
			}
		}
		for _, from := range c.members[:2] {
			c.net.SetBandwidth(from.name, c.members[2].name, 1<<20)
		}
		c.wipe(2)
		n, last := c.nodeAt(2), []byte(keys[len(keys)-1])
		c.wait("the node has the shard", 2*time.Minute, func() bool {
			g := n.Groups()[2]
			if g == nil {
				return false
			}
			synced, w := g.Startup.Synced(), &resp.Writer{Proto: 2}
			err := n.Forwarder.Of(2).DoStale(&fsm.Unit{Ops: []fsm.Op{{Cmd: byName["EXISTS"], Args: [][]byte{[]byte("EXISTS"), last}, Slot: -1}}, Reply: w})
			if err == nil && string(w.Buf) != ":1\r\n" {
				t.Fatalf("a stale read gets %q", w.Buf)
			}
			return synced && err == nil
		})
	})
}
