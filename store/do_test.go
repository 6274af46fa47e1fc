package store

import (
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/resp"
)

// TestReadRepeatedThroughLog covers a batch that has stopped at a large reply, and must follow the
// blocked clients through the log when it runs again. That answers all of its commands.
func TestReadRepeatedThroughLog(t *testing.T) {
	g := openGroups(t, 1, nil)[0]
	_, err := doLines(g, "SET k large")
	must(t, err)
	u := &fsm.Unit{Ops: []fsm.Op{opOf("GET k"), opOf("STRLEN k")}, Reply: &resp.Writer{Proto: 2}, Room: 1, Measure: 1}
	if must(t, g.Do(u)); u.Ran != 1 || u.Missing == 0 {
		t.Fatalf("the first run has answered %d commands, and lacks %d bytes", u.Ran, u.Missing)
	}
	u.Reply.Buf = nil
	_, err = g.serveFirst(u)
	if must(t, err); string(u.Reply.Buf) != "$5\r\nlarge\r\n:5\r\n" || u.Ran != 0 || u.Missing != 0 {
		t.Errorf("the replies %q count for %d commands, and lack %d bytes", u.Reply.Buf, u.Ran, u.Missing)
	}
}

// TestRegionQuestionsStayOutOfEntries asks while blocked clients are due. Inside an entry, the answer
// would claim to cover that entry, whose deltas do not exist yet.
func TestRegionQuestionsStayOutOfEntries(t *testing.T) {
	g := openGroups(t, 1, nil)[0]
	for range 100 {
		must(t, g.Do(&fsm.Unit{Ops: []fsm.Op{opOf("BLPOP {k}jobs 0")}, Reply: &resp.Writer{Proto: 2}, Waiter: &fsm.Waiter{Wake: func() {}}}))
		_, err := doLines(g, "RPUSH {k}draft job", "RENAME {k}draft {k}jobs") // The next entry serves the client.
		must(t, err)
		u := &fsm.Unit{Ops: []fsm.Op{fsm.Ask(0, (&pieces.Question{Kind: pieces.Pieces}).Append(nil))}, Reply: &resp.Writer{Proto: 2}}
		if must(t, g.Do(u)); u.Index != 0 {
			t.Fatalf("the question was answered inside entry %d", u.Index)
		}
	}
}
