package backup

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file counts all keys of a server, from which a comparison derives the extra keys. A Quorate
// cluster is counted slot by slot. The sum of DBSIZE can be too high there, because two nodes
// report the same shard until its primary has returned after a failover.

// slotRounds limits how often the primaries are asked for slots that none of them has reported.
const slotRounds = 10

// countKeys returns the number of keys in database only, or in all databases if it is -1.
func (t *topology) countKeys(ctx context.Context, only int, quorate bool) (total int64, err error) {
	// The statistics of a slot cover all databases. An old server or the user's ACL may refuse them.
	if quorate && t.isCluster() && (only < 0 || !t.several) {
		if total, err = t.countBySlot(ctx); !isRefusal(err) || isPassing(err) {
			return total, err
		}
	}
	err = t.everywhere(ctx, func() { total = 0 }, func(c *conn) error {
		n, err := t.countKeysAt(c, only)
		total += n
		return err
	})
	return total, err
}

// countBySlot adds up the keys of each slot. A round can miss a slot that moves to a node which has
// already answered, so the next round looks for it.
func (t *topology) countBySlot(ctx context.Context) (total int64, err error) {
	var counted [hashslot.Count]bool
	for range slotRounds {
		err := t.everywhere(ctx, func() {}, func(c *conn) error {
			r, err := c.do("CLUSTER", "SLOT-STATS", "SLOTSRANGE", "0", fmt.Sprint(hashslot.Count-1))
			if err != nil {
				return err
			}
			for _, row := range r.Elems { // The slot, and the pair "key-count" and its value.
				if len(row.Elems) < 2 || len(row.Elems[1].Elems) < 2 || uint64(row.Elems[0].Int) >= hashslot.Count {
					return errBadReply
				}
				if slot := row.Elems[0].Int; !counted[slot] {
					counted[slot] = true
					total += row.Elems[1].Elems[1].Int
				}
			}
			return nil
		})
		if err != nil {
			return 0, err
		}
		if len(t.starts(func(slot int) bool { return t.owner[slot] != "" && !counted[slot] })) == 0 {
			return total, nil
		}
		if !retry.Sleep(ctx, 100*time.Millisecond) {
			return 0, ctx.Err()
		}
		_ = t.refresh(ctx) // If it fails, the next round asks the same nodes.
	}
	t.show.warn("the number of extra keys may be too low, because some slots have no stable primary")
	return total, nil
}

// countKeysAt returns the number of keys that one server reports.
func (t *topology) countKeysAt(c *conn, only int) (keys int64, err error) {
	if t.isCluster() && !t.several {
		r, err := c.do("DBSIZE")
		return r.Int, err
	}
	r, err := c.do("INFO", "keyspace")
	for line := range strings.Lines(string(r.Text)) {
		var db int
		var n int64
		if _, err := fmt.Sscanf(line, "db%d:keys=%d,", &db, &n); err != nil || only >= 0 && only != db {
			continue
		}
		if t.isCluster() { // INFO can include keys for which another node is the primary.
			if err := c.enter(db); err != nil {
				return 0, err
			}
			r, err := c.do("DBSIZE")
			if err != nil {
				return 0, err
			}
			n = r.Int
		}
		keys += n
	}
	return keys, err
}
