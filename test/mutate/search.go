package main

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/test/overlay"
)

// This file decides which tests run with which mutations. It has three passes:
//
//  1. The control pass runs each test without mutations. It records the test's duration, and the
//     mutations that it reaches.
//  2. Each mutation runs alone with the few fastest tests that reach it. This removes those that
//     break almost everything.
//  3. Each test runs once, fastest first, with all remaining mutations that it reaches turned on
//     together. If it fails, the set is halved until single mutations remain.
//
// Running every mutation alone would be simpler. However, almost every test reaches the main paths,
// so each surviving mutation there would cost a run of the whole suite. Together, all survivors
// cost about one run. Two mutations could cancel each other out, but that can only lower the score:
// a mutation counts as caught only if a test fails with that one alone.

const (
	// controlLimit is the time limit of a test whose duration is not known yet.
	controlLimit = 15 * time.Minute
	// The second pass runs up to soloTests tests for each mutation, which together normally take no
	// longer than soloTime.
	soloTests = 5
	soloTime  = 5 * time.Second
)

// A search finds a failing test for each mutation that has one.
type search struct {
	tests     []*test
	mutations []*mutation
	run       func(t *test, on []*mutation, limit time.Duration) (trial, error)
	workers   int
	slack     time.Duration // Added to each time limit.
	journal   *journal
	logs      string // Receives the output of failed tests.
	progress  *progress

	slots  chan struct{} // Holds one value for each test that is running.
	caught sync.Map      // The IDs of the caught mutations.
}

// measure performs all runs whose results the journal lacks.
func (s *search) measure() error {
	s.slots = make(chan struct{}, s.workers)
	if err := each(s, "control pass", s.workers, s.tests, s.control); err != nil {
		return err
	}
	// A test may have failed because of the others beside it.
	if err := each(s, "failed tests alone", 1, s.broken(), s.control); err != nil {
		return err
	}
	slices.SortStableFunc(s.tests, func(a, b *test) int {
		return cmp.Compare(s.journal.get(a, "").Took, s.journal.get(b, "").Took)
	})
	for _, m := range s.mutations {
		if s.with(caught, m) != nil {
			s.caught.Store(m.id, true)
		}
	}
	if err := each(s, "single mutations", s.workers, s.mutations, s.solo); err != nil {
		return err
	}
	return each(s, "remaining tests", s.workers, s.tests, func(t *test) error { return s.try(t, s.mutations) })
}

// each calls do for all items in order, several at a time. It stops at the first error.
func each[T any](s *search, pass string, workers int, items []T, do func(T) error) error {
	var (
		group      sync.WaitGroup
		mu         sync.Mutex // Guards the following variables.
		next, done int
		failure    error
	)
	for range workers {
		group.Go(func() {
			mu.Lock()
			defer mu.Unlock()
			for next < len(items) && failure == nil {
				item := items[next]
				next++
				mu.Unlock()
				err := do(item)
				mu.Lock()
				failure, done = errors.Join(failure, err), done+1
				s.progress.step(pass, done, len(items))
			}
		})
	}
	group.Wait()
	return failure
}

// runInSlot runs a test as soon as fewer than s.workers are running.
func (s *search) runInSlot(t *test, on []*mutation, limit time.Duration) (trial, error) {
	s.slots <- struct{}{}
	defer func() { <-s.slots }()
	return s.run(t, on, limit)
}

// control runs a test without mutations. A failure is not recorded, so that it is tried again.
func (s *search) control(t *test) error {
	if s.journal.get(t, "").Verdict != "" {
		return nil
	}
	r, err := s.runInSlot(t, nil, controlLimit)
	switch {
	case err != nil:
		return err
	case r.Detected():
		return s.keepOutput(t.String(), r)
	case r.Outcome == overlay.NoTests:
		return s.journal.put(t, "", entry{Verdict: skipped})
	}
	return s.journal.put(t, "", entry{Verdict: passed, Took: r.Took, Reached: r.reached})
}

// broken returns the tests that have not passed or been skipped without mutations.
func (s *search) broken() []*test {
	return s.where(func(t *test) bool { return s.journal.get(t, "").Verdict == "" })
}

