package store

import (
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// A region continues after the index in the answer, so it would miss the rest of that entry.
func TestRegionQuestionSeesWholeEntries(t *testing.T) {
	l := newLender(t)
	key, tx := keyOf(l.g, "k"), fsm.Across{ID: idOf(1), Node: "a", Home: 2}
	slot := hashslot.Of([]byte(key))
	_, err := l.g.Lend(t.Context(), tx, []fsm.NeededKey{fsm.AllKeys(slot)}, nil)
	must(t, err)
	ask := &fsm.Unit{Ops: []fsm.Op{fsm.Ask(slot, (&pieces.Question{Kind: pieces.Totals}).Append(nil))}, Reply: &resp.Writer{Proto: 2}}
	set := &fsm.Unit{Ops: []fsm.Op{opOf("SET " + key + " v")}, Reply: &resp.Writer{Proto: 2}}
	asked := l.later(func() (string, error) { return "", l.g.Do(ask) })
	written := l.later(func() (string, error) { return "", l.g.Do(set) })
	must(t, l.g.TakeBack(tx.ID, 0, nil))
	l.want(asked, "")
	l.want(written, "")
	reply := ask.Reply.Buf
	a, err := pieces.ParseAnswer(reply[resp.HeadLen(reply) : len(reply)-2])
	must(t, err)
	if a.Index >= set.Index && a.Keys == 0 {
		t.Errorf("the answer for entry %d lacks the key of entry %d", a.Index, set.Index)
	}
}
