package lending

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// TestAnswers: of a transaction that only reads, groups answer what they can alone, and send the values of no keys but those that other commands need.
func TestAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 3, 3)
		l := c.nodes[0].l
		if got := run(l, "SET a 1", "RPUSH b x y", "SET c 3"); got != "*3 +OK :2 +OK" {
			t.Fatal(got)
		}
		var tx []fsm.Op
		for _, line := range [][]string{{"STRLEN", "a"}, {"LLEN", "b"}, {"EXISTS", "a", "b"}, {"MGET", "a", "c"}, {"TYPE", "b"}} {
			tx = append(tx, command(line...))
		}
		s := &operation{Unit: &fsm.Unit{Ops: []fsm.Op{{Tx: tx, Slot: -1}}, Reply: &resp.Writer{Proto: 2}}}
		parts, err := l.partsOf(s)
		if err != nil || len(parts) != 3 {
			t.Fatal(parts, err)
		}
		q := l.planQuestions(s.Unit, parts)
		var asked, valued []string
		for i := range q.parts {
			for _, op := range q.parts[i].asked {
				asked = append(asked, string(op.Args[0])+" "+string(op.Args[1]))
			}
			for _, k := range q.parts[i].keys {
				if !k.NoValue {
					valued = append(valued, string(k.Key))
				}
			}
		}
		slices.Sort(asked)
		slices.Sort(valued)
		if !slices.Equal(asked, []string{"LLEN b", "STRLEN a", "TYPE b"}) || !slices.Equal(valued, []string{"a", "c"}) {
			t.Errorf("%q are asked, and the values of %q travel", asked, valued)
		}
		if q := l.planQuestions(&fsm.Unit{Ops: []fsm.Op{{Tx: tx[2:4], Slot: -1}}, Reply: &resp.Writer{Proto: 2}}, parts); q != nil {
			t.Errorf("%v are asked about keys of others", q.by)
		}
		c.settled()
	})
}
