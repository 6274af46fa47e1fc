// Command vectors compares the HNSW graph of internal/vector with hnswlib. Both index the same
// generated vectors under the cosine distance, one after the other, on one thread each.
//
//	go run ./test/bench/vectors -n 100000 -python python3
//
// The Python interpreter needs the packages hnswlib and numpy. Progress goes to standard error.
// Prebuilt hnswlib packages may use only SSE; for a fair comparison, build it with -march=native.
package main

import (
	"errors"
	"flag"
	"log"
	"os"
	"runtime"
)

// settings are the parameters that both libraries use.
type settings struct {
	N, Queries, Dim   int
	M, EFConstruction int
	K                 int
	EFs               []int
}

// A timing is a duration in seconds.
type timing struct{ Wall, CPU float64 }

// A pass is one run of all queries.
type pass struct {
	Time  timing
	Found [][]int // for each query, the positions of the vectors that it returned
}

// A result holds the measurements of one library.
type result struct {
	Insert timing
	Passes []pass // one for each of settings.EFs
}

func main() {
	s := settings{M: 16, EFConstruction: 200, K: 10, EFs: []int{10, 15, 20, 30, 50, 80, 120, 200}}
	flag.IntVar(&s.N, "n", 100000, "number of vectors")
	flag.IntVar(&s.Dim, "dim", 768, "number of dimensions")
	flag.IntVar(&s.Queries, "queries", 1000, "number of queries")
	python := flag.String("python", "python3", "Python interpreter; if empty, skip hnswlib")
	flag.Parse()
	if err := run(s, *python); err != nil {
		log.Fatal(err)
	}
}

func run(s settings, python string) error {
	if s.N < s.K || s.Queries < 1 || s.Dim < 1 || s.Dim > 32768 {
		return errors.New("invalid size: expected -n from 10, -queries from 1 and -dim from 1 to 32768")
	}
	runtime.GOMAXPROCS(1)
	log.Printf("generating %d vectors of %d dimensions", s.N, s.Dim)
	data := generate(s)
	var theirs result
	if python != "" {
		var err error
		if theirs, err = runHnswlib(python, s, data); err != nil {
			return err
		}
	}
	ours, err := runQuorate(s, data)
	if err != nil {
		return err
	}
	log.Print("computing the exact neighbours")
	r := report{os.Stdout, s, exactNeighbours(s, data)}
	r.printRates("quorate", ours)
	if python != "" {
		r.printRates("hnswlib", theirs)
		r.printRatios(ours, theirs)
	}
	return nil
}
