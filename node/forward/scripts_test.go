package forward

import (
	"errors"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store"
)

func TestRepeatedCommandIsRefused(t *testing.T) {
	withPrimary(t, func(t *testing.T, _, n *fakeNode) {
		u := unit("FUNCTION", "DELETE", "missing")
		u.Ops[0].Cmd = fsm.CommandOf("FUNCTION DELETE")
		e := &allGroups{s: n.fw.shards, u: u, hold: &hold{groups: []*Group{n.fw.first}}}
		p := preparation{allGroups: e, op: fsm.Op{Tx: u.Ops}}
		for reply, want := range map[string]error{"*1\r\n+OK\r\n": store.ErrUncertain, "*1\r\n-ERR Library not found\r\n": nil} {
			if err := p.spreadScripts([]byte(reply)); !errors.Is(err, want) {
				t.Errorf("after %q: %v, want %v", reply, err, want)
			}
		}
		// The last command stands for a flush that the shard refuses.
		for call, want := range map[string]error{"FLUSHALL": nil, "FLUSHALL invalid": nil, "FLUSHDB a b": nil, "FUNCTION DELETE missing": store.ErrUncertain} {
			flushes, words := newReply(2), strings.Fields("0 "+call)
			flushes.Array(1)
			flushes.Array(len(words))
			for _, w := range words {
				flushes.Bulk([]byte(w))
			}
			if err := e.repeatFlushes(nil, flushes.Buf); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", call, err, want)
			}
		}
	})
}
