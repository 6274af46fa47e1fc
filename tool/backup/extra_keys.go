package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// This file counts all keys of a server, from which a comparison derives the extra keys. A cluster
// is counted slot by slot. The sum of DBSIZE can be too high there, because two nodes report the
// same shard until its primary has returned after a failover.

// slotsPerBatch keeps a batch of requests and its replies smaller than the socket buffers.
const slotsPerBatch = 512

// countKeys returns the number of keys in database only, or in all databases if it is -1.
func (t *topology) countKeys(ctx context.Context, only int, show *progress) (total int64, err error) {
	err = t.inAllShards(ctx, func() { total = 0 }, func(c *conn) error {
		n, err := t.countKeysAt(c, only)
		total += n
		return err
	})
	if errors.Is(err, errUnsettled) && ctx.Err() == nil {
		show.warn("the number of extra keys may be too low, because slots or primaries are moving")
		return total, nil
	}
	return total, err
}

// countKeysAt counts the keys for which one server is the primary.
func (t *topology) countKeysAt(c *conn, only int) (keys int64, err error) {
	if t.isCluster() && !t.several {
		return t.countOwnSlots(c)
	}
	r, err := c.do("INFO", "keyspace")
	for line := range strings.Lines(string(r.Text)) {
		var db int
		var n int64
		if _, err := fmt.Sscanf(line, "db%d:keys=%d,", &db, &n); err != nil || only >= 0 && only != db {
			continue
		}
		if t.isCluster() {
			if err := c.enter(db); err != nil {
				return 0, err
			}
			if n, err = t.countOwnSlots(c); err != nil {
				return 0, err
			}
		}
		keys += n
	}
	return keys, err
}

// countOwnSlots counts the keys of the selected database in a cluster node's slots. It uses DBSIZE
// if the node refuses to count a slot, for example because the user lacks the permission.
func (t *topology) countOwnSlots(c *conn) (keys int64, err error) {
	var own []string
	for slot, addr := range t.owners() {
		if addr == c.addr {
			own = append(own, strconv.Itoa(slot))
		}
	}
	if len(own) == 0 {
		return 0, nil
	}
	// A single request first, so that a refusal adds only one entry to the server's ACL log.
	r, err := c.do("CLUSTER", "COUNTKEYSINSLOT", own[0])
	if isRefusal(err) && !isPassing(err) {
		r, err = c.do("DBSIZE")
		return r.Int, err
	} else if err != nil {
		return 0, err
	}
	keys = r.Int
	for batch := range slices.Chunk(own[1:], slotsPerBatch) {
		for _, slot := range batch {
			c.sendWords("CLUSTER", "COUNTKEYSINSLOT", slot)
		}
		if err := c.flush(); err != nil {
			return 0, err
		}
		for range batch {
			if r, err = c.receive(); err != nil {
				return 0, err
			}
			keys += r.Int
		}
	}
	return keys, nil
}
