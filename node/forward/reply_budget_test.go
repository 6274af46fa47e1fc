package forward

import (
	"testing"

	"github.com/quorate/quorate/fsm"
)

func TestReplyBudgets(t *testing.T) {
	budgets := replyBudgets{limit: 1 << 20}
	refused := func(node string, held uint64) bool {
		u := &fsm.Unit{Reply: newReply(2), Held: held}
		t.Cleanup(budgets.meter(node, u).Close)
		u.Reply.Bulk(make([]byte, 2<<20))
		return u.Reply.Overflows(0)
	}
	if refused("stopped", 0) || !refused("stopped", 0) {
		t.Error("only the first reply should fit")
	}
	if refused("stopped", 1) {
		t.Error("a part of a transaction on all shards is refused")
	}
	if refused("healthy", 0) {
		t.Error("the reply for another node is refused")
	}
}
