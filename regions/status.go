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

// report returns how the regions are; nil: there are none.
func (r *Regions) report(ctx context.Context) (*roster.Status, error) {
	now, err := r.ledger.fresh()
	if err != nil {
		return nil, err
	}
	if now.has() {
		return r.status(ctx, now)
	}
	name := r.opt.Config.Current().Region.Name
	if _, trouble := r.greeter.fetched(); trouble != nil && now == nil && name != "" {
		return nil, fmt.Errorf("region %s hasn't begun: %s", name, trouble.Error())
	}
	return nil, nil
}

func (r *Regions) status(ctx context.Context, s *state) (*roster.Status, error) {
	within, cancel := context.WithTimeout(ctx, statusWithin)
	defer cancel()
	r.greeter.all(within, s)
	own, err := r.greeter.figures(ctx, true)
	if s = r.ledger.now(); !s.has() {
		return nil, errNoRegions
	}
	for b := (backoff{}); err != nil && b.wait(within, lookSoon, lookOften); { // slots are on their way
		own, err = r.greeter.figures(ctx, true)
	}
	if err != nil {
		return nil, err
	}
	most, elsewhere := own.Writes, uint64(0)
	for _, m := range s.Others() {
		elsewhere = max(elsewhere, r.greeter.of(m.ID).figures.Writes)
	}
	st := &roster.Status{Name: s.Name, Home: s.Member(s.Home).Name, OnlyHere: int64(most - min(most, elsewhere))}
	most = max(most, elsewhere)
	self := roster.Row{Name: s.Name, Role: "given-up", Reached: true, Lacks: -1, Late: -1, Slots: hashslot.Count - int64(own.Missing)}
	if s.Out {
		st.OnlyHere, most = s.Aside, elsewhere
	} else {
		home := r.greeter.of(s.Home)
		self = rowOf(s, s.Member(s.ID), acquaintance{figures: own, told: time.Now(), heard: time.Now()}, most, s.IsHome() || home.reached())
		self.Heard = 0
	}
	if _, trouble := r.greeter.fetched(); trouble != nil && !s.Writes() && !s.Out {
		self.Problem = trouble.Error()
	}
	st.Role, st.Regions = self.Role, []roster.Row{self}
	for _, m := range s.Others() {
		st.Regions = append(st.Regions, rowOf(s, &m, r.greeter.of(m.ID), most, true))
	}
	return st, nil
}

// rowOf describes a region. most is how many writes there are, as far as that is known, and certain that there are no more.
func rowOf(s *state, m *roster.Member, a acquaintance, most uint64, certain bool) roster.Row {
	f := a.figures
	r := roster.Row{Name: m.Name, Role: roleOf(s, m, f.Missing > 0 || m.Said == 0), Reached: a.reached(), Addresses: m.Addrs, Clock: a.clock.Milliseconds(),
		Heard: -1, Late: -1, Lacks: -1, Slots: -1}
	if a.problem != nil {
		r.Problem = a.problem.Error()
	}
	if !a.heard.IsZero() {
		r.Heard = time.Since(a.heard).Milliseconds()
	}
	if a.told.IsZero() {
		return r
	}
	r.Lacks, r.Slots = int64(most-min(most, f.Writes)), hashslot.Count-int64(f.Missing)
	switch {
	case m.ID == s.Home && s.Ready:
		r.Lacks, r.Late = 0, 0
	case r.Lacks == 0 && f.Missing == 0 && certain:
		r.Late = 0
	case f.Late >= 0:
		r.Late = (f.Late + time.Since(a.told)).Milliseconds()
	}
	return r
}

func write(w *resp.Writer, st *roster.Status) {
	text := func(name, value string) { w.BulkString(name); w.BulkString(value) }
	number := func(name string, n int64) { w.BulkString(name); w.Int(n) }
	w.Map(5)
	text("name", st.Name)
	text("role", st.Role)
	text("home", st.Home)
	number("only-here", st.OnlyHere)
	w.BulkString("regions")
	w.Array(len(st.Regions))
	for _, r := range st.Regions {
		w.Map(10)
		text("name", r.Name)
		text("role", r.Role)
		w.BulkString("reached")
		w.Bool(r.Reached)
		number("heard-ms", r.Heard)
		number("late-ms", r.Late)
		number("lacks", r.Lacks)
		number("slots", r.Slots)
		number("clock-ms", r.Clock)
		text("addresses", strings.Join(r.Addresses, " "))
		text("problem", r.Problem)
	}
}
