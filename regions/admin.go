package regions

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/fsutil"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/rules"
)

// This file implements the administrative subcommands of REGIONS. They change the membership, which
// records the regions that replicate a database and which of them may write. The primary region
// ("home") executes the writes, unless a key pattern is assigned to another region or to all of
// them.

const (
	// activationTimeout is how long a command waits for a new primary region to accept writes.
	activationTimeout = 30 * time.Second
	// promoteTimeout limits REGIONS PROMOTE. Its reply reports possible data loss only once, so it
	// must arrive within the manager's timeout of ten seconds.
	promoteTimeout = 9 * time.Second
)

var errNotActiveYet = errors.New("the new primary region is set, and starts accepting writes once it has caught up: REGIONS shows the progress")

// checkSetup returns an error if this server cannot become a region with the given name.
func (r *Regions) checkSetup(name string) error {
	if r.opt.Config.Current().Region.Secret == "" {
		return errNoSecret
	}
	return roster.CheckName(name)
}

// create makes this database the first region.
func (r *Regions) create(name string) error {
	if err := r.checkSetup(name); err != nil {
		return err
	}
	_, err := r.membership.replace(func(region *roster.Region) (err error) {
		if region.ID != 0 {
			return fmt.Errorf("this database is already region %s", region.Name)
		}
		*region, err = roster.Found(rand.Text(), name, r.links.ownAddrs())
		region.Recovered, _ = r.opt.Server.Recovered()
		return err
	})
	return err
}

// join makes this database a secondary region of the database at addr. It must be empty, or a
// removed region.
func (r *Regions) join(ctx context.Context, name, addr string) error {
	if err := errors.Join(r.checkSetup(name), roster.CheckAddr(addr)); err != nil {
		return err
	}
	before, err := r.membership.fresh()
	if err != nil {
		return err
	}
	if err := r.prepareJoin(ctx, before); err != nil {
		return err
	}
	a, err := r.askToJoin(ctx, name, addr)
	if err != nil {
		return err
	}
	_, err = r.membership.replace(func(region *roster.Region) (err error) {
		if region.ID != 0 && !region.Out {
			return fmt.Errorf("this database is already region %s", region.Name)
		}
		if region.ID == 0 { // Clients may have written while the primary region was asked.
			if err := r.requireEmpty(ctx); err != nil {
				return fmt.Errorf("%w: join again when it is empty, or run REGIONS REMOVE %s in the primary region", err, name)
			}
		}
		*region, err = roster.Joined(a.Roster, a.ID, addr)
		region.Recovered, _ = r.opt.Server.Recovered()
		return err
	})
	return err
}

// prepareJoin guards against data loss before another region's data replaces the local data. It
// refuses a non-empty database, and saves a removed region's data if it may have unreplicated
// writes.
func (r *Regions) prepareJoin(ctx context.Context, s *state) error {
	switch {
	case s.hasRegions() && !s.Out:
		return fmt.Errorf("this database is already region %s", s.Name)
	case s.hasRegions() && s.Aside == 0:
		return nil
	case s.hasRegions():
		return r.saveRemovedData(s)
	}
	return r.requireEmpty(ctx)
}

// requireEmpty returns an error if the database has keys. It does not prevent later writes.
func (r *Regions) requireEmpty(ctx context.Context) error {
	sum, err := askLocal(r.opt.Server).totals(ctx, 0)
	if err == nil && sum.Keys > 0 {
		return fmt.Errorf("a new region must be empty, but this database has %d keys", sum.Keys)
	}
	return err
}

// saveRemovedData durably writes a removed region's data to an RDB file on this node.
func (r *Regions) saveRemovedData(s *state) (err error) {
	path := r.opt.Config.Current().Path(fmt.Sprintf("given-up-%s-%d.rdb", s.Name, s.epoch()))
	f, err := fsutil.Create(path, fsutil.Options{Pattern: "given-up-*.tmp"})
	if err != nil {
		return err
	}
	if err = r.opt.Server.Dump(f); err == nil {
		err = f.Commit()
	}
	if err != nil {
		return fmt.Errorf("save this region's data: %w", errors.Join(err, f.Abort()))
	}
	r.opt.Logger.Warn("saved this region's data to a file, including writes that the other regions lack", "file", path, "writes", s.Aside)
	return nil
}

