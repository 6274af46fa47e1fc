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

// This file builds the reply of REGIONS, which shows each region's role and how many writes it
// lacks. A region writes under an incarnation (stamp.Life), an identity that changes when it is
// restored. Each slot counts the writes of each incarnation, and receives them in order. The number
// of writes that a region lacks is therefore a difference of sums, however the regions are sharded.
//
// The roles have released names: "home" is the primary region, "heir" one that is still catching
// up, "copy" a secondary region, and "active" one of several that write. A "restored" region has
// lost writes and is fetching them again, and a "given-up" one was removed. roster.Region documents
// the fields from which they follow.

// statusTimeout is how long REGIONS waits for current metrics before it shows the last known ones.
const statusTimeout = time.Second

// roleOf returns a region's roster.Row.Role. missing means that it lacks some slots.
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

// describe summarizes the membership for the log.
func describe(s *state) string {
	switch {
	case !s.hasRegions():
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

// report returns the status of all regions, or nil if the database has none.
func (r *Regions) report(ctx context.Context) (*roster.Status, error) {
	now, err := r.membership.fresh()
	if err != nil {
		return nil, err
	}
	if now.hasRegions() {
		return r.status(ctx, now)
	}
	name := r.opt.Config.Current().Region.Name
	if _, trouble := r.heartbeats.fetchStatus(); trouble != nil && now == nil && name != "" {
		return nil, fmt.Errorf("region %s is not active yet: %s", name, trouble.Error())
	}
	return nil, nil
}

// status exchanges heartbeats with the other regions to get their current metrics, and returns one
// row for each region, with this one first. OnlyHere counts the writes that no other region is
// known to have, and which would be lost with this one.
func (r *Regions) status(ctx context.Context, s *state) (*roster.Status, error) {
	within, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	r.heartbeats.sendAll(within, s)
	own, err := r.heartbeats.metrics(ctx, true)
	if s = r.membership.now(); !s.hasRegions() {
		return nil, errNoRegions
	}
	for b := backoff(pollFast, pollNormal); err != nil && b.Sleep(within); { // Slots may be migrating.
		own, err = r.heartbeats.metrics(ctx, true)
	}
	if err != nil {
		return nil, err
	}
	// elsewhere has the highest write counts that the other regions have reported. certain means
	// that all of those that may write are reachable, so that none can have unreported writes.
	var elsewhere stamp.Vector
	certain := true
	for _, m := range s.Others() {
		a := r.heartbeats.of(m.ID)
		elsewhere, certain = maxWrites(elsewhere, a.metrics.Writes), certain && (a.reachable() || !s.Merges && m.ID != s.Home)
	}
	st := &roster.Status{Name: s.Name, Home: s.Member(s.Home).Name, Writes: int64(own.Writes.Writes()), OnlyHere: int64(own.Writes.Beyond(elsewhere)), Homes: homeRows(s)}
	st.Level, st.Admits = int(r.opt.Server.Level()), s.Admission.Names
	most := maxWrites(slices.Clone(elsewhere), own.Writes)
	self := roster.Row{Name: s.Name, Role: "given-up", Reached: true, Lacks: -1, Late: -1, Slots: hashslot.Count - int64(own.Missing)}
	if s.Out {
		// This region was removed. Aside counts the writes that only it has, and the other rows do
		// not show those as lacking.
		st.OnlyHere, most = s.Aside, elsewhere
	} else {
		self = rowOf(s, s.Member(s.ID), peerStatus{metrics: own, metricsAt: time.Now(), heard: time.Now()}, most, certain)
		self.Heard = 0
	}
	if _, trouble := r.heartbeats.fetchStatus(); trouble != nil && (s.Merges || !s.Writes()) && !s.Out {
		self.Problem = trouble.Error()
	}
	st.Role, st.Regions = self.Role, []roster.Row{self}
	for _, m := range s.Others() {
		st.Regions = append(st.Regions, rowOf(s, &m, r.heartbeats.of(m.ID), most, true))
	}
	return st, nil
}

// maxWrites returns the higher write count of each incarnation in two vectors. It may modify v.
func maxWrites(v, other stamp.Vector) stamp.Vector {
	for _, seen := range other {
		if has := v.Of(seen.Stamp.Life()).Writes; seen.Writes > has {
			v = v.With(seen.Stamp, seen.Writes-has)
		}
	}
	return v
}

// homeRows lists which region writes which keys: first the key patterns that have their own primary
// region, and then "*" for the other keys. Region 0 means that all regions write them.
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

// nameOfLife returns the name of the region to which an incarnation belongs, or "" if that region
// was removed.
func nameOfLife(s *state, life stamp.Life) string {
	for _, m := range s.Members {
		if m.ID.Region() == life.Region() && m.ID <= life {
			return m.Name
		}
	}
	return ""
}

// rowOf returns a region's status. most holds the highest known write counts, and certain means
// that no region can have more. A region also counts as lacking slots if it has only asked to join
// (Said is 0). Late is the replication lag: the region has all writes that were acknowledged that
// long ago. Unknown numbers are -1.
func rowOf(s *state, m *roster.Member, a peerStatus, most stamp.Vector, certain bool) roster.Row {
	f := a.metrics
	r := roster.Row{Name: m.Name, Role: roleOf(s, m, f.Missing > 0 || m.Said == 0), Reached: a.reachable(), Addresses: m.Addrs, Clock: a.clock.Milliseconds(),
		Heard: -1, Late: -1, Lacks: -1, Slots: -1}
	if a.problem != nil {
		r.Problem = a.problem.Error()
	}
	if !a.heard.IsZero() {
		r.Heard = time.Since(a.heard).Milliseconds()
	}
	if a.metricsAt.IsZero() {
		return r
	}
	r.Lacks, r.Slots = int64(most.Beyond(f.Writes)), hashslot.Count-int64(f.Missing)
	switch {
	case m.ID == s.Home && s.Ready && !s.Merges:
		r.Lacks, r.Late = 0, 0
	case r.Lacks == 0 && f.Missing == 0 && certain:
		r.Late = 0
	case f.Late >= 0:
		r.Late = (f.Late + time.Since(a.metricsAt)).Milliseconds()
	}
	return r
}

// fields writes the entries of a RESP map.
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
