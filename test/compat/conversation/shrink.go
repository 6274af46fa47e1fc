package conversation

import (
	"slices"
	"time"
)

// shrinker removes parts of a failing program while it still fails in the same way.
type shrinker struct {
	best     *program
	failure  *failure                  // of best
	run      func(*program) []*failure // runs a candidate
	attempts int                       // how often a candidate runs before it counts as passing
	deadline time.Time
}

// shrink returns the shortest program that it finds within the time limit, and its failure.
func shrink(p *program, f *failure, limit time.Duration, run func(*program) []*failure) (*program, *failure) {
	start := *p
	if f.steps == 0 { // the concurrent phase does not depend on the steps
		start.clients, start.steps, start.events = nil, nil, p.phase.events
		return &start, f
	}
	start.steps, start.phase = p.steps[:f.steps], nil
	s := &shrinker{best: &start, failure: f, run: run, deadline: time.Now().Add(limit)}
	s.attempts = 2
	s.removeRounds()
	// Many failures are races, so later passes, on a shorter program, make more attempts.
	for _, s.attempts = range []int{1, 2, 4} {
		s.removeSteps()
		s.removeClients()
		s.removeCommands()
	}
	return s.best, s.failure
}

// try adopts a modified copy of the best program if that copy fails in the same way.
func (s *shrinker) try(modify func(*program)) bool {
	p := *s.best
	p.clients, p.steps = slices.Clone(p.clients), slices.Clone(p.steps)
	modify(&p)
	for i := 0; i < s.attempts && len(p.steps) > 0 && time.Now().Before(s.deadline); i++ {
		for _, f := range s.run(&p) {
			if f.kind == s.failure.kind {
				p.steps = p.steps[:f.steps]
				s.best, s.failure = &p, f
				return true
			}
		}
	}
	return false
}

// removeRounds tries to keep only the last steps and the subscriptions, which is often enough.
func (s *shrinker) removeRounds() {
	for keep := 4; keep < len(s.best.steps); keep *= 2 {
		if s.try(func(p *program) {
			last := slices.Clone(p.steps[len(p.steps)-keep:])
			p.steps = append(slices.DeleteFunc(p.steps[:len(p.steps)-keep], func(st step) bool {
				return !p.client(st.client).subscriber
			}), last...)
		}) {
			return
		}
	}
}

func (s *shrinker) removeSteps() {
	for size := len(s.best.steps) / 2; size > 0; size /= 2 {
		for at := 0; at+size <= len(s.best.steps); {
			if !s.try(func(p *program) { p.steps = slices.Delete(p.steps, at, at+size) }) {
				at += size
			}
		}
	}
}

// removeClients removes the clients that send nothing and are not the target of a redirection.
func (s *shrinker) removeClients() {
	for _, c := range slices.Backward(s.best.clients) {
		sends := slices.ContainsFunc(s.best.steps, func(st step) bool {
			return st.client == c.name ||
				slices.ContainsFunc(st.waits, func(w wait) bool { return w.client == c.name })
		})
		if tracker, _ := s.best.tracker(c.name); sends || tracker.redirect == c.name {
			continue
		}
		s.try(func(p *program) {
			p.clients = slices.DeleteFunc(p.clients, func(d client) bool { return d.name == c.name })
		})
	}
}

// removeCommands removes units from pipelines, and commands from transactions.
func (s *shrinker) removeCommands() {
	for i := 0; i < len(s.best.steps); i++ {
		units := func() []unit { // a successful attempt can drop the last steps
			if i >= len(s.best.steps) {
				return nil
			}
			return slices.Clone(s.best.steps[i].units)
		}
		replace := func(with []unit) bool {
			return s.try(func(p *program) { p.steps[i].units = with })
		}
		for j := 0; j < len(units()) && len(units()) > 1; {
			if !replace(slices.Delete(units(), j, j+1)) {
				j++
			}
		}
		for j := range units() {
			for k := 1; j < len(units()) && units()[j][0][0] == "MULTI" && k < len(units()[j])-1; {
				shorter := units()
				shorter[j] = slices.Delete(slices.Clone(shorter[j]), k, k+1)
				if !replace(shorter) {
					k++
				}
			}
		}
	}
}
