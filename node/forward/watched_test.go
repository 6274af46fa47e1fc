package forward

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// A client may repeat a WATCH as often as it likes: that takes no more memory.
func TestRepeatedWatchIsKeptOnce(t *testing.T) {
	var wd watched
	w := new(fsm.Watch)
	for range 1000 {
		wd.note(w, 0, [][]byte{[]byte("k"), []byte("k")})
	}
	wd.note(w, 1, [][]byte{[]byte("k")})
	if got := len(wd.keys[w]); got != 2 {
		t.Fatalf("%d keys are noted, want k of database 0 and k of database 1", got)
	}
}

// TestWatchAcrossMerge covers a key that was watched in a shard that no longer exists.
func TestWatchAcrossMerge(t *testing.T) {
	withPrimary(t, func(t *testing.T, follower, primary *fakeNode) {
		sessions := follower.fw.Sessions()
		tx := fsm.Op{Tx: unit("INCR", "n").Ops, Slot: -1, Watch: &fsm.Watch{}}
		sessions.watches.part(tx.Watch, First+1)
		if err := sessions.Watch(tx.Watch, 0, [][]byte{[]byte("second")}); err != nil {
			t.Fatal(err)
		}
		u := &fsm.Unit{Ops: []fsm.Op{tx}, Reply: &resp.Writer{Proto: 2}}
		if err := sessions.Do(u); err != nil || string(u.Reply.Buf) != "*-1\r\n" || primary.has("n") != "" {
			t.Errorf("EXEC replies %q, %v", u.Reply.Buf, err)
		}
	})
}

// TestWatchAcrossSplit covers keys that were watched while there was one shard. A cross-shard
// transaction must either lock all watched keys or abort.
func TestWatchAcrossSplit(t *testing.T) {
	for _, shards := range [][]int{{1}, {1, 2}, {2, 1}, {2, 2}} { // At the time of each WATCH.
		withPrimary(t, func(t *testing.T, follower, primary *fakeNode) {
			for _, n := range []*fakeNode{follower, primary} {
				w := &fsm.Watch{}
				for i, count := range shards {
					synctest.Wait()
					clear(n.m.Groups)
					for id := range uint32(count) {
						n.m.Groups[First+id] = &slots.Group{ID: First + id}
					}
					if err := n.fw.Group().Watch(w, 0, [][]byte{{byte(i)}}); err != nil {
						t.Fatal(err)
					}
				}
				p := n.fw.Watched(w)[0]
				if complete := len(p.Keys) == len(shards); p.Broken == complete || p.Broken && shards[0] > 1 {
					t.Errorf("node %s with %v shards: %d keys, broken: %v", n.name, shards, len(p.Keys), p.Broken)
				}
			}
		})
	}
}

// TestWatchHeldThroughFailover sends WATCH to a primary that has lost its role. The watch begins at the
// next one, so the transaction must run.
func TestWatchHeldThroughFailover(t *testing.T) {
	for next := range 2 { // The client's own node, or another.
		withCluster(t, rules.Newest, func(t *testing.T, c cluster) {
			tx, sessions := parse("INCR {b}n; GET a"), c[0].fw.Sessions()
			tx.Watch = &fsm.Watch{}
			for _, n := range c {
				n.leads.Store(false)
				n.leader.Store(c[2].fakeNode)
			}
			time.AfterFunc(time.Second, func() {
				m := c[0].m.Clone()
				m.Epoch++ // The slot map records each new primary.
				c[0].staleMap.Store(m)
				c[next].leads.Store(true)
				for _, n := range c {
					n.leader.Store(c[next].fakeNode)
				}
			})
			if err := sessions.Watch(tx.Watch, 0, [][]byte{[]byte("b")}); err != nil {
				t.Fatal(err)
			}
			if got := c[0].send(tx)[0]; got == "*-1" {
				t.Errorf("with node %d as the next primary, EXEC replies null", next)
			}
			sessions.Unwatch(tx.Watch)
		})
	}
}

// TestWatchAcrossFailover changes a watched key at a primary that is then replaced. EXEC must abort
// however it is routed, also if the client's own node is the new primary.
func TestWatchAcrossFailover(t *testing.T) {
	withCluster(t, rules.Newest, func(t *testing.T, c cluster) {
		promote := func(primary *member) {
			synctest.Wait()
			for _, n := range c {
				n.leads.Store(n == primary)
				n.leader.Store(primary.fakeNode)
			}
		}
		for _, n := range c {
			for _, commands := range []string{"INCR {b}n; GET b", "INCR {b}n; GET a", "INCR {b}n; DBSIZE", "INCR {a}n; GET a"} {
				tx, sessions := parse(commands), n.fw.Sessions()
				tx.Watch = &fsm.Watch{}
				promote(c[0])
				if err := sessions.Watch(tx.Watch, 0, [][]byte{[]byte("b")}); err != nil {
					t.Fatal(err)
				}
				c.unsharded(parse("INCR b"))
				promote(c[1])
				if got := n.send(tx)[0]; got != "*-1" {
					t.Errorf("client of node %s, %s: EXEC replies %s", n.name, commands, got)
				}
				sessions.Unwatch(tx.Watch)
			}
		}
	})
}
