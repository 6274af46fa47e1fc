package mixed

import (
	"fmt"
	"maps"
	"slices"
)

// fate is a guess at what became of a unit with an unknown outcome.
type fate int

const (
	lost fate = iota
	inOrder
	late // It took effect after the rest of its pipeline.
	fates
)

// Check returns nil if the oracle can explain the history, and the data that the server has now. The
// server must be quiescent. Check uses the history's databases on the oracle, and flushes them first.
// An error means that no comparison was possible.
func (h *History) Check(s, oracle *Server) (*Finding, error) {
	if h.finding != nil {
		return h.finding, nil
	}
	data, err := s.Data(h.Program, h.DB)
	if err != nil {
		return &Finding{Kind: "data cannot be read", Detail: err.Error()}, nil
	}
	guesses := 1
	for _, e := range h.events {
		if e.outcome == unknown && e.unit.writes() {
			guesses *= int(fates)
		}
	}
	var first *Finding
	for guess := range guesses {
		f, err := h.replay(oracle, guess, data)
		if f == nil || err != nil {
			return nil, err
		}
		if first == nil {
			first = f
		}
		if f.certain {
			break
		}
	}
	return first, nil
}

// replay runs the history on the oracle. guess has one digit for each write with an unknown outcome.
func (h *History) replay(oracle *Server, guess int, data map[string]string) (*Finding, error) {
	s := newSession(oracle, h.Program, h.DB)
	defer s.close()
	for i := range 2 {
		if _, err := oracle.Ask(oracle.addr(0), h.DB+i, "FLUSHDB"); err != nil {
			return nil, fmt.Errorf("oracle: %w", err)
		}
	}
	for i := range s.conns {
		if err := s.connect(i, oracle.addr(0)); err != nil {
			return nil, fmt.Errorf("oracle: %w", err)
		}
	}
	guessed := false
	for _, e := range h.ordered(guess) {
		if e.outcome == unknown && h.partial {
			return nil, nil
		}
		u := e.unit
		if guessed = guessed || e.outcome == unknown; e.outcome == refused {
			if !u.multi {
				continue
			}
			u = unit{calls: []call{{args: []string{"UNWATCH"}}}}
		}
		replies, err := s.send(step{client: e.client, units: []unit{u}})
		if err != nil {
			return &Finding{Kind: "the oracle fails", Subject: u.String(), Detail: err.Error(), certain: true}, nil
		}
		if e.outcome != answered {
			continue
		}
		last := len(e.replies) - 1
		got, want := u.result(e.replies[last]), u.result(replies[0][last])
		if got != want {
			certain := !guessed && !slices.ContainsFunc(h.events, func(e event) bool { return e.outcome == unknown })
			return &Finding{Kind: "wrong reply", Subject: u.String(), Detail: difference(got, want), certain: certain}, nil
		}
	}
	if h.partial {
		return nil, nil
	}
	want, err := oracle.Data(h.Program, h.DB)
	if err != nil {
		return nil, fmt.Errorf("oracle: %w", err)
	}
	for _, key := range slices.Sorted(maps.Keys(want)) {
		if data[key] != want[key] {
			return &Finding{Kind: "wrong data", Subject: key, Detail: difference(data[key], want[key])}, nil
		}
	}
	return nil, nil
}

// ordered returns the events in the order in which they took effect, according to a guess. Lost units
// count as refused.
func (h *History) ordered(guess int) []event {
	var events, last []event
	db := "$db"
	for _, e := range h.events {
		f := inOrder // The oracle must follow a SELECT, and other reads do no harm.
		if e.outcome == unknown && e.unit.writes() && !h.partial {
			f, guess = fate(guess)%fates, guess/int(fates)
		}
		if e.unit.calls != nil && e.unit.is("SELECT") && e.outcome != refused {
			db = e.unit.calls[0].args[1]
		}
		switch f {
		case lost:
			e.outcome = refused
		case late:
			choose := unit{calls: []call{{args: []string{"SELECT", db}}}}
			last = append(last, event{client: e.client, unit: choose, outcome: unknown}, e)
			continue
		}
		events = append(events, e)
	}
	return append(events, last...)
}

// difference shows two results from shortly before the first byte in which they differ.
func difference(got, want string) string {
	same := 0
	for same < min(len(got), len(want)) && got[same] == want[same] {
		same++
	}
	from := max(same-60, 0)
	return fmt.Sprintf("from byte %d, got %.250q, want %.250q", from, got[from:], want[from:])
}
