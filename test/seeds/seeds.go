package seeds

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
)

// variable is where somebody asks for other seeds.
const variable = "QUORATE_SEED"

// asked counts how often each test has asked, so that it can draw several, and go test -count=N goes through N.
var asked struct {
	sync.Mutex
	times map[string]int
}

// New returns the seed of a test, never 0, and says it if the test fails. Those of one test differ: they follow from its name, and from how
// often it has asked.
func New(t testing.TB) uint64 {
	t.Helper()
	seed := fixed(t.Name())
	switch wanted := os.Getenv(variable); wanted {
	case "":
	case "new":
		seed = rand.Uint64() | 1
	default:
		n, err := strconv.ParseUint(wanted, 10, 64)
		if err != nil || n == 0 {
			t.Fatalf("%s=%s: it is a number above 0, or new", variable, wanted)
		}
		seed = n
	}
	t.Logf("%s=%d", variable, seed)
	return seed
}

// Rounds returns the number of rounds of a long randomized test: a third under -short, and otherwise
// all.
func Rounds(all int) int {
	if testing.Short() {
		return (all + 2) / 3
	}
	return all
}

func fixed(name string) uint64 {
	asked.Lock()
	defer asked.Unlock()
	if asked.times == nil {
		asked.times = map[string]int{}
	}
	asked.times[name]++
	h := fnv.New64a()
	fmt.Fprint(h, name, " ", asked.times[name])
	return h.Sum64() | 1
}
