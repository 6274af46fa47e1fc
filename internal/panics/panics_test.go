package panics

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
)

type recorder struct{ text string }

func (r *recorder) Error(msg string, args ...any) { r.text += fmt.Sprintln(msg, args) }

// asInProduction turns strict mode off, and returns the log and the exit status (0: no exit).
func asInProduction(t *testing.T) (*recorder, *int) {
	log, status, list, stderr := &recorder{}, new(int), criticalFunctions, os.Stderr
	strict, exit, os.Stderr = false, func(s int) { *status = s }, nil
	criticalFunctions = "panics/panics_test.go parsesThenLocks+2 startsClosure\n"
	LogTo(log)
	t.Cleanup(func() {
		strict, exit, criticalFunctions, os.Stderr = true, os.Exit, list, stderr
		logger.Store(nil)
	})
	return log, status
}

func parsesThenLocks(mu *sync.Mutex, parse, change func()) {
	parse()
	mu.Lock()
	defer mu.Unlock()
	change()
}

func startsClosure(f func()) func() { return func() { f() } }

func fail() { _ = []int{}[count.Load()] }

func recurse(n int) {
	if n == 0 {
		fail()
		return
	}
	recurse(n - 1)
}

func TestGuard(t *testing.T) {
	var mu sync.Mutex
	nothing := func() {}
	for name, c := range map[string]struct {
		serve func()
		exits bool
	}{
		"plain":               {fail, false},
		"deep stack":          {func() { recurse(1000) }, false},
		"before a lock":       {func() { parsesThenLocks(&mu, fail, nothing) }, false},
		"after a callee":      {func() { parsesThenLocks(&mu, nothing, nothing); fail() }, false},
		"under a lock":        {func() { parsesThenLocks(&mu, nothing, fail) }, true},
		"deep under a lock":   {func() { parsesThenLocks(&mu, nothing, func() { recurse(1000) }) }, true},
		"in a closure":        {startsClosure(fail), true},
		"in a listed package": {func() { new(sync.Once).Do(fail) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			log, status := asInProduction(t)
			before := Count()
			if Guard("client", "192.0.2.1:5", c.serve) {
				t.Fatal("Guard reports a normal return")
			}
			if c.exits {
				if *status != 2 {
					t.Errorf("exit status %d, want 2", *status)
				}
				return
			}
			if *status != 0 || Count() != before+1 {
				t.Errorf("exit status %d, %d panics counted", *status, Count()-before)
			}
			for _, want := range []string{Message, "192.0.2.1:5", "index out of range", "panics.fail"} {
				if !strings.Contains(log.text, want) {
					t.Errorf("the log lacks %q: %s", want, log.text)
				}
			}
		})
	}
}

// TestCallersDoNotMatter checks that a critical function outside Guard, which continues normally,
// does not end the process.
func TestCallersDoNotMatter(t *testing.T) {
	_, status := asInProduction(t)
	parsesThenLocks(new(sync.Mutex), func() {}, func() { Guard("client", "", fail) })
	if *status != 0 {
		t.Errorf("exit status %d", *status)
	}
}

// TestStrict checks that tests see every panic that they did not provoke.
func TestStrict(t *testing.T) {
	asInProduction(t)
	strict = true
	Guard("client", "", func() { panic(Provoked("here")) })
	defer func() {
		if recover() == nil {
			t.Error("an unprovoked panic was hidden")
		}
	}()
	Guard("client", "", fail)
}
