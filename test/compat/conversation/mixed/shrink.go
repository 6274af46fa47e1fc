package mixed

import (
	"slices"
	"time"
)

const (
	shrinkRuns = 150
	shrinkTime = 15 * time.Second
)

// investigate completes a finding of check. If the program fails in the same way on the server as it
// is now, it is shrunk for up to shrinkRuns and shrinkTime. Otherwise, the finding keeps the whole history.
// The runs overwrite the program's keys.
func (h *History) investigate(f *Finding, s, oracle *Server) *Finding {
	best, runs, began := h.Program, shrinkRuns, time.Now()
	try := func(p *Program) bool {
		if runs--; time.Since(began) > shrinkTime {
			runs = -1
		}
		if runs < 0 || s.clear(best) != nil {
			return false
		}
		again, err := Run(s, p).check(s, oracle)
		if err != nil || again == nil || again.Kind != f.Kind {
			return false
		}
		if again.Context = h.server.topology() + p.String(); again.Known() != "" {
			return false // It must not turn into a fault that is tolerated.
		}
		best, f = p, again
		return true
	}
	if !slices.ContainsFunc([]*Program{best, best}, try) { // It gets two attempts to recur.
		return f
	}
	for shorter := true; shorter && runs > 0; {
		shorter = false
		for i := 0; i < len(best.reductions()) && runs > 0; {
			if try(best.reductions()[i]) {
				shorter = true
			} else {
				i++
			}
		}
	}
	f.Context = h.server.topology() + "shrunk program:\n" + best.String()
	return f
}

// clear deletes a program's keys.
func (s *Server) clear(p *Program) error {
	for _, db := range p.databases() {
		together := len(p.keys)
		if s.Cluster {
			together = 1
		}
		for keys := range slices.Chunk(p.keys, together) {
			if _, err := s.Ask(s.addr(0), db, append([]string{"DEL"}, keys...)...); err != nil {
				return err
			}
		}
	}
	return nil
}

// reductions returns the programs that lack one step, one unit of a pipeline, one command of a
// transaction, or one wrapper. The largest reductions are first.
func (p *Program) reductions() (all []*Program) {
	with := func(i int, units []unit) {
		shorter := *p
		shorter.steps = slices.Clone(p.steps)
		if shorter.steps[i].units = units; len(units) == 0 {
			shorter.steps = slices.Delete(shorter.steps, i, i+1)
		}
		all = append(all, &shorter)
	}
	for i := range slices.Backward(p.steps) {
		with(i, nil)
	}
	for i, s := range p.steps {
		for j, u := range s.units {
			replace := func(by unit) { with(i, slices.Replace(slices.Clone(s.units), j, j+1, by)) }
			if len(s.units) > 1 {
				with(i, slices.Delete(slices.Clone(s.units), j, j+1))
			}
			for k := 0; k < len(u.calls) && len(u.calls) > 1; k++ {
				replace(unit{slices.Delete(slices.Clone(u.calls), k, k+1), u.multi, u.discard, u.wrapper})
			}
			if u.wrapper != nil {
				replace(unit{calls: u.calls, multi: u.multi, discard: u.discard})
			}
		}
	}
	return all
}
