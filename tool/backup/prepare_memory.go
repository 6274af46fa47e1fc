package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/slots/hashslot"
)

// memoryInfo is what a server says about its memory.
type memoryInfo struct {
	limit, used, startup int64  // bytes; limit 0: none
	policy               string // maxmemory-policy
	empty                bool   // there are no keys
	replicas             bool   // limit and used are about all that the server holds, also as a replica
	shards, remote       int64  // in plain mode: all shards, and those without a replica on this node
}

// parseMemory reads INFO. Earlier releases in cluster mode show the limit of one group: those that the server leads are taken together.
func parseMemory(info string) memoryInfo {
	m, groups, local := memoryInfo{empty: true}, int64(0), int64(0)
	numbers := map[string]*int64{"maxmemory": &m.limit, "used_memory": &m.used, "used_memory_startup": &m.startup, "shards": &m.shards}
	for line := range strings.Lines(info) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		switch {
		case numbers[name] != nil:
			*numbers[name], _ = strconv.ParseInt(value, 10, 64) // 0 if it is none: not known
		case name == "maxmemory_policy":
			m.policy = value
		case name == "maxmemory_scope":
			m.replicas = true
		case strings.HasPrefix(name, "db") && strings.HasPrefix(value, "keys="):
			m.empty = false
		case strings.HasPrefix(name, "group") && name != "group0":
			if local++; strings.Contains(value, "serving=true") {
				groups++
			}
		}
	}
	m.remote = max(0, m.shards-local)
	if !m.replicas {
		m.limit *= max(1, groups)
	}
	return m
}

// maxMemory returns the directive maxmemory, or 0 if the user may not ask. It prefers CONFIG GET,
// because INFO shows a multiple if the directive limits each shard.
func (c *conn) maxMemory() (int64, error) {
	if config, err := c.do("CONFIG", "GET", "maxmemory"); err == nil && len(config.Elems) == 2 {
		return strconv.ParseInt(string(config.Elems[1].Text), 10, 64)
	}
	info, err := c.do("INFO", "memory")
	if isPassing(err) {
		return 0, err
	}
	return parseMemory(string(info.Text)).limit, nil
}

// enoughMemory compares what the keys need, which is an estimate, with what a server may use. Where
// keys are there that the source may have, too, that doesn't show whether there is enough.
func (r *restoring) enoughMemory(c *conn) error {
	info, err := c.do("INFO", "memory", "keyspace", "quorate")
	if isRefusal(err) && !isPassing(err) && !r.o.Compare {
		r.show.warn("cannot check whether the server has enough memory: %v", err)
		return nil
	}
	if err != nil {
		return err
	}
	m := parseMemory(string(info.Text))
	if r.o.Flush {
		m.used, m.empty = m.startup, true
	}
	var need, persistent, largest int64
	recorded := r.captures.recordedBytes()
	for slot := range hashslot.Count {
		if r.top.of(slot) == c.addr || m.replicas && r.top.copies(slot, c.addr) {
			need += r.needs.memory[slot]
			if m.empty {
				need += r.needs.indexes / hashslot.Count
			}
			persistent += r.needs.persistent[slot]
			if r.o.Flush { // Otherwise, the streams may already count as used memory.
				need, persistent = need+recorded[slot], persistent+recorded[slot]
			}
			largest = max(largest, r.needs.largest[slot])
		}
	}
	free := max(0, m.limit-m.used)
	if m.limit == 0 {
		return nil
	}
	if need <= free {
		if streams := r.captures.retainedBytes(); need+streams > free {
			r.show.warn("%s: the keys may not fit below maxmemory, because the server's captures record the restore and keep up to %s", c.addr, Size(streams))
		}
		return nil
	}
	if !m.empty && m.replicas && m.remote == 0 {
		if !r.needs.compared {
			return errMayNotFit
		}
		m.empty = r.needs.additional // None of the measured keys exists.
	}
	// An empty server with noeviction gets the stricter check below. Without Replace, existing keys
	// are skipped, so the others may fit.
	if m.empty && m.policy != "noeviction" || !m.empty && r.o.Replace {
		if err := cmp.Or(m.checkPersistent(c.addr, persistent), m.checkLargest(c.addr, largest)); err != nil {
			return err
		}
	}
	short := fmt.Sprintf("%s: the keys need about %s of memory, but only %s is free below maxmemory", c.addr, Size(need), Size(free))
	switch {
	case m.policy != "noeviction":
		r.show.warn("%s: keys will be evicted (%s)", short, m.policy)
	case !m.empty:
		r.show.warn("%s: keys may be refused unless they replace existing keys", short)
	default:
		return tooLarge{short, need, free}
	}
	return nil
}

