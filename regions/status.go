package regions

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// Slots count their writes, and the states of a slot are a chain. So how many writes a region lacks is the difference of two sums, whatever shards both have.

// statusWithin is how long REGIONS waits for the figures of this moment. Then it shows the last ones.
const statusWithin = time.Second

// roleOf returns what a region is: one word.
func roleOf(s *state, m *roster.Member, missing bool) string {
	switch {
	case m.ID == s.Home && s.Ready:
		return "home"
	case m.ID == s.Home:
		return "heir"
	case missing:
		return "joining"
	}
	return "copy"
}

// describe returns a line for the log.
func describe(s *state) string {
	switch {
	case !s.has():
		return "none"
	case s.Out:
		return s.Name + " was given up, and takes no writes"
	}
	var all []string
	for _, m := range s.Members {
		role := roleOf(s, &m, m.ID == s.ID && s.Joining)
		if m.ID == s.ID {
			role += ", this one"
		}
		all = append(all, fmt.Sprintf("%s (%s)", m.Name, role))
	}
	return strings.Join(all, ", ")
}

// row is how a region is. Figures that aren't known are -1.
type row struct {
	name, role, problem string
	reached             bool
	heard, late, clock  time.Duration
	lacks               int64
	arrived             int64 // slots
	addrs               []string
}

// status is what REGIONS shows.
type status struct {
	name, role, home string
	onlyHere         int64
	rows             []row // this region first
}

func (r *Regions) status(ctx context.Context, s *state) (status, error) {
	within, cancel := context.WithTimeout(ctx, statusWithin)
	defer cancel()
	r.greeter.all(within, s)
	own, err := r.greeter.figures(ctx, true)
	if s = r.ledger.now(); !s.has() {
		return status{}, errNoRegions
	}
	for b := (backoff{}); err != nil && b.wait(within, lookSoon, lookOften); { // slots are on their way
		own, err = r.greeter.figures(ctx, true)
	}
	if err != nil {
		return status{}, err
	}
	most, elsewhere := own.Writes, uint64(0)
	for _, m := range s.Others() {
		elsewhere = max(elsewhere, r.greeter.of(m.ID).figures.Writes)
	}
	st := status{name: s.Name, home: s.Member(s.Home).Name, onlyHere: int64(most - min(most, elsewhere))}
	most = max(most, elsewhere)
	self := row{name: s.Name, role: "given-up", reached: true, lacks: -1, late: -1, arrived: hashslot.Count - int64(own.Missing)}
	if s.Out {
		st.onlyHere, most = s.Aside, elsewhere
	} else {
		home := r.greeter.of(s.Home)
		self = rowOf(s, s.Member(s.ID), acquaintance{figures: own, told: time.Now(), heard: time.Now()}, most, s.IsHome() || home.reached())
		self.heard = 0
	}
	if _, trouble := r.greeter.fetched(); trouble != nil && !s.Writes() && !s.Out {
		self.problem = trouble.Error()
	}
	st.role, st.rows = self.role, []row{self}
	for _, m := range s.Others() {
		st.rows = append(st.rows, rowOf(s, &m, r.greeter.of(m.ID), most, true))
	}
	return st, nil
}

// rowOf describes a region. most is how many writes there are, as far as that is known, and certain that there are no more.
func rowOf(s *state, m *roster.Member, a acquaintance, most uint64, certain bool) row {
	f := a.figures
	r := row{name: m.Name, role: roleOf(s, m, f.Missing > 0 || m.Said == 0), reached: a.reached(), addrs: m.Addrs, clock: a.clock, heard: -1, late: -1, lacks: -1, arrived: -1}
	if a.problem != nil {
		r.problem = a.problem.Error()
	}
	if !a.heard.IsZero() {
		r.heard = time.Since(a.heard)
	}
	if a.told.IsZero() {
		return r
	}
	r.lacks, r.arrived = int64(most-min(most, f.Writes)), hashslot.Count-int64(f.Missing)
	switch {
	case m.ID == s.Home && s.Ready:
		r.lacks, r.late = 0, 0
	case r.lacks == 0 && f.Missing == 0 && certain:
		r.late = 0
	case f.Late >= 0:
		r.late = f.Late + time.Since(a.told)
	}
	return r
}

func (st *status) write(w *resp.Writer) {
	text := func(name, value string) { w.BulkString(name); w.BulkString(value) }
	number := func(name string, n int64) { w.BulkString(name); w.Int(n) }
	millis := func(name string, d time.Duration) {
		if d == -1 {
			number(name, -1)
		} else {
			number(name, d.Milliseconds())
		}
	}
	w.Map(5)
	text("name", st.name)
	text("role", st.role)
	text("home", st.home)
	number("only-here", st.onlyHere)
	w.BulkString("regions")
	w.Array(len(st.rows))
	for _, r := range st.rows {
		w.Map(10)
		text("name", r.name)
		text("role", r.role)
		w.BulkString("reached")
		w.Bool(r.reached)
		millis("heard-ms", r.heard)
		millis("late-ms", r.late)
		number("lacks", r.lacks)
		number("slots", r.arrived)
		millis("clock-ms", r.clock)
		text("addresses", strings.Join(r.addrs, " "))
		text("problem", r.problem)
	}
}