// askToJoin asks the primary region to admit this one. If addr belongs to another region, it finds
// the primary region in that region's reply.
func (r *Regions) askToJoin(ctx context.Context, name, addr string) (*joinAnswer, error) {
	l, err := r.links.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	request, err := json.Marshal(joinRequest{Name: name, Addrs: r.links.ownAddrs(), Databases: r.opt.Config.Current().DatabaseCount(), Level: r.opt.Server.Level()})
	if err != nil {
		return nil, err
	}
	a := &joinAnswer{}
	ask := func(l *link) error {
		defer l.close()
		answer, err := l.call(ctx, callJoin, request)
		if err != nil {
			return fmt.Errorf("%s: %w", l.socket.RemoteAddr(), err)
		}
		if json.Unmarshal(answer, a) != nil {
			return pieces.ErrForm
		}
		return a.Roster.Check()
	}
	if err := ask(l); err != nil || a.ID != 0 {
		return a, err
	}
	if l, err = r.links.take(ctx, a.Roster.Member(a.Roster.Home), nil); err != nil {
		return nil, fmt.Errorf("the primary region, which admits new regions, is unreachable: %w", err)
	}
	if err := ask(l); err != nil || a.ID != 0 {
		return a, err
	}
	return nil, errors.New("the primary region, which admits new regions, is not active yet")
}

// requireMember returns the current membership, or an error if the database has no regions or this
// region was removed.
func (r *Regions) requireMember() (*state, error) {
	s, err := r.membership.fresh()
	switch {
	case err != nil:
		return nil, err
	case !s.hasRegions():
		return nil, errNoRegions
	case s.Out:
		return nil, errors.New("this region was removed: use REGIONS JOIN to rejoin as a secondary region, or REGIONS LEAVE to continue without regions")
	}
	return s, nil
}

func named(r *roster.Region, name string) (*roster.Member, error) {
	if m := r.Named(name); m != nil {
		return m, nil
	}
	return nil, fmt.Errorf("there is no region %.40q", name)
}

// moveHome implements a planned switchover, which loses no writes. It makes the named region the
// primary region of the keys that match pattern. The name ALL lets every region write them.
func (r *Regions) moveHome(ctx context.Context, pattern, name string) error {
	s, err := r.requireMember()
	if err != nil {
		return err
	}
	if _, captures := r.coordination(); captures && (pattern != "*" || name == roster.All) {
		return errActiveCaptures
	}
	to := stamp.Life(0)
	if name != roster.All {
		m, err := named(&s.Region, name)
		if err != nil {
			return err
		}
		to = m.ID
	}
	if s, err = r.contactAll(ctx, s); err != nil {
		return err
	}
	if to == s.ID && s.Joining || r.heartbeats.of(to).metrics.Missing > 0 {
		return fmt.Errorf("region %s has not received all the data yet", name)
	}
	if to == 0 {
		r.membership.log.Warn("leases, time series, probabilistic types, vector sets and suggestions refuse writes "+
			"if all regions write their keys: assign a primary region to them with REGIONS HOME", "pattern", pattern)
	}
	if to == 0 && s.CanDrop(pattern) && r.checkLevels(s) == nil {
		return r.dropPattern(ctx, pattern)
	}
	if pattern != "*" {
		return r.assignPrimary(ctx, func(region *roster.Region) error { return region.SetHome(pattern, to) }, func(s *state) (stamp.Life, bool) {
			i := slices.IndexFunc(s.Homes, func(h roster.KeyHome) bool { return h.Pattern == pattern })
			if i < 0 {
				// The pattern was removed meanwhile. An ID other than to ends the wait with an
				// error.
				return ^to, false
			}
			return s.Homes[i].Region, s.Merges && (s.Homes[i].Ready || to == 0)
		}, to)
	}
	return r.assignPrimary(ctx, func(region *roster.Region) error {
		region.Appoint(cmp.Or(to, region.Home), to == 0)
		return nil
	}, func(s *state) (stamp.Life, bool) {
		if s.All {
			return 0, s.Merges && s.Ready
		}
		return s.Home, s.Ready
	}, to)
}

// contactAll returns the membership after a heartbeat to every region, or an error if one is silent.
func (r *Regions) contactAll(ctx context.Context, s *state) (*state, error) {
	for id, err := range r.heartbeats.sendAll(ctx, s) {
		return nil, fmt.Errorf("region %s is unreachable and may have the newest writes: "+
			"%w. Use REGIONS PROMOTE to continue without it", s.Member(id).Name, err)
	}
	return r.requireMember()
}

// promote makes this the primary region, and removes the regions that do not reply. The report
// describes which writes may be lost.
func (r *Regions) promote(ctx context.Context) (report string, err error) {
	s, err := r.requireMember()
	if err != nil {
		return "", err
	}
	if s.Joining {
		return "", errors.New("this region has not received all the data yet")
	}
	ctx, cancel := context.WithTimeout(ctx, promoteTimeout)
	defer cancel()
	silent := r.heartbeats.sendAll(ctx, s)
	if s, err = r.requireMember(); err != nil { // The heartbeats may have changed the membership.
		return "", err
	}
	own, err := r.heartbeats.metrics(ctx, true)
	if err != nil {
		return "", err
	}
	report = fmt.Sprintf("%s is the primary region.", s.Name)
	if len(silent) == 0 {
		report += " Nothing was lost."
	}
	for _, m := range s.Others() {
		if silent[m.ID] != nil {
			report += " " + r.describeLoss(s, &m, own)
		}
	}
	err = r.assignPrimary(ctx, func(region *roster.Region) error {
		region.Appoint(s.ID, region.All)
		for id := range silent {
			region.GiveUp(id)
		}
		return nil
	}, func(s *state) (stamp.Life, bool) { return s.Home, s.Ready && !s.AwaitsKeys() }, s.ID)
	if errors.Is(err, errNotActiveYet) {
		return report + " It starts accepting writes once it has caught up: REGIONS shows the progress.", nil
	}
	return report, err
}

