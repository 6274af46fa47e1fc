package sim

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// allowance is a resp.Meter that accepts a fixed number of bytes.
type allowance struct{ left atomic.Int64 }

// Take implements resp.Meter.
func (a *allowance) Take(n int) bool { return a.left.Add(-int64(n)) >= 0 }

// newSharded returns three nodes in plain mode with three shards.
func newSharded(t *testing.T) *cluster {
	c := newPlain(t)
	if _, err := c.nodeAt(0).Slots.SetShards(t.Context(), 3, 0); err != nil {
		t.Fatal(err)
	}
	c.divided(3)
	return c
}

// TestAllShardsReplyIsBounded checks that a transaction on all shards runs to its end if there is no
// memory for its reply.
func TestAllShardsReplyIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharded(t)
		defer c.close()
		for _, key := range []string{"a", "b"} {
			c.reply(0, operation("SETRANGE "+key+" 100000 x"))
		}
		for i := range c.members {
			for _, reads := range []string{strings.Repeat("GET a;", 20), strings.Repeat("GET a; GET b;", 10)} {
				meter := &allowance{}
				meter.left.Store(1 << 20)
				u := &fsm.Unit{Ops: []fsm.Op{operation(reads + "DBSIZE; INCR {a}n; INCR {b}n")},
					Reply: &resp.Writer{Proto: 2, Meter: meter}}
				err := c.nodeAt(i).Forwarder.Sessions().Do(u)
				if got := string(u.Reply.Buf); err != nil || !strings.HasSuffix(got, "the command was executed\r\n") {
					t.Errorf("node %d replies %.80q, %v", i, got, err)
				}
			}
		}
		if got, want := c.reply(0, operation("MGET {a}n {b}n")), "*2\r\n$1\r\n6\r\n$1\r\n6\r\n"; got != want {
			t.Errorf("the counters are %q, want %q", got, want)
		}
	})
}

// TestKeysOfAllShardsAreMeasured checks that a session can wait for memory before KEYS uses it.
func TestKeysOfAllShardsAreMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharded(t)
		defer c.close()
		const keys, length = 60, 1000
		for k := range keys {
			c.reply(0, operation(fmt.Sprintf("SET %0*d v", length, k)))
		}
		for i := range c.members {
			u := &fsm.Unit{Ops: []fsm.Op{operation("KEYS *")}, Reply: &resp.Writer{Proto: 2}, Measure: 2 * length}
			err := c.nodeAt(i).Forwarder.Sessions().Do(u)
			if err != nil || len(u.Reply.Buf) > 0 || u.Missing < keys*length || u.Missing > 2*keys*length {
				t.Errorf("node %d: %d bytes of reply, %d missing, %v", i, len(u.Reply.Buf), u.Missing, err)
			}
		}
	})
}

// TestExecutedMeansExecuted runs out of memory for the reply to transactions that must run again, or
// that need further reads, before they can take effect.
func TestExecutedMeansExecuted(t *testing.T) {
	reads := strings.Repeat("GET a;", 4)
	for _, test := range []struct{ name, commands, check, want string }{
		{"undeclared key", reads + "EVAL redis.call('incr','b') 1 a", "GET b", "$1\r\n1\r\n"},
		{"flush", reads + "EVAL redis.call('flushall') 1 a", "DBSIZE", ":0\r\n"},
		{"keys", reads + "DBSIZE; EVAL redis.call('keys','*') 1 a; DBSIZE; INCR b", "GET b", "$1\r\n1\r\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newSharded(t)
				defer c.close()
				for i := range c.members {
					c.reply(0, operation("FLUSHALL"))
					c.reply(0, operation("SETRANGE a 2000000 x"))
					for k := range 30 {
						c.reply(0, operation(fmt.Sprintf("SET %0*d v", 10_000, k)))
					}
					u := &fsm.Unit{Ops: []fsm.Op{operation(test.commands)},
						Reply: &resp.Writer{Proto: 2, Meter: &allowance{}, Room: func(int64) bool { return false }}}
					err := c.nodeAt(i).Forwarder.Sessions().Do(u)
					// A session closes its client if it cannot copy a reply from another node.
					if got := string(u.Reply.Buf); err != nil || !u.Reply.Full && !strings.HasSuffix(got, "was executed\r\n") {
						t.Errorf("node %d replies %.80q, %v", i, got, err)
					}
					if got := c.reply(0, operation(test.check)); got != test.want {
						t.Errorf("node %d: %s replies %q, want %q", i, test.check, got, test.want)
					}
				}
			})
		})
	}
}