// reaching returns the tests whose control runs have reached a mutation.
func (s *search) reaching(m *mutation) []*test {
	return s.where(func(t *test) bool { return s.reaches(t, m) })
}

func (s *search) reaches(t *test, m *mutation) bool {
	return slices.Contains(s.journal.get(t, "").Reached, m.id)
}

// with returns the tests that have a verdict on a mutation.
func (s *search) with(v verdict, m *mutation) []*test {
	return s.where(func(t *test) bool { return s.journal.get(t, m.id).Verdict == v })
}

func (s *search) where(match func(*test) bool) (tests []*test) {
	for _, t := range s.tests {
		if match(t) {
			tests = append(tests, t)
		}
	}
	return tests
}

// solo runs the fastest tests that reach a mutation, with no other mutation.
func (s *search) solo(m *mutation) error {
	tests := s.reaching(m)
	var spent time.Duration
	for _, t := range tests[:min(soloTests, len(tests))] {
		if spent += s.journal.get(t, "").Took; spent > soloTime {
			break
		}
		if err := s.try(t, []*mutation{m}); err != nil {
			return err
		}
	}
	return nil
}

// try finds the verdicts of a test on those mutations of a set that still need one.
func (s *search) try(t *test, set []*mutation) error {
	set = slices.DeleteFunc(slices.Clone(set), func(m *mutation) bool {
		_, isCaught := s.caught.Load(m.id)
		return isCaught || !s.reaches(t, m) || s.journal.get(t, m.id).Verdict != ""
	})
	if len(set) == 0 {
		return nil
	}
	r, err := s.runInSlot(t, set, s.limit(t))
	if err != nil {
		return err
	}
	reached := slices.DeleteFunc(slices.Clone(set), func(m *mutation) bool { return !slices.Contains(r.reached, m.id) })
	if len(reached) == 0 {
		reached = set
	}
	switch {
	case !r.Detected():
		for _, m := range reached {
			err = errors.Join(err, s.journal.put(t, m.id, entry{Verdict: passed}))
		}
	case len(set) == 1:
		err = s.confirm(t, set[0])
	default:
		// The halves run concurrently, because the slowest tests come last, when workers are idle.
		half, first := len(reached)/2, make(chan error)
		go func() { first <- s.try(t, reached[:half]) }()
		err = errors.Join(s.try(t, reached[half:]), <-first)
	}
	if err != nil {
		return err
	}
	// The mutations that were reached may have kept the test from reaching the others.
	return s.try(t, set)
}

// limit returns the time after which a test with mutations is taken to hang.
func (s *search) limit(t *test) time.Duration { return 3*s.journal.get(t, "").Took + s.slack }

// confirm decides whether a test has failed because of a mutation, and not because of the load or
// by chance. The test must pass without the mutation now, and then reach it and fail again with
// twice the time limit. It gets two attempts, because some faults depend on scheduling.
func (s *search) confirm(t *test, m *mutation) error {
	control, err := s.runInSlot(t, nil, s.limit(t))
	if err != nil {
		return err
	}
	for attempt := 0; attempt < 2 && !control.Detected(); attempt++ {
		r, err := s.runInSlot(t, []*mutation{m}, 2*s.limit(t))
		if err != nil {
			return err
		}
		if r.Detected() && slices.Contains(r.reached, m.id) {
			if _, known := s.caught.LoadOrStore(m.id, true); known {
				return nil
			}
			s.progress.printf("caught %v (%s: %v)", m, t.pkg, r)
			e := entry{Verdict: caught, TimedOut: r.Outcome == overlay.TimedOut}
			return errors.Join(s.keepOutput(m.id, r), s.journal.put(t, m.id, e))
		}
	}
	return s.journal.put(t, m.id, entry{Verdict: unconfirmed})
}

func (s *search) keepOutput(name string, r trial) error {
	return os.WriteFile(filepath.Join(s.logs, strings.ReplaceAll(name, "/", "-")+".txt"), r.Output, 0o644)
}
