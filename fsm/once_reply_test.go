package fsm

import (
	"runtime"
	"strings"
	"testing"

	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// TestOnceHugeReply runs a transaction whose reply has 200 MB. Replicas must store the same, whether
// or not they have the memory to build it.
func TestOnceHugeReply(t *testing.T) {
	p := newPair(t, Options{})
	p.level = rules.BoundedReplies
	p.doWords("SETRANGE k 999999 x")
	once := func(id string, reads int) string {
		return "ONCE " + id + " #2:1000:1000000:1 EXEC " + strings.Repeat("2 GET k ", reads) + "2 INCR n"
	}
	if got := p.doWords(once("fits", 8)); len(got) < 8e6 || !strings.HasSuffix(got, ":1\r\n") {
		t.Errorf("the reply has %d bytes: %.50q", len(got), got)
	}
	p.compare()

	p.index++
	u := &Unit{Ops: []Op{p.op(strings.Fields(once("huge", 200))...)},
		Reply: &resp.Writer{Proto: 2, Room: func(bytes int64) bool { return bytes < 16<<20 }}}
	header := Header{Rules: p.level, Time: p.now, Origin: 1, Seq: p.index}
	entry, _ := AppendUnit(AppendHeader(nil, header), u, 0, p.now, p.index-1)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if err := p.leader.Apply(p.index, entry, []*Unit{u}); err != nil {
		t.Fatal(err)
	}
	if err := p.follower.Apply(p.index, entry, nil); err != nil {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 100e6 {
		t.Errorf("the replicas allocated %d bytes", allocated)
	}
	if got := string(u.Reply.Buf); got != "-"+errNoReplyToWrite+"\r\n" {
		t.Errorf("the reply is %.100q", got)
	}
	p.compare()
	p.want("GET n", "$1\r\n2\r\n")
	if got := p.doWords(once("huge", 200)); got != "-"+errOnceTooLong+"more than 2097152 bytes\r\n" {
		t.Errorf("a retry gets %.100q", got)
	}
}
