package forward

import (
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
)

func TestReplyBudgets(t *testing.T) {
	budgets := replyBudgets{limit: 1 << 20}
	refused := func(node string, held uint64, level rules.Level) bool {
		u := &fsm.Unit{Reply: newReply(2), Held: held}
		t.Cleanup(budgets.meter(node, u, level).Close)
		u.Reply.Bulk(make([]byte, 2<<20))
		return u.Reply.Overflows(0)
	}
	if refused("stopped", 0, rules.Newest) || !refused("stopped", 0, rules.Newest) {
		t.Error("only the first reply should fit")
	}
	if refused("stopped", 1, rules.BoundedReplies-1) || !refused("stopped", 1, rules.BoundedReplies) {
		t.Error("a part of a transaction on all shards must be refused only if its sender expects that")
	}
	if refused("healthy", 0, rules.Newest) {
		t.Error("the reply for another node is refused")
	}
}
