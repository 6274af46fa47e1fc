package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"math"
	"os"
	"sync"
	"time"
)

// Outcome is what a client knows about an operation.
type Outcome string

// The three outcomes. An error reply that says "not executed" must be true, so a Failed operation that
// is seen later is an anomaly.
const (
	OK      Outcome = "ok"
	Failed  Outcome = "failed"
	Unknown Outcome = "unknown"
)

// Step is one command of an operation. An operation with several steps is a transaction.
type Step struct {
	Do    string   `json:"do"` // a name in commands
	Key   string   `json:"key"`
	Value string   `json:"value,omitempty"`
	Got   []string `json:"got,omitempty"`  // the reply; a null is empty
	Once  string   `json:"once,omitempty"` // the ID with which it is sent until there is a reply

	Fence  *Fence `json:"fence,omitempty"` // in the first step; applies to the whole operation
	Pinned bool   `json:"-"`               // the key keeps its hash tag when keys are spread
}

// Fence holds the arguments of FENCE.
type Fence struct {
	Lease  string `json:"lease"`
	Token  string `json:"token"`
	Attach bool   `json:"attach,omitempty"`
}

// Op is one operation of a client. Times are nanoseconds since the start of the run, by one monotonic clock.
type Op struct {
	Client  int     `json:"client"`
	Node    int     `json:"node"` // the last one that was asked
	Region  int     `json:"region,omitempty"`
	Call    int64   `json:"call"`
	Return  int64   `json:"return"` // forever if the outcome is unknown
	Outcome Outcome `json:"outcome"`
	Error   string  `json:"error,omitempty"`
	Steps   []Step  `json:"steps"`
	// Clocks are the earliest and the latest time that groups can have had between Call and Return, if a leader's clock
	// was wrong.
	Clocks []int64 `json:"clocks,omitempty"`
}

// groupTime returns the bounds of the group's time while an operation was under way.
func (o Op) groupTime() (earliest, latest int64) {
	if len(o.Clocks) == 2 {
		return o.Clocks[0], o.Clocks[1]
	}
	return o.Call, o.Return
}

// forever is when an operation returns whose outcome is unknown: it may take effect at any time.
const forever = int64(math.MaxInt64 / 2)

// History collects the operations of all clients. Safe for concurrent use.
type History struct {
	start time.Time
	mu    sync.Mutex
	ops   []Op
}

// NewHistory returns an empty history that begins now.
func NewHistory() *History { return &History{start: time.Now()} }

// Now returns the time in the history.
func (h *History) Now() int64 { return int64(time.Since(h.start)) }

// Add records an operation.
func (h *History) Add(o Op) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, o)
}

// Ops returns what has been recorded so far.
func (h *History) Ops() []Op {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ops[:len(h.ops):len(h.ops)]
}

// count returns how many operations have an outcome.
func count(ops []Op, want Outcome) (n int) {
	for _, o := range ops {
		if o.Outcome == want {
			n++
		}
	}
	return n
}

// writeHistory writes one operation a line.
func writeHistory(path string, ops []Op) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	enc := json.NewEncoder(w)
	for _, o := range ops {
		if err = enc.Encode(o); err != nil {
			break
		}
	}
	return errors.Join(err, w.Flush(), f.Close())
}

// readHistory reads what writeHistory has written.
func readHistory(path string) ([]Op, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var ops []Op
	for dec := json.NewDecoder(bufio.NewReader(f)); dec.More(); {
		var o Op
		if err := dec.Decode(&o); err != nil {
			return nil, err
		}
		ops = append(ops, o)
	}
	return ops, nil
}
