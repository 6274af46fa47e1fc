package forward

import (
	"sync"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// This file limits the memory that replies take when commands are forwarded to a shard's primary,
// or divided among shards. A batch (fsm.Unit) holds consecutive commands of one client. Its meter
// charges the replies to a budget as they are written.

// replyBudgets bound the replies to other nodes' clients until they are sent. Each node has its own
// budget, so that one that has stopped does not cost the others' clients their replies.
type replyBudgets struct {
	limit  func() int64
	byNode sync.Map // Of *budget.Budget.
}

func replyLimit() int64 { return headroom.Capacity() / 6 }

func (r *replyBudgets) of(node string) *budget.Budget {
	b, ok := r.byNode.Load(node)
	if !ok {
		b, _ = r.byNode.LoadOrStore(node, budget.Following(r.limit))
	}
	return b.(*budget.Budget)
}

// meter limits the replies of a batch from another node. The caller must close the result.
//
// A batch under the lock on all keys may be one part of a transaction. Below rules.BoundedReplies,
// it is not limited, because its sender could take the error for a refusal and omit the other
// parts.
func (r *replyBudgets) meter(node string, u *fsm.Unit, level rules.Level) *budget.Meter {
	m := r.of(node).NewMeter(budget.Final)
	if u.Held == 0 || level.Has(rules.BoundedReplies) {
		u.LimitReplies(m, headroom.Fits)
	}
	return m
}

// portionReply returns a writer for one shard's part of a batch. It charges each reply twice,
// because joining the parts copies it.
func portionReply(whole *resp.Writer) *resp.Writer {
	w := whole.Derive()
	if w.Meter != nil {
		w.Meter = doubled{whole}
	}
	return w
}

// unmetered returns e for reads whose results are not for the client. Charging them would let a
// client's earlier replies keep its later commands from running.
func (e *allGroups) unmetered() *allGroups {
	u := e.u.Part()
	u.Reply.Meter = nil
	return &allGroups{s: e.s, u: u, hold: e.hold}
}

type doubled struct{ whole *resp.Writer }

// Take implements resp.Meter.
func (d doubled) Take(n int) bool { return d.whole.Meter.Take(2 * n) }
