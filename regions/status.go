package regions

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// Slots count the writes of each life, which come in their order. So how many a region lacks is a difference of sums, whatever shards both have.

// statusWithin is how long REGIONS waits for the figures of this moment. Then it shows the last ones.
const statusWithin = time.Second

// roleOf returns what a region is: one word.
func roleOf(s *state, m *roster.Member, missing bool) string {
	switch {
	case m.ID == s.ID && (s.Restored && s.Merges || s.Regains):
		return "restored"
	case s.All && s.Merges && !missing:
		return "active"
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
		return s.Name + " was removed and does not accept writes"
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
		return nil, fmt.Errorf("region %s is not active yet: %s", name, trouble.Error())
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
	for b := backoff(lookSoon, lookOften); err != nil && b.Sleep(within); { // slots are on their way
		own, err = r.greeter.figures(ctx, true)
	}
	if err != nil {
		return nil, err
	}
	var elsewhere stamp.Vector
	certain := true
	for _, m := range s.Others() {
		a := r.greeter.of(m.ID)
		elsewhere, certain = mostOf(elsewhere, a.figures.Writes), certain && (a.reached() || !s.Merges && m.ID != s.Home)
	}
	st := &roster.Status{Name: s.Name, Home: s.Member(s.Home).Name, Writes: int64(own.Writes.Writes()), OnlyHere: int64(own.Writes.Beyond(elsewhere)), Homes: homeRows(s)}
	st.Level, st.Admits = int(r.opt.Server.Level()), s.Admission.Names
	most := mostOf(slices.Clone(elsewhere), own.Writes)
	self := roster.Row{Name: s.Name, Role: "given-up", Reached: true, Lacks: -1, Late: -1, Slots: hashslot.Count - int64(own.Missing)}
	if s.Out {
		st.OnlyHere, most = s.Aside, elsewhere
	} else {
		self = rowOf(s, s.Member(s.ID), acquaintance{figures: own, told: time.Now(), heard: time.Now()}, most, certain)
		self.Heard = 0
	}
	if _, trouble := r.greeter.fetched(); trouble != nil && (s.Merges || !s.Writes()) && !s.Out {
		self.Problem = trouble.Error()
	}
	st.Role, st.Regions = self.Role, []roster.Row{self}
	for _, m := range s.Others() {
		st.Regions = append(st.Regions, rowOf(s, &m, r.greeter.of(m.ID), most, true))
	}
	return st, nil
}

// mostOf returns for each life the totals with more writes. It uses v's memory.
func mostOf(v, other stamp.Vector) stamp.Vector {
	for _, seen := range other {
		if has := v.Of(seen.Stamp.Life()).Writes; seen.Writes > has {
			v = v.With(seen.Stamp, seen.Writes-has)
		}
	}
	return v
}

func homeRows(s *state) (rows []roster.HomeRow) {
	rest := roster.KeyHome{Pattern: "*", Region: s.Home, Ready: s.Ready}
	if s.All {
		rest.Region = 0
	}
	for _, h := range append(slices.Clone(s.Homes), rest) {
		row := roster.HomeRow{Pattern: h.Pattern, Region: roster.All, Ready: s.Merges}
		if m := s.Member(h.Region); m != nil {
			row.Region, row.Ready = m.Name, h.Ready
		}
		rows = append(rows, row)
	}
	return rows
}

// nameOfLife returns that of the region which has or had a life, "" if it was given up.
func nameOfLife(s *state, life stamp.Life) string {
	for _, m := range s.Members {
		if m.ID.Region() == life.Region() && m.ID <= life {
			return m.Name
		}
	}
	return ""
}

// rowOf describes a region. most is how many writes there are, as far as that is known, and certain that there are no more.
func rowOf(s *state, m *roster.Member, a acquaintance, most stamp.Vector, certain bool) roster.Row {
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
	r.Lacks, r.Slots = int64(most.Beyond(f.Writes)), hashslot.Count-int64(f.Missing)
	switch {
	case m.ID == s.Home && s.Ready && !s.Merges:
		r.Lacks, r.Late = 0, 0
	case r.Lacks == 0 && f.Missing == 0 && certain:
		r.Late = 0
	case f.Late >= 0:
		r.Late = (f.Late + time.Since(a.told)).Milliseconds()
	}
	return r
}

// fields writes those of a map.
type fields struct{ *resp.Writer }

func (w fields) text(name, value string)     { w.BulkString(name); w.BulkString(value) }
func (w fields) number(name string, n int64) { w.BulkString(name); w.Int(n) }
func (w fields) flag(name string, is bool)   { w.BulkString(name); w.Bool(is) }
func (w fields) list(name string, n int)     { w.BulkString(name); w.Array(n) }

func (w fields) status(st *roster.Status) {
	w.Map(7)
	w.text("name", st.Name)
	w.text("role", st.Role)
	w.text("home", st.Home)
	w.number("writes", st.Writes)
	w.number("only-here", st.OnlyHere)
	w.list("regions", len(st.Regions))
	for _, r := range st.Regions {
		w.Map(10)
		w.text("name", r.Name)
		w.text("role", r.Role)
		w.flag("reached", r.Reached)
		w.number("heard-ms", r.Heard)
		w.number("late-ms", r.Late)
		w.number("lacks", r.Lacks)
		w.number("slots", r.Slots)
		w.number("clock-ms", r.Clock)
		w.text("addresses", strings.Join(r.Addresses, " "))
		w.text("problem", r.Problem)
	}
	w.list("homes", len(st.Homes))
	for _, h := range st.Homes {
		w.Map(3)
		w.text("pattern", h.Pattern)
		w.text("region", h.Region)
		w.flag("ready", h.Ready)
	}
}
