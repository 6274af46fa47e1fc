package sim

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// operation parses a command, or a transaction whose commands are separated by ";".
func operation(text string) fsm.Op {
	var tx []fsm.Op
	for command := range strings.SplitSeq(text, ";") {
		op := fsm.Op{Slot: -1}
		for word := range strings.FieldsSeq(command) {
			op.Args = append(op.Args, []byte(word))
		}
		op.Cmd = fsm.CommandNamed(op.Args)
		tx = append(tx, op)
	}
	if len(tx) == 1 {
		return tx[0]
	}
	return fsm.Op{Tx: tx, Slot: -1}
}

// reply runs an operation through node i in plain mode, and returns its reply or error.
func (c *cluster) reply(i int, op fsm.Op) string {
	u := &fsm.Unit{Ops: []fsm.Op{op}, Reply: &resp.Writer{Proto: 2}}
	if err := c.nodeAt(i).Forwarder.Sessions().Do(u); err != nil {
		return err.Error()
	}
	return string(u.Reply.Buf)
}

// TestMissedSplit sends commands for all shards through a node that routes them while it still
// believes that the server has one shard.
func TestMissedSplit(t *testing.T) {
	const keys = 40
	for _, test := range []struct{ command, reply, sizeAfter string }{
		{"FLUSHDB", "+OK", ":0"},
		{"SCRIPT FLUSH", "+OK", ":40"},
		{"DBSIZE", ":40", ":40"},
		{"KEYS *", "*40", ":40"},
		{"SET key0 v; FLUSHALL", "*2", ":0"},
		{"GET key0; DBSIZE", "*2\r\n$1\r\nv\r\n:40", ":40"},
	} {
		t.Run(test.command, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newPlain(t)
				defer c.close()
				primary := c.ledBy()
				late := (primary + 1) % 3
				for k := range keys {
					c.reply(primary, operation(fmt.Sprint("SET key", k, " v")))
				}
				c.net.Isolate(c.members[late].name)
				if _, err := c.nodeAt(primary).Slots.SetShards(t.Context(), 2, 0); err != nil {
					t.Fatal(err)
				}
				c.wait("the split", 2*time.Minute, func() bool {
					m := c.nodeAt(primary).Map()
					return m.Slots[0] != m.Slots[len(m.Slots)-1] && m.Moves[0].Ended != 0 &&
						c.nodeAt(late).Forwarder.Leader() == nil
				})
				replied := make(chan string)
				go func() { replied <- c.reply(late, operation(test.command)) }()
				synctest.Wait()
				c.net.Rejoin(c.members[late].name)
				if got := <-replied; !strings.HasPrefix(got, test.reply+"\r\n") {
					t.Errorf("the reply is %.60q, want %q", got, test.reply)
				}
				if got := c.reply(primary, operation("DBSIZE")); got != test.sizeAfter+"\r\n" {
					t.Errorf("DBSIZE is %q afterwards, want %q", got, test.sizeAfter)
				}
			})
		})
	}
}
