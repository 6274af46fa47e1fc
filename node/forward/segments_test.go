package forward

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// withTwoShards runs a test on a node that forwards to the primaries of two shards. The keys b and c
// are in the first shard, and a and d in the second.
func withTwoShards(t *testing.T, test func(*testing.T, *Shards)) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newFakes(t, 3)
		defer closeFakes(nodes)
		m := nodes[0].m
		for _, id := range []uint32{First, First + 1} {
			m.Groups[id] = &slots.Group{ID: id}
		}
		for slot := range m.Slots {
			m.Slots[slot] = First + uint32(slot*2/hashslot.Count)
		}
		for _, n := range nodes {
			n.second = nodes[2]
			n.leader.Store(nodes[1])
		}
		nodes[1].leads.Store(true)
		test(t, nodes[0].fw.Sessions())
	})
}

// pipeline returns a batch of commands that are separated by ";" or "|".
func pipeline(commands string) *fsm.Unit {
	u := &fsm.Unit{Reply: newReply(2)}
	for command := range strings.SplitSeq(strings.ReplaceAll(commands, "|", ";"), ";") {
		u.Ops = append(u.Ops, unit(strings.Fields(command)...).Ops...)
	}
	return u
}

// runPipeline runs one segment after another, as a session does, and checks the replies. In want,
// spaces stand for line ends.
func runPipeline(t *testing.T, s *Shards, do func(*Group, *fsm.Unit) error, commands, want string) {
	t.Helper()
	u := pipeline(commands)
	for more := true; more; u.Ops = u.Ops[u.Ran:] {
		if err := s.run(u, do); err != nil {
			t.Fatal(err)
		}
		more = u.Ran > 0
	}
	if got := strings.Join(strings.Fields(string(u.Reply.Buf)), " "); got != want {
		t.Errorf("%s: got %q, want %q", commands, got, want)
	}
}

// TestSegmentBoundaries checks where a pipeline is cut. "|" marks the expected boundaries.
func TestSegmentBoundaries(t *testing.T) {
	withTwoShards(t, func(t *testing.T, s *Shards) {
		for _, c := range []struct {
			name, commands   string
			strict, oldLevel bool
			window           int
		}{
			{name: "shards run in parallel", commands: "INCR a; INCR b; MGET a d; GET c"},
			{name: "cross-shard command", commands: "INCR a | MGET a b | MGET a b | INCR a; INCR b"},
			{name: "command on all keys", commands: "INCR a; INCR b | DBSIZE | FLUSHALL | INCR a"},
			{name: "script within one shard", commands: "INCR a; EVAL return 1 a; INCR d | INCR b"},
			{name: "script after two shards", commands: "INCR a; INCR b | EVAL return 1 a"},
			{name: "read-only script before a write", commands: "EVAL_RO return 1 a | INCR a"},
			{name: "read-only script before a read", commands: "EVAL_RO return 1 a; GET a"},
			{name: "shard cannot skip", oldLevel: true, commands: "INCR a; EVAL return 1 a | INCR a"},
			{name: "strict order", strict: true, commands: "INCR a; INCR d | INCR b; INCR c | INCR a"},
			{name: "window", window: 2, commands: "INCR a; INCR a | INCR a"},
		} {
			s.fw.opt.Strict = func() bool { return c.strict }
			u := pipeline(c.commands)
			if u.Window = c.window; !c.oldLevel {
				u.Order = fsm.StopOnRetry
			}
			for want := range strings.SplitSeq(c.commands, "|") {
				n := len(s.segment(s.fw.n.Map(), u, nil))
				if n != len(pipeline(want).Ops) {
					t.Errorf("%s: got a segment of %d commands, want %q", c.name, n, want)
					break
				}
				u.Ops = u.Ops[n:]
			}
		}
	})
}

// TestStrictOrderAcrossShards checks the order in which the segments reach their shards.
func TestStrictOrderAcrossShards(t *testing.T) {
	withTwoShards(t, func(t *testing.T, s *Shards) {
		s.fw.opt.Strict = func() bool { return true }
		var got []uint32
		record := func(g *Group, u *fsm.Unit) error {
			got = append(got, g.id)
			return g.Do(u)
		}
		runPipeline(t, s, record, "INCR a; INCR b; INCR b; INCR a", ":1 :1 :2 :2")
		if want := []uint32{First + 1, First, First + 1}; !slices.Equal(got, want) {
			t.Errorf("called the shards %v, want %v", got, want)
		}
	})
}

// TestRetryKeepsOrder covers a shard that rejects commands because their slot is migrating. They
// must run again in their original order, and those of the other shard must not be repeated.
func TestRetryKeepsOrder(t *testing.T) {
	withTwoShards(t, func(t *testing.T, s *Shards) {
		rejections := 2
		migrating := func(g *Group, u *fsm.Unit) error {
			if g.id == First || rejections == 0 {
				return g.Do(u)
			}
			rejections--
			fsm.Skip(u.Ops, u.Reply)
			return nil
		}
		runPipeline(t, s, migrating, "APPEND a x; INCR b; APPEND a y; INCR b", ":1 :1 :2 :2")
		runPipeline(t, s, (*Group).Do, "GET a; GET b", "$2 xy $1 2")
	})
}

// TestUncertainOutcomeWins covers a segment that fails at every shard. If one of them may have
// executed its part, the client must not be told that nothing was executed.
func TestUncertainOutcomeWins(t *testing.T) {
	withTwoShards(t, func(t *testing.T, s *Shards) {
		for _, uncertain := range []uint32{First, First + 1} {
			err := s.run(pipeline("INCR a; INCR b"), func(g *Group, _ *fsm.Unit) error {
				if g.id == uncertain {
					return store.ErrUncertain
				}
				return store.ErrNotLeader
			})
			if err != store.ErrUncertain {
				t.Errorf("shard %d is uncertain, but the error is %v", uncertain, err)
			}
		}
	})
}

// TestSkippedCommandsShareCommits lets a shard skip its portion of a long pipeline, as after a slot
// handover.
func TestSkippedCommandsShareCommits(t *testing.T) {
	withTwoShards(t, func(t *testing.T, s *Shards) {
		calls := 0
		handover := func(g *Group, u *fsm.Unit) error {
			if g.id != First {
				if calls++; calls == 1 || calls == 3 {
					fsm.Skip(u.Ops, u.Reply)
					return nil
				}
			}
			return g.Do(u)
		}
		var commands, want []string
		for i := 1; i <= 50; i++ {
			commands, want = append(commands, "INCR a; INCR b"), append(want, fmt.Sprintf(":%d :%[1]d", i))
		}
		if runPipeline(t, s, handover, strings.Join(commands, ";"), strings.Join(want, " ")); calls > 5 {
			t.Errorf("the shard was called %d times", calls)
		}
		calls = 0
		runPipeline(t, s, handover, strings.Repeat("LSET d 0 x; ", 50)+"INCR c", strings.Repeat("-ERR no such key ", 50)+":1")
		if calls > 5 {
			t.Errorf("with error replies, the shard was called %d times", calls)
		}
	})
}
