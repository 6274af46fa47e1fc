package mixed

import (
	"fmt"
	"slices"
)

// Investigate completes a finding of Check. If the program fails in the same way on the server as it
// is now, it is shrunk with at most so many runs. Otherwise, the finding gets the whole history.
// The runs overwrite the history's databases.
func (h *History) Investigate(f *Finding, s, oracle *Server, runs int) *Finding {
	best := h.Program
	try := func(p *Program) bool {
		if runs--; runs < 0 || s.clear(h.DB, best) != nil {
			return false
		}
		again, err := Run(s, p, h.DB).Check(s, oracle)
		if err != nil || again == nil || again.Kind != f.Kind {
			return false
		}
		best, f = p, again
		return true
	}
	if !slices.ContainsFunc([]*Program{best, best}, try) { // It gets two attempts to recur.
		f.Context = fmt.Sprintf("history, with clients %+v:\n%s", best.clients, h)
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
	f.Context = "shrunk program:\n" + best.String()
	return f
}

// clear deletes a program's keys. FLUSHDB would cover only one node in cluster mode.
func (s *Server) clear(db int, p *Program) error {
	for i := range 2 {
		if _, err := s.Ask(s.addr(0), db+i, append([]string{"DEL"}, p.keys...)...); err != nil {
			return err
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
				replace(unit{slices.Delete(slices.Clone(u.calls), k, k+1), u.multi, u.wrapper})
			}
			if u.wrapper != nil {
				replace(unit{calls: u.calls, multi: u.multi})
			}
		}
	}
	return all
}
