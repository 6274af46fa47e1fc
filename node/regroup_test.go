package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/placement"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/wal"
)

// TestRegroup: three of six nodes are gone, and the control group still has its majority. Groups that have lost theirs go on from the
// replica that is left, or begin without keys if there is none, while the others serve. What comes back of them later changes nothing.
func TestRegroup(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 6, func(i int, o *Options) {
			stays(i, o)
			// With the race detector on a busy machine, 42 replicas in one process miss the usual timeouts, and elect for minutes.
			o.Timeout, o.NodeTimeout = 500*time.Millisecond, time.Second
		})
		c.wait("all slots served by the newest rules", func() bool { return c.serves() && c.atLevel(rules.Newest) })
		// Of the nodes that are lost one has no vote in the control group: the others are its majority.
		spare := -1
		c.wait("five of six vote in the control group", func() bool {
			spare = slices.IndexFunc(c.nodes, func(n *Node) bool {
				return slices.ContainsFunc(n.Control().Members(), func(s raft.Server) bool { return string(s.ID) == n.ID() && s.Suffrage != raft.Voter })
			})
			voters := slices.DeleteFunc(slices.Clone(c.nodes[0].Control().Members()), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
			return spare >= 0 && len(voters) == 5 && !slices.ContainsFunc(voters, func(s raft.Server) bool { return string(s.ID) == c.nodes[spare].ID() })
		})
		dead := []int{spare, (spare + 1) % 6, (spare + 2) % 6}
		asks := c.nodes[(spare+3)%6]
		// By the number of the node that is the first of its members.
		group := func(first int) uint32 { return asks.Map().HomeOf(c.nodes[first%6].ID()).ID }
		gone, fromFirst, fromLast, whole := group(spare), group(spare+1), group(spare+5), group(spare+3)
		keyOf := map[uint32]string{}
		for i := 0; len(keyOf) < 6; i++ {
			key := fmt.Sprint("k", i)
			keyOf[asks.Map().Slots[hashslot.Of([]byte(key))]] = key
		}
		set := func(group uint32, value string) {
			t.Helper()
			c.wait("a write of "+value, func() bool { r, err := c.do("SET", keyOf[group], value); return err == nil && r == "+OK\r\n" })
		}
		has := func(group uint32, want string) func() bool {
			return func() bool {
				r, err := c.do("GET", keyOf[group])
				return err == nil && (want == "" && r == "$-1\r\n" || want != "" && strings.Contains(r, "\r\n"+want+"\r\n"))
			}
		}
		// get repeats a read only if it fails, as it does during an election.
		get := func(group uint32) (reply string) {
			c.wait("a read", func() bool { r, err := c.do("GET", keyOf[group]); reply = r; return err == nil })
			return reply
		}
		for id := range keyOf {
			set(id, "before")
		}
		c.wait("the surviving replicas have the writes", func() bool {
			return valueAt(asks, keyOf[fromFirst]) == "before" && valueAt(c.nodes[(spare+5)%6], keyOf[fromLast]) == "before"
		})
		before := asks.Map()
		regroup := func(group uint32, node string) error {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			return asks.Placement.Regroup(ctx, group, node)
		}
		var refusal error
		c.wait("no election is in progress", func() bool {
			refusal = regroup(fromFirst, c.nodes[(spare+3)%6].ID())
			return refusal == nil || !strings.Contains(refusal.Error(), "are electing a primary")
		})
		if refusal == nil || !strings.Contains(refusal.Error(), "has a majority") {
			t.Errorf("a group that serves: %v", refusal)
		}

		for _, i := range dead {
			c.stop(i)
		}
		lost := map[uint32]LostGroup{}
		c.wait("three groups are lost", func() bool {
			clear(lost)
			all, err := asks.Placement.LostGroups(t.Context())
			for _, l := range all {
				if l.Reason == "" {
					lost[l.Group] = l
				}
			}
			return err == nil && len(lost) == 3
		})
		first, last := c.nodes[(spare+3)%6].ID(), c.nodes[(spare+5)%6].ID()
		if lost[gone].Node != "" || lost[fromFirst].Node != first || lost[fromLast].Node != last || lost[fromLast].Keys == 0 || len(lost[fromFirst].Missing) != 2 {
			t.Errorf("%+v", lost)
		}
		for group, node := range map[uint32]string{gone: first, fromFirst: last, fromLast: "", whole: first} {
			if err := regroup(group, node); err == nil {
				t.Errorf("group %d begins anew from %q", group, node)
			}
		}
		set(whole, "meanwhile")
		finish := c.interruptRefound((spare+5)%6, fromLast)
		for _, id := range []uint32{gone, fromFirst, fromLast, fromLast} { // twice: it is harmless
			c.wait("a group begins anew", func() bool {
				err := regroup(id, lost[id].Node)
				// A node may still load its replica, and on a busy machine the control group may elect another leader.
				if err != nil && !strings.HasPrefix(err.Error(), "TRYAGAIN") && !strings.Contains(err.Error(), "itself has no majority") {
					t.Fatal(err)
				}
				return err == nil
			})
		}
		finish()
		c.wait("a group without a replica serves again, empty", has(gone, ""))
		c.wait("a group has what its last replica had", has(fromFirst, "before"))
		c.wait("so has the other", has(fromLast, "before"))
		if get(whole) != "$9\r\nmeanwhile\r\n" {
			t.Error("a group that wasn't concerned has lost a write")
		}
		for _, id := range []uint32{gone, fromFirst, fromLast} {
			set(id, "after")
		}
		c.wait("the groups get new replicas", func() bool {
			for _, id := range []uint32{fromFirst, fromLast} {
				g := asks.Map().Groups[id]
				if leader := c.nodes[c.leads(id)].Groups()[id]; len(g.Members) != 3 || leader == nil || len(core.VoterIDs(leader.Members())) != 3 {
					return false
				}
			}
			return true
		})

		// The dead come back together, and alone: they are majorities of the groups as these were, and don't know better.
		living := []int{(spare + 3) % 6, (spare + 4) % 6, (spare + 5) % 6}
		for _, i := range living {
			c.stop(i)
		}
		said := make(chan string, 1000)
		for _, i := range dead {
			c.opts[i].Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: lines(said)})
			c.start(i)
			if ok, err := c.nodes[i].Opened(t.Context()); !ok || err != nil {
				t.Fatal(ok, err)
			}
			c.nodes[i].runReplicas(before) // as if the control group's log began with a snapshot
		}
		c.wait("a leader from before doesn't serve", func() bool {
			for {
				select {
				case line := <-said:
					if strings.Contains(line, placement.ErrUnconfirmedForTest.Error()) {
						return true
					}
				default:
					return false
				}
			}
		})
		for _, i := range dead {
			for id, g := range c.nodes[i].Groups() {
				if g.Serving() != 0 {
					t.Errorf("node %d serves group %d", i, id)
				}
			}
		}
		for _, i := range living {
			c.start(i)
		}
		asks = c.nodes[living[0]]
		c.wait("the nodes are members again", func() bool { return c.nodes[spare].Placement.Redundancy().Complete && c.serves() })
		for _, id := range []uint32{gone, fromFirst, fromLast} {
			if get(id) != "$5\r\nafter\r\n" {
				t.Errorf("group %d doesn't have its newest write", id)
			}
		}
		for _, i := range dead {
			c.wait("what they had is deleted", func() bool {
				self := c.nodes[i].core.Identity()
				for _, id := range []uint32{gone, fromFirst, fromLast} {
					if self.Groups[id] && self.Life(id) == 1 {
						return false
					}
				}
				return true
			})
		}
	})
}

// interruptRefound keeps a node from going on alone with its replica of a group. The returned function ends the node as if it had
// died in the middle of that, and starts it again.
func (c *cluster) interruptRefound(i int, group uint32) (finish func()) {
	c.t.Helper()
	n := c.nodes[i]
	n.replicas.MarkBusyForTest(group)
	return func() {
		c.t.Helper()
		var mg *slots.Group
		life := 0
		c.wait("the node knows that it is to go on alone", func() (ok bool) {
			mg = n.Map().Groups[group]
			life, ok = mg.GoesOnAs(n.ID())
			return ok
		})
		c.stop(i)
		w, err := wal.Open(datadir.SharedLogDir(n.core.Options.Dir), wal.Options{})
		if err != nil {
			c.t.Fatal(err)
		}
		f, err := store.OpenFiles(n.replicas.DirOf(group), true, n.core.Log)
		if err != nil {
			c.t.Fatal(err)
		}
		f.Log = w.Group(group)
		if err := errors.Join(f.Refound(slots.ServerID(n.ID(), life), c.opts[i].Self.PeerAddr(), mg.Term), f.Close(), w.Close()); err != nil {
			c.t.Fatal(err)
		}
		c.start(i)
	}
}
