package forward

import (
	"reflect"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
)

func TestReplyBudgets(t *testing.T) {
	budgets := replyBudgets{limit: func() int64 { return 1 << 20 }}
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

// TestCombinedTransactionsAreMetered covers a batch in which each client has a writer of its own.
func TestCombinedTransactionsAreMetered(t *testing.T) {
	sent := fsm.Together([]*fsm.Unit{unit("SET", "a", "1"), unit("SET", "b", "1")}, fsm.Borrowed{})
	u, err := fsm.ParseForward(fsm.AppendForward(nil, sent, nil), 1, nil, &fsm.Notification{})
	if err != nil {
		t.Fatal(err)
	}
	budgets := replyBudgets{limit: func() int64 { return 1 << 20 }}
	defer budgets.meter("node", u, rules.Newest).Close()
	for i := range u.Ops {
		if to := reflect.ValueOf(u.Ops[i].Borrowed).Elem().FieldByName("to").Elem(); to.FieldByName("Meter").IsNil() ||
			to.FieldByName("Room").IsNil() {
			t.Errorf("the replies to client %d have no limit", i)
		}
	}
}
