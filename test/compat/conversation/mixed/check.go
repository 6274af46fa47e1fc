package mixed

import (
	"cmp"
	"fmt"
	"slices"
)

// CheckAll checks histories, and reports their findings. It shrinks the programs of the first few
// that the oracle contradicts. oracle returns the oracle for a program.
func CheckAll(histories []*History, s *Server, oracle func(*Program) *Server, report func(*Finding)) {
	shrinks := 3
	for _, h := range histories {
		f, err := h.check(s, oracle(h.Program))
		if err != nil {
			report(&Finding{Kind: "the oracle fails", Detail: err.Error()})
			return
		}
		if f == nil {
			continue
		}
		if f.Context = h.String(); f.Known() == "" && shrinks > 0 && h.finding == nil {
			f, shrinks = h.investigate(f, s, oracle(h.Program)), shrinks-1
		}
		report(f)
	}
}

// check returns nil if the oracle can explain the history, and the data that the server has now. The
// server must be quiescent. It overwrites the program's keys on the oracle.
// An error means that no comparison was possible.
func (h *History) check(s, oracle *Server) (*Finding, error) {
	if h.finding != nil {
		return h.finding, nil
	}
	data, err := s.Data(h.Program)
	if err != nil {
		return &Finding{Kind: "data cannot be read", Detail: err.Error()}, nil
	}
	var first *Finding
	for _, events := range h.orders() {
		f, err := h.replay(oracle, events, data)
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

// replay runs one of the history's orders on the oracle.
func (h *History) replay(oracle *Server, events []event, data map[string]string) (*Finding, error) {
	s := newSession(oracle, h.Program)
	defer s.close()
	if err := oracle.clear(h.Program); err != nil {
		return nil, fmt.Errorf("oracle: %w", err)
	}
	for i := range s.conns {
		if err := s.connect(i, oracle.addr(0)); err != nil {
			return nil, fmt.Errorf("oracle: %w", err)
		}
	}
	guessed := false
	selected := slices.Repeat([]string{"$db"}, len(s.conns))
	for _, e := range events {
		u := e.unit
		if guessed = guessed || e.outcome == unknown; e.outcome == refused {
			if !u.multi {
				continue
			}
			u = unit{calls: []call{{args: []string{"UNWATCH"}}}}
		}
		units := []unit{u}
		if selected[e.client] != e.db {
			units, selected[e.client] = []unit{{calls: []call{{args: []string{"SELECT", e.db}}}}, u}, e.db
		}
		replies, err := s.send(step{client: e.client, units: units})
		if err != nil {
			return &Finding{Kind: "the oracle fails", Subject: u.String(), Detail: err.Error(), certain: true}, nil
		}
		if e.outcome != answered {
			continue
		}
		last, expected := len(e.replies)-1, replies[len(units)-1]
		got, want := u.result(e.replies[last]), u.result(expected[last])
		if oracle.Foreign {
			got, want = u.result(withErrorCodes(e.replies[last])), u.result(withErrorCodes(expected[last]))
		}
		// Whether ONCE has kept a reply depends on its length, which may depend on time or chance.
		dropped := errorCode(e.replies[last]) == "ONCEDONE" || errorCode(expected[last]) == "ONCEDONE"
		if got != want && (!dropped || !u.has("?")) {
			certain := !guessed && !slices.ContainsFunc(h.events, func(e event) bool { return e.outcome == unknown })
			return &Finding{Kind: "wrong reply", Subject: u.String(), Detail: difference(got, want), certain: certain}, nil
		}
	}
	want, err := oracle.Data(h.Program)
	if err != nil {
		return nil, fmt.Errorf("oracle: %w", err)
	}
	return CompareData(data, want), nil
}

// orders returns the sequences in which the events may have taken effect. A write with an unknown
// outcome may be lost, or may follow any later unit of its pipeline, which is the history's last.
// The sequences have no SELECT, but each event names its database.
func (h *History) orders() [][]event {
	events, selected := slices.Clone(h.events), map[int]string{}
	for i, e := range events {
		if events[i].db = cmp.Or(selected[e.client], "$db"); e.unit.is("SELECT") && e.outcome != refused {
			selected[e.client] = e.unit.calls[0].args[1]
		} else if e.unit.calls == nil { // A new connection.
			delete(selected, e.client)
		}
	}
	orders := [][]event{nil}
	for _, e := range slices.Backward(events) {
		var longer [][]event
		for _, rest := range orders {
			switch {
			case e.unit.is("SELECT"):
				longer = append(longer, rest)
			case e.outcome == unknown && e.unit.writes():
				lost := e
				lost.outcome = refused
				longer = append(longer, slices.Concat([]event{lost}, rest))
				for at := range len(rest) + 1 {
					if at == 0 || !e.unit.commutes(rest[at-1].unit) { // Otherwise it equals the previous order.
						longer = append(longer, slices.Concat(rest[:at], []event{e}, rest[at:]))
					}
				}
			default:
				longer = append(longer, slices.Concat([]event{e}, rest))
			}
		}
		orders = longer
	}
	return orders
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