// describeLoss describes the writes that may be lost by removing region m. With a single writing
// region, it reports a loss only if m is or was the primary region, or if this region has lost
// writes itself. It reports none if this is already the active primary region.
func (r *Regions) describeLoss(s *state, m *roster.Member, own metrics) string {
	if !s.Merges && (m.ID != s.Home && m.ID != s.Former && !s.Restored || s.Writes()) {
		return m.Name + " was removed."
	}
	text := m.Name + " was removed, along with any writes that only it has."
	if complete, _ := r.heartbeats.fetchStatus(); !complete.IsZero() {
		text += " All writes acknowledged before " + complete.UTC().Format(timeForm) + " are here."
	} else {
		text += " It is unknown which writes are missing, because this region has restarted since it was last fully caught up."
	}
	if a := r.heartbeats.of(m.ID); !a.metricsAt.IsZero() {
		text += fmt.Sprintf(" At the last contact, %s ago, it had %d writes that are not here.", time.Since(a.metricsAt).Round(time.Second/10), a.metrics.Writes.Beyond(own.Writes))
	}
	return text
}

const timeForm = "2006-01-02T15:04:05.000Z"

// assignPrimary applies edit, which assigns keys to the region wanted (0 for all regions), and
// waits until they are writable. home returns the region to which a membership assigns these keys,
// and whether it is ready.
func (r *Regions) assignPrimary(ctx context.Context, edit func(*roster.Region) error, home func(*state) (stamp.Life, bool), wanted stamp.Life) error {
	ordered, err := r.membership.change(func(region *roster.Region) error {
		if region.Out || wanted != 0 && region.Member(wanted) == nil {
			return errors.New("the region was removed in the meantime")
		}
		return edit(region)
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, activationTimeout)
	defer cancel()
	for ok := true; ok; ok = retry.Sleep(ctx, pollFast) {
		s, err := r.membership.fresh()
		switch {
		case err != nil:
			continue
		case s.ID != ordered.ID || s.Out:
			return errors.New("the region was removed in the meantime")
		}
		if is, ready := home(s); is != wanted {
			return errors.New("another primary region was set in the meantime")
		} else if ready {
			return nil
		}
	}
	return errNotActiveYet
}

// restrict lets only regions with these names join, or any region if the only name is ALL.
func (r *Regions) restrict(ctx context.Context, names []string) error {
	if _, err := r.requireMember(); err != nil {
		return err
	}
	if level := r.opt.Server.Level(); !level.Has(rules.RegionRemovals) {
		return &rules.NeededError{What: "REGIONS ADMIT", Level: rules.RegionRemovals, Now: level}
	}
	if slices.Equal(names, []string{roster.All}) {
		names = nil
	}
	s, err := r.membership.change(func(region *roster.Region) error { return region.Restrict(names) })
	if err == nil {
		within, cancel := context.WithTimeout(ctx, statusTimeout)
		defer cancel()
		r.heartbeats.sendAll(within, s) // regions that do not answer get the list with a later heartbeat
	}
	return err
}

// remove removes another region from the membership.
func (r *Regions) remove(ctx context.Context, name string) error {
	if _, err := r.requireMember(); err != nil {
		return err
	}
	var gone roster.Member
	_, err := r.membership.change(func(region *roster.Region) error {
		m, err := named(region, name)
		switch {
		case err != nil:
			return err
		case m.ID == region.ID:
			return errors.New("a region cannot remove itself: run the command in another region")
		case m.ID == region.Home && !region.All:
			return fmt.Errorf("%s is the primary region: move that role with REGIONS HOME, or remove it with REGIONS PROMOTE", name)
		}
		gone = *m
		region.GiveUp(m.ID)
		return nil
	})
	if err == nil {
		_ = r.heartbeats.send(ctx, &gone, &heartbeat{}) // Later heartbeats retry the notification.
	}
	return err
}

// leave turns this region into a database without regions, keeping its data.
func (r *Regions) leave() error {
	_, err := r.membership.change(func(region *roster.Region) error {
		if !region.Out && len(region.Others()) > 0 {
			return errors.New("there are other regions: remove them with REGIONS REMOVE, or remove this region from one of them")
		}
		*region = roster.Region{}
		return nil
	})
	return err
}
