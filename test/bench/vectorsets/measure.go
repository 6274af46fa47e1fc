package main

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/respclient"
)

const (
	key           = "vectors"
	recallQueries = 200 // Each needs a scan.
	mebibyte      = 1 << 20
)

func (s settings) measure(c *client, vectors []string) {
	report := func(name, result string) {
		if c.err == nil {
			fmt.Printf("  %-12s %s\n", name, result)
		}
	}
	empty := c.info("memory", "used_memory_rss")
	report("VADD, linked", timed(c, s.elements, func() { s.insert(c, vectors[:s.elements]) }))
	report("memory", fmt.Sprintf("%.1f MiB by MEMORY USAGE, %.1f MiB more resident",
		float64(c.do("MEMORY", "USAGE", key).Int)/mebibyte, (c.info("memory", "used_memory_rss")-empty)/mebibyte))

	queries := vectors[s.elements:]
	var truth, found []respclient.Reply
	sample := queries[:min(len(queries), recallQueries)]
	report("VSIM TRUTH", timed(c, len(sample), func() { truth = search(c, sample, "TRUTH") }))
	for _, ef := range []string{"10", "20", "50", "100", "200"} {
		rates := timed(c, len(queries), func() { found = search(c, queries, "EF", ef) })
		report("VSIM EF "+ef, fmt.Sprintf("%s, recall %.3f", rates, recall(truth, found)))
	}
}

func timed(c *client, operations int, run func()) string {
	cpuSeconds := func() float64 { return c.info("cpu", "used_cpu_sys", "used_cpu_user") }
	before, start := cpuSeconds(), time.Now()
	run()
	wall, cpu, n := time.Since(start).Seconds(), cpuSeconds()-before, float64(operations)
	return fmt.Sprintf("wall %6.2f s (%6.0f/s), server CPU %6.2f s (%6.0f/s)", wall, n/wall, cpu, n/cpu)
}

func (s settings) insert(c *client, vectors []string) {
	for first := 0; first < len(vectors); first += s.pipeline {
		var commands []byte
		batch := vectors[first:min(first+s.pipeline, len(vectors))]
		for i, v := range batch {
			commands = respclient.AppendCommand(commands, "VADD", key, "FP32", v, strconv.Itoa(first+i), s.quantization)
		}
		c.pipeline(commands, len(batch))
	}
	for c.do("VINFO", key).Field("hnsw-pending").Int > 0 {
		time.Sleep(pollInterval)
	}
}

// search sends one query at a time. NOTHREAD spares Redis the cost of a thread for each.
func search(c *client, queries []string, options ...string) []respclient.Reply {
	replies := make([]respclient.Reply, len(queries))
	for i, q := range queries {
		replies[i] = c.do(append([]string{"VSIM", key, "FP32", q, "NOTHREAD"}, options...)...)
	}
	return replies
}

func recall(truth, found []respclient.Reply) float64 {
	var hits, total float64
	for i := range truth {
		for _, want := range truth[i].Elems {
			total++
			if slices.ContainsFunc(found[i].Elems, func(got respclient.Reply) bool { return bytes.Equal(got.Text, want.Text) }) {
				hits++
			}
		}
	}
	return hits / total
}
