// Command vectorsets compares the vector sets of Quorate and Redis 8 over RESP.
//
// It starts each server in turn, inserts the same vectors until all are linked, and runs the same
// queries with several values of EF. Compare rates at equal recall, which is measured against the
// server's own VSIM TRUTH. On a busy machine, compare CPU time instead of wall time. Quorate writes
// its log as usual, and Redis persists nothing.
//
//	go run ./test/bench/vectorsets -quorate ./quorate -redis redis-server -n 100000 -dim 300
package main

import (
	"flag"
	"fmt"
	"log"
)

type settings struct {
	elements, dim, queries int
	pipeline, port         int
	quantization           string
}

func main() {
	var s settings
	quorate := flag.String("quorate", "", "the Quorate `binary`")
	redis := flag.String("redis", "", "the redis-server `binary`, version 8 or later")
	flag.IntVar(&s.elements, "n", 20_000, "number of elements")
	flag.IntVar(&s.dim, "dim", 300, "dimension of the vectors")
	flag.IntVar(&s.queries, "queries", 1000, "number of queries for each EF")
	flag.IntVar(&s.pipeline, "pipeline", 100, "number of VADD commands that are sent at once")
	flag.IntVar(&s.port, "port", 7350, "a free loopback port for the servers")
	flag.StringVar(&s.quantization, "quantization", "Q8", "NOQUANT, Q8 or BIN")
	flag.Parse()
	if *quorate+*redis == "" || min(s.elements, s.dim, s.queries, s.pipeline) < 1 {
		log.Fatal("give -quorate or -redis, and only positive sizes")
	}
	vectors := generate(s.elements+s.queries, s.dim)
	for _, command := range [][]string{{*redis}, {*quorate, "--quorate-metrics-port", "0"}} {
		if command[0] == "" {
			continue
		}
		fmt.Printf("%s: %d x %d, %s\n", command[0], s.elements, s.dim, s.quantization)
		if err := withServer(command, s.port, func(c *client) { s.measure(c, vectors) }); err != nil {
			log.Fatal(err)
		}
	}
}
