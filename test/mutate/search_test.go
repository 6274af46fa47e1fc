package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/test/overlay"
)

const fakeTests = 20

// A fakeTest decides the result of test number n, given the IDs of the mutations that are on. If it
// returns no IDs, the test has reached all mutations.
type fakeTest func(n int, on []string) (fails bool, reached []string)

// fakeSearch returns a search for the mutations "a" to "h", and its count of runs. Tests with
// higher numbers are slower.
func fakeSearch(t *testing.T, dir string, fake fakeTest) (*search, *atomic.Int32) {
	j, err := openJournal(filepath.Join(dir, "journal"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.file.Close() })
	s := &search{workers: 3, journal: j, logs: dir, progress: &progress{out: io.Discard}}
	for _, id := range "abcdefgh" {
		s.mutations = append(s.mutations, &mutation{id: string(id), file: &sourceFile{}})
	}
	numbers := map[*test]int{}
	for i := range fakeTests {
		n := fakeTests - 1 - i
		s.tests = append(s.tests, &test{pkg: "p", name: fmt.Sprint("Test", n)})
		numbers[s.tests[i]] = n
	}
	runs := new(atomic.Int32)
	s.run = func(test *test, on []*mutation, _ time.Duration) (r trial, err error) {
		runs.Add(1)
		fails, reached := fake(numbers[test], ids(on))
		if r.Took, r.reached = time.Duration(numbers[test]), reached; reached == nil {
			r.reached = ids(s.mutations)
		}
		if fails {
			r.Outcome = overlay.Failed
		}
		return r, nil
	}
	return s, runs
}

// verdicts completes a search, and lists the failures that it has recorded.
func verdicts(t *testing.T, s *search) (text string) {
	t.Helper()
	if err := s.measure(); err != nil {
		t.Fatal(err)
	}
	for _, m := range s.mutations {
		for _, v := range []verdict{caught, unconfirmed} {
			if tests := s.with(v, m); tests != nil {
				text += fmt.Sprintf("%s %s %v;", m.id, v, tests)
			}
		}
	}
	return text
}

func TestSearch(t *testing.T) {
	has := slices.Contains[[]string]
	var calls [4]atomic.Int32
	for _, c := range []struct {
		name string
		fake fakeTest
		want string
	}{
		{"the fastest test catches", func(_ int, on []string) (bool, []string) { return has(on, "c"), nil }, "c caught [p.Test0];"},
		{"a slow test catches two", func(n int, on []string) (bool, []string) {
			return n == 19 && (has(on, "b") || has(on, "h")), nil
		}, "b caught [p.Test19];h caught [p.Test19];"},
		{"only a pair fails", func(_ int, on []string) (bool, []string) { return has(on, "a") && has(on, "b"), nil }, ""},
		{"one hides another", func(n int, on []string) (bool, []string) {
			if has(on, "a") {
				return false, []string{"a"}
			}
			return n == 19 && has(on, "b"), nil
		}, "b caught [p.Test19];"},
		{"a test always fails", func(n int, _ []string) (bool, []string) { return n == 3, nil }, ""},
		{"the first control run fails", func(n int, on []string) (bool, []string) {
			return n == 0 && (calls[0].Add(1) == 1 || has(on, "a")), nil
		}, "a caught [p.Test0];"},
		{"one failure by chance", func(n int, on []string) (bool, []string) {
			return n == 0 && has(on, "a") && calls[1].Add(1) == 1, nil
		}, "a unconfirmed [p.Test0];"},
		{"every other run fails", func(n int, on []string) (bool, []string) {
			return n == 0 && has(on, "a") && calls[2].Add(1)%2 == 1, nil
		}, "a caught [p.Test0];"},
		{"the load rises after the control run", func(n int, _ []string) (bool, []string) {
			return n == 0 && calls[3].Add(1) > 1, []string{"a"}
		}, "a unconfirmed [p.Test0];"},
		{"the failure comes before the mutation", func(n int, on []string) (bool, []string) {
			if n == 0 && has(on, "a") {
				return true, []string{}
			}
			return false, nil
		}, "a unconfirmed [p.Test0];"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, _ := fakeSearch(t, t.TempDir(), c.fake)
			if got := verdicts(t, s); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// TestSurvivorsShareRuns checks the cost of a search, and that it still tries every combination.
func TestSurvivorsShareRuns(t *testing.T) {
	s, runs := fakeSearch(t, t.TempDir(), func(int, []string) (bool, []string) { return false, nil })
	verdicts(t, s)
	if want := fakeTests + len(s.mutations)*soloTests + fakeTests - soloTests; int(runs.Load()) != want {
		t.Errorf("got %d runs, want %d", runs.Load(), want)
	}
	for _, m := range s.mutations {
		if n := len(s.with(passed, m)); n != fakeTests {
			t.Errorf("%s has passed %d tests, want %d", m.id, n, fakeTests)
		}
	}
}

// TestSlowTestsRunOnce checks that the second pass does not repeat slow tests for each mutation.
func TestSlowTestsRunOnce(t *testing.T) {
	s, runs := fakeSearch(t, t.TempDir(), func(int, []string) (bool, []string) { return false, nil })
	run := s.run
	s.run = func(t *test, on []*mutation, limit time.Duration) (trial, error) {
		r, err := run(t, on, limit)
		r.Took += soloTime + time.Second
		return r, err
	}
	if verdicts(t, s); runs.Load() != 2*fakeTests {
		t.Errorf("got %d runs, want %d", runs.Load(), 2*fakeTests)
	}
}

// TestResume interrupts a search in the middle of a line of its journal.
func TestResume(t *testing.T) {
	dir := t.TempDir()
	fake := func(n int, on []string) (bool, []string) {
		return n == 1 && slices.Contains(on, "a") || n == 19 && slices.Contains(on, "b"), nil
	}
	const want = "a caught [p.Test1];b caught [p.Test19];"
	whole, needed := fakeSearch(t, t.TempDir(), fake)
	whole.workers = 1
	verdicts(t, whole)

	s, before := fakeSearch(t, dir, fake)
	run, interrupted := s.run, errors.New("interrupted")
	s.workers, s.run = 1, func(t *test, on []*mutation, limit time.Duration) (trial, error) {
		if before.Load() == 40 {
			return trial{}, interrupted
		}
		return run(t, on, limit)
	}
	if err := s.measure(); !errors.Is(err, interrupted) {
		t.Fatalf("got %v, want an interruption", err)
	}
	if _, err := io.WriteString(s.journal.file, "\n{\"Test\":"); err != nil {
		t.Fatal(err)
	}

	s, after := fakeSearch(t, dir, fake)
	s.workers = 1
	if got := verdicts(t, s); got != want || before.Load()+after.Load() != needed.Load() {
		t.Errorf("got %q after %d and %d runs, want %q after %d", got, before.Load(), after.Load(), want, needed.Load())
	}
	s, runs := fakeSearch(t, dir, fake)
	if got := verdicts(t, s); got != want || runs.Load() != 0 {
		t.Errorf("a finished search got %q after %d more runs", got, runs.Load())
	}
	if _, err := os.Stat(filepath.Join(dir, "b.txt")); err != nil {
		t.Errorf("the output of the failed test was not kept: %v", err)
	}
}