// errMayNotFit means that the keys fit only if the server already has some of them.
var errMayNotFit = errors.New("the keys may not fit")

// measureAbsent limits the estimate of memory to the keys that the server lacks. It keeps the
// estimate if the restore replaces keys, because their present size is unknown.
func (r *restoring) measureAbsent(ctx context.Context) error {
	n, absent, replaces := &r.needs, &needs{}, false
	r.show.begin("memory", r.s.size)
	err := r.top.lookUp(ctx, r.items(ctx), false, func(it *item, exists bool) {
		if exists {
			replaces = r.o.Replace
		} else if !it.expired() {
			absent.addMemory(it)
		}
	})
	if n.compared, n.additional = true, !replaces; n.additional {
		n.memory, n.persistent, n.largest = absent.memory, absent.persistent, absent.largest
	}
	return err
}

// checkPersistent returns an error if keys without a TTL, of the given total size, would not fit
// even into an empty server. It checks only Quorate, because Redis may need less than the estimate.
func (m memoryInfo) checkPersistent(addr string, size int64) error {
	if m.remote > 0 {
		size -= size / m.shards * m.remote
	}
	capacity := max(0, m.limit-m.startup)
	if !m.replicas || size <= capacity || strings.HasPrefix(m.policy, "allkeys-") {
		return nil
	}
	return tooLarge{fmt.Sprintf("%s: the keys without a TTL need about %s of memory, but only %s is free below maxmemory, "+
		"and the policy %s cannot evict them: raise the memory limit", addr, Size(size), Size(capacity), m.policy), size, capacity}
}

// checkLargest returns an error if a key of the given size cannot be built from pieces, because
// the server would evict it halfway. Like checkPersistent, it checks only Quorate.
func (m memoryInfo) checkLargest(addr string, size int64) error {
	capacity := max(0, m.limit-m.startup)
	if !m.replicas || size <= capacity {
		return nil
	}
	return tooLarge{fmt.Sprintf("%s: one key needs about %s of memory, but only %s is free below "+
		"maxmemory: raise the memory limit", addr, Size(size), Size(capacity)), size, capacity}
}

// addMemory adds the memory of the source's next key.
func (n *needs) addMemory(it *item) {
	slot, size := uint16(it.slot), staging.MemoryOf(&rdb.Record{Key: it.key, Value: it.value, ExpireAt: it.at})
	n.memory[slot] += size
	n.persistent[n.lastSlot] += n.lastBytes
	if n.lastSlot, n.lastBytes = slot, 0; it.at == 0 && !hasExpiredFields(&it.value) {
		n.lastBytes = size
	}
	if it.large {
		n.largest[slot] = max(n.largest[slot], size)
		n.persistent[slot] += n.lastBytes
		n.lastBytes = 0
	}
}

// hasExpiredFields reports whether v is a hash that the server will shrink or delete at once.
func hasExpiredFields(v *keyspace.Value) (found bool) {
	if v.Kind() == keyspace.KindHash {
		now := time.Now().UnixMilli()
		v.Hash().EachTimed(func(_, _ []byte, at int64) bool {
			found = at != 0 && at <= now
			return !found
		})
	}
	return found
}

// encodingLimits returns the sizes up to which the server uses compact encodings, which need much
// less memory. It returns the defaults if the user may not ask.
func (t *topology) encodingLimits(ctx context.Context) (*keyspace.Limits, error) {
	l := keyspace.DefaultLimits()
	fields := map[string]*int{
		"hash-max-listpack-entries": &l.HashMaxListpackEntries, "hash-max-listpack-value": &l.HashMaxListpackValue,
		"zset-max-listpack-entries": &l.ZsetMaxListpackEntries, "zset-max-listpack-value": &l.ZsetMaxListpackValue,
		"set-max-intset-entries": &l.SetMaxIntsetEntries,
	}
	return &l, t.anywhere(ctx, func(c *conn) error {
		config, err := c.do("CONFIG", "GET", "*-max-*")
		if isRefusal(err) {
			return nil
		}
		for name, field := range fields {
			if n, err := strconv.Atoi(string(config.Field(name).Text)); err == nil {
				*field = n
			}
		}
		return err
	})
}
