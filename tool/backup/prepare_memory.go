package backup

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/quorate/quorate/slots/hashslot"
)

// memoryInfo is what a server says about its memory.
type memoryInfo struct {
	limit, used, startup int64  // bytes; limit 0: none
	policy               string // maxmemory-policy
	empty                bool   // there are no keys
	replicas             bool   // limit and used are about all that the server holds, also as a replica
}

// parseMemory reads INFO. Earlier releases in cluster mode show the limit of one group: those that the server leads are taken together.
func parseMemory(info string) memoryInfo {
	m, groups := memoryInfo{empty: true}, int64(0)
	numbers := map[string]*int64{"maxmemory": &m.limit, "used_memory": &m.used, "used_memory_startup": &m.startup}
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
		case strings.HasPrefix(name, "group") && name != "group0" && strings.Contains(value, "serving=true"):
			groups++
		}
	}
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
		r.show.say("cannot check whether the server has enough memory: %v", err)
		return nil
	}
	if err != nil {
		return err
	}
	m := parseMemory(string(info.Text))
	if r.o.Flush {
		m.used, m.empty = m.startup, true
	}
	need := int64(0)
	for slot := range hashslot.Count {
		if r.top.of(slot) == c.addr || m.replicas && r.top.copies(slot, c.addr) {
			need += r.needs.memory[slot]
		}
	}
	free := max(0, m.limit-m.used)
	if m.limit == 0 {
		return nil
	}
	if need <= free {
		if streams := r.captures.retainedBytes(); need+streams > free {
			r.show.say("warning: %s: the keys may not fit below maxmemory, because the server's captures record the restore and keep up to %s", c.addr, Size(streams))
		}
		return nil
	}
	short := fmt.Sprintf("%s: the keys need about %s of memory, but only %s is free below maxmemory", c.addr, Size(need), Size(free))
	switch {
	case m.policy != "noeviction":
		r.show.say("warning: %s: keys will be evicted (%s)", short, m.policy)
	case !m.empty:
		r.show.say("warning: %s: keys may be refused unless they replace existing keys", short)
	default:
		return tooLarge{short, need, free}
	}
	return nil
}
