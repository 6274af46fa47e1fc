package conversation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
)

// clock appends the time to a list from concurrent, pipelined scripts.
func clock(w *workload) error {
	list, depth := w.key("times"), pick(w, 1, 10)
	calls := slices.Repeat([]command{{"EVAL", scriptSource("stamp", 0), "1", list}}, depth)
	err := w.concurrently(4, func(_ int, c *conn, _ *rand.Rand) error {
		for range 8 {
			if _, err := c.must(calls...); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	r, err := w.control[0].do("LRANGE", list, "0", "-1")
	times := r.Strings()
	for i := 1; i < len(times); i++ {
		if times[i] <= times[i-1] {
			return w.violated("TIME does not rise", "%s follows %s (microseconds)", times[i], times[i-1])
		}
	}
	return err
}

// transfers increments pairs of counters with WATCH, MGET and MSET. A lost update lowers the sum.
func transfers(w *workload) error {
	counters := []string{"{a}n", "{b}n", "{c}n", "{d}n"}
	var committed atomic.Int64
	err := w.concurrently(4, func(_ int, c *conn, rng *rand.Rand) error {
		for range 12 {
			order := rng.Perm(len(counters))
			a, b := counters[order[0]], counters[order[1]]
			replies, err := c.must(command{"WATCH", a, b}, command{"MGET", a, b})
			if err != nil {
				return err
			}
			next := func(i int) string { return strconv.Itoa(number(replies[1].Strings()[i]) + 1) }
			if replies, err = c.must(multi(command{"MSET", a, next(0), b, next(1)})...); err != nil {
				return err
			}
			if !replies[2].Null {
				committed.Add(1)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	r, err := w.control[0].do(append([]string{"MGET"}, counters...)...)
	if err != nil {
		return err
	}
	sum := 0
	for _, value := range r.Strings() {
		sum += number(value)
	}
	if n := int(committed.Load()); sum != 2*n {
		return w.violated("wrong sum", "%d transactions each added 2, but the sum is %d", n, sum)
	}
	return nil
}

// number parses a counter. A missing key counts as 0.
func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

// queue runs producers against consumers that block on lists in several shards. Each consumer
// takes as many elements as a producer adds, so a lost element or wake-up leaves one blocked.
func queue(w *workload) error {
	const pairs, elements = 3, 12
	lists := []string{"{a}queue", "{b}queue", "{c}queue"}[w.IntN(3):]
	var sent, received [pairs][]string
	err := w.concurrently(2*pairs, func(i int, c *conn, rng *rand.Rand) error {
		for n := range elements {
			if i >= pairs {
				r, err := c.do(slices.Concat([]string{"BLPOP"}, lists, []string{"0"})...)
				if err != nil || len(r.Elems) != 2 {
					return w.violated("no element", "BLPOP %v: %s, %v", lists, render(r, true), err)
				}
				received[i-pairs] = append(received[i-pairs], string(r.Elems[1].Str))
				continue
			}
			list, value := pick(rng, lists...), fmt.Sprintf("%d.%d", i, n)
			u := pick(rng, unit{{"RPUSH", list, value}},
				multi(command{"INCR", "{d}count"}, command{"RPUSH", list, value}),
				unit{{"EVAL", scriptSource("enqueue", 0), "1", list, value}})
			if _, err := c.must(u...); err != nil {
				return err
			}
			sent[i] = append(sent[i], value)
		}
		return nil
	})
	if err != nil {
		return err
	}
	got, want := slices.Concat(received[:]...), slices.Concat(sent[:]...)
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		return w.violated("wrong elements", "\n  got:  %v\n  want: %v", got, want)
	}
	return nil
}

// cache runs pairs of a writer and a tracking client. After each write has been answered, the
// tracking client sends an unrelated command, whose reply must follow the invalidation.
func cache(w *workload) error {
	var readers []*conn
	for node := range 3 {
		c, err := w.dial(node, true)
		if err != nil {
			return err
		}
		if _, err := c.do("CLIENT", "TRACKING", "ON"); err != nil {
			return err
		}
		readers = append(readers, c)
	}
	tags := []string{"{a}", "{b}", "{c}", "{d}"}
	return w.concurrently(len(readers), func(i int, writer *conn, rng *rand.Rand) error {
		reader := readers[i]
		for n := range 30 {
			key, other := fmt.Sprintf("%s%d.%d", pick(rng, tags...), i, n), pick(rng, tags...)
			write := pick(rng, command{"SET", key, "x"}, command{"MSET", other + "w", "x", key, "x"})
			later := pick(rng, command{"PING"}, command{"GET", other + "r"})
			reader.pushes = nil
			if _, err := reader.do("GET", key); err != nil {
				return err
			}
			if _, err := writer.do(write...); err != nil {
				return err
			}
			if _, err := reader.do(later...); err != nil {
				return err
			}
			// Documented: when slots move, tracking clients are told to drop all keys.
			covers := func(p push) bool { return p.key == key || w.migrating && p.key == allKeys }
			if !slices.ContainsFunc(reader.pushes, covers) {
				return w.violated("no invalidation before a later reply",
					"node %d: GET %s, then another client's %v, then %v", i, key, write, later)
			}
		}
		return nil
	})
}
