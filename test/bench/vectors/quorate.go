package main

import (
	"bytes"
	"log"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/vector"
)

func runQuorate(s settings, data dataset) (result, error) {
	p := vector.Params{
		Dim: s.Dim, Metric: vector.Cosine, Graph: true, M: s.M, EFConstruction: s.EFConstruction,
	}
	x := vector.New(p)
	defer x.Close()
	elapsed := startTimer()
	for i, blob := range data.vectors {
		x.Add(blob)
		for x.Work() {
		}
		if (i+1)%5000 == 0 {
			log.Printf("quorate: inserted %d of %d", i+1, s.N)
		}
	}
	r := result{Insert: elapsed()}
	log.Printf("quorate: %d bytes per vector; querying", x.MemUsage()/int64(s.N))
	for _, ef := range s.EFs {
		r.Passes = append(r.Passes, runQueries(x, data.queries, s.K, ef))
	}
	return r, logRestart(x, p, data)
}

func runQueries(x *vector.Index, queries [][]byte, k, ef int) pass {
	// The server passes both callbacks, so their cost belongs in the measurement.
	accept, step := func(vector.ID) bool { return true }, func() bool { return true }
	found, elapsed := make([][]int, len(queries)), startTimer()
	for i, query := range queries {
		for _, hit := range x.Query(query).Nearest(k, ef, accept, step) {
			found[i] = append(found[i], int(hit.ID))
		}
	}
	return pass{elapsed(), found}
}

// logRestart measures how long it takes to save the graph and to load it into a new index.
func logRestart(x *vector.Index, p vector.Params, data dataset) error {
	restarted := newIndex(p, data.vectors)
	defer restarted.Close()
	var file bytes.Buffer
	elapsed := startTimer()
	if err := x.Save(&file); err != nil {
		return err
	}
	log.Printf("quorate: saved %d bytes in %.3f s", file.Len(), elapsed().Wall)
	elapsed = startTimer()
	if err := restarted.Load(&file); err != nil {
		return err
	}
	log.Printf("quorate: loaded in %.3f s, %d vectors pending", elapsed().Wall, restarted.Pending())
	return nil
}

func newIndex(p vector.Params, blobs [][]byte) *vector.Index {
	x := vector.New(p)
	for _, blob := range blobs {
		x.Add(blob)
	}
	return x
}

// startTimer returns a function that reports the time since the call of startTimer.
func startTimer() func() timing {
	wall, cpu := time.Now(), cpuTime()
	return func() timing { return timing{time.Since(wall).Seconds(), (cpuTime() - cpu).Seconds()} }
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // cannot fail with these arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
