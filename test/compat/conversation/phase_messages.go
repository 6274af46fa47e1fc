package conversation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// history publishes from transactions, some of which span two shards.
func history(w *workload) error {
	verb, other := pick(w, "PUBLISH", "PUBLISH", "SPUBLISH"), w.key("count")
	return publishHistory(w, verb, "MULTI", func(rng *rand.Rand, list, value string) unit {
		body := []command{{"RPUSH", list, value}, {verb, "changes", value}}
		if rng.IntN(4) == 0 {
			body = slices.Insert(body, rng.IntN(3), command{"INCR", other})
		}
		return multi(body...)
	})
}

// scriptHistory publishes from scripts, some of which use an undeclared key.
func scriptHistory(w *workload) error {
	verb, other := pick(w, "PUBLISH", "SPUBLISH"), w.key("count")
	names := pick(w, []string{"announce"}, []string{"announce", "announce", "announce", "relay"})
	return publishHistory(w, verb, "EVAL", func(rng *rand.Rand, list, value string) unit {
		source := scriptSource(pick(rng, names...), 0)
		return unit{{"EVAL", source, "1", list, verb, "changes", value, other}}
	})
}

// publishHistory lets several clients pipeline units that append a value to a list and publish it.
func publishHistory(w *workload, verb, via string, next func(*rand.Rand, string, string) unit) error {
	const clients, pipelines = 4, 6
	list, depth := w.key("history"), pick(w, 1, 4, 12)
	listeners, err := w.subscribeEverywhere(strings.Replace(verb, "PUBLISH", "SUBSCRIBE", 1), "changes")
	if err != nil {
		return err
	}
	err = w.concurrently(clients, func(i int, c *conn, rng *rand.Rand) error {
		for n := range pipelines {
			var commands []command
			for j := range depth {
				commands = append(commands, next(rng, list, fmt.Sprintf("%d.%03d", i, n*depth+j))...)
			}
			if _, err := c.must(commands...); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := barrier(listeners...); err != nil {
		return err
	}
	r, err := w.control[0].do("LRANGE", list, "0", "-1")
	if err != nil {
		return err
	}
	values := r.Strings()
	if len(values) != clients*pipelines*depth {
		return w.violated("wrong list length", "%d, want %d", len(values), clients*pipelines*depth)
	}
	last := map[byte]string{}
	for _, v := range values {
		if v <= last[v[0]] {
			return w.violated("pipeline reordered", "%s follows %s in %s", v, last[v[0]], list)
		}
		last[v[0]] = v
	}
	return w.checkHeard(verb+" in "+via, listeners, values, func(p push) string { return p.payload })
}

// checkHeard checks that each listener has received exactly the wanted sequence.
func (w *workload) checkHeard(what string, listeners []*conn, want []string, of func(push) string) error {
	for node, c := range listeners {
		var got []string
		for _, p := range c.pushes {
			got = append(got, of(p))
		}
		for i := range min(len(got), len(want)) {
			if got[i] != want[i] {
				return w.violated(what+" out of order", "node %d, after %d equal pushes"+
					"\n  got:  %s\n  want: %s", node, i, excerpt(got[i:]), excerpt(want[i:]))
			}
		}
		if len(got) != len(want) {
			return w.violated(what+" miscounted", "node %d had received %d pushes at the barrier, "+
				"want %d", node, len(got), len(want))
		}
	}
	return nil
}

// eventOrder pushes to both ends of a list. The length in each reply gives the write's position.
func eventOrder(w *workload) error {
	const clients, writes = 4, 20
	list, others := w.key("list"), []string{w.key("count"), w.key("count")}
	listeners, err := w.subscribeEverywhere("SUBSCRIBE", "__keyspace@0__:"+list)
	if err != nil {
		return err
	}
	verbs := make([]map[int64]string, clients)
	err = w.concurrently(clients, func(i int, c *conn, rng *rand.Rand) error {
		verbs[i] = map[int64]string{}
		for range writes {
			verb := pick(rng, "lpush", "rpush")
			u := unit{{verb, list, "x"}}
			if rng.IntN(2) == 0 {
				u = multi(command{"INCR", pick(rng, others...)}, u[0])
			}
			replies, err := c.must(u...)
			if err != nil {
				return err
			}
			r := replies[len(replies)-1]
			if len(r.Elems) > 0 {
				r = r.Elems[len(r.Elems)-1]
			}
			length, _ := r.Int()
			verbs[i][length] = verb
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := barrier(listeners...); err != nil {
		return err
	}
	want := make([]string, clients*writes)
	for i := range want {
		for _, byLength := range verbs {
			want[i] += byLength[int64(i+1)]
		}
	}
	return w.checkHeard("events", listeners, want, func(p push) string { return p.event })
}

// expiry lets keys in all slots expire while another client reads them.
func expiry(w *workload) error {
	keys, spreadMs := 400, 100
	if w.migrating { // long enough to overlap with migration steps
		keys, spreadMs = 4000, 1200
	}
	listeners, err := w.subscribeEverywhere("SUBSCRIBE", "__keyevent@0__:expired")
	if err != nil {
		return err
	}
	var sets, reads []command
	for i := range keys {
		key := "ttl:" + strconv.Itoa(i)
		sets = append(sets, command{"SET", key, "x", "PX", strconv.Itoa(20 + w.IntN(spreadMs))})
		if i%20 == 0 {
			reads = append(reads, command{"EXISTS", key})
		}
	}
	if _, err := w.control[0].must(sets...); err != nil {
		return err
	}
	empty, err := waitFor(replyTimeout, func() (bool, error) {
		replies, err := w.control[0].must(pick(w, reads...), command{"DBSIZE"})
		return err == nil && string(replies[1].Str) == "0", err
	})
	if err != nil {
		return err
	}
	if !empty {
		return w.violated("keys remain", "DBSIZE is not 0 after %v", replyTimeout)
	}
	for node, c := range listeners {
		// No command causes these events, so a single barrier does not have to deliver them.
		_, err := waitFor(2*time.Second, func() (bool, error) {
			err := barrier(c)
			return len(distinct(c.pushes)) >= keys, err
		})
		if err != nil {
			return err
		}
		if heard := len(distinct(c.pushes)); heard != keys || len(c.pushes) != keys {
			return w.violated("not one event for each key", "%d keys expired; node %d received "+
				"%d events about %d keys", keys, node, len(c.pushes), heard)
		}
	}
	return nil
}
