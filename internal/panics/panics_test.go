package panics

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

type recorder struct{ strings.Builder }

func (r *recorder) Error(msg string, args ...any) { fmt.Fprintln(r, msg, args) }

// asInProduction turns strict mode off. It returns all that is logged or printed, and the exit
// status, which is 0 without an exit.
func asInProduction(t *testing.T) (*recorder, *int) {
	log, status := &recorder{}, new(int)
	strict, exit, stderr = false, func(s int) { *status = s }, log
	LogTo(log)
	t.Cleanup(func() {
		strict, exit, stderr = true, os.Exit, os.Stderr
		logger.Store(nil)
	})
	return log, status
}

func fail() { _ = []int{}[count.Load()] }

func recovering(f func()) {
	defer func() {
		if v := recover(); v != nil {
			Report(v, "client", "192.0.2.1:5")
		}
	}()
	f()
}

func changeSharedState(change func()) {
	defer Exit()
	change()
}

func TestRule(t *testing.T) {
	nothing := func() {}
	for name, c := range map[string]struct {
		run    func()
		status int
	}{
		"plain":           {fail, 0},
		"during a change": {func() { changeSharedState(fail) }, 2},
		"after a change":  {func() { changeSharedState(nothing); fail() }, 0},
		// A complete change while the stack unwinds must not take the panic for its own.
		"before a deferred change": {func() { defer changeSharedState(nothing); fail() }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			log, status := asInProduction(t)
			before := Count()
			recovering(c.run)
			counted, texts := int64(1), []string{Message, "192.0.2.1:5"}
			if c.status != 0 {
				counted, texts = 0, []string{"panic: ", "exiting"}
			}
			if *status != c.status || Count()-before != counted {
				t.Errorf("exit status %d and %d panics counted, want %d and %d", *status, Count()-before, c.status, counted)
			}
			for _, want := range append(texts, "index out of range", "panics.fail") {
				if !strings.Contains(log.String(), want) {
					t.Errorf("the log lacks %q: %s", want, log)
				}
			}
		})
	}
}

// TestStrict checks that tests see every panic that they did not provoke.
func TestStrict(t *testing.T) {
	asInProduction(t)
	strict = true
	recovering(func() { panic(Provoked("here")) })
	defer func() {
		if recover() == nil {
			t.Error("an unprovoked panic was hidden")
		}
	}()
	recovering(fail)
}
