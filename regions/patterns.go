package regions

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/transport"
)

// REGIONS HOME assigns the keys that match a pattern to a primary region (their home), which alone
// writes them. The pattern * covers all remaining keys. This file removes such assignments (REGIONS
// UNHOME), and reports the patterns that a change of * has left as they were.

// removeHome implements REGIONS UNHOME.
func (r *Regions) removeHome(ctx context.Context, pattern string) error {
	if pattern == "*" {
		return errors.New("the pattern * cannot be removed: use REGIONS HOME * to name a region or ALL")
	}
	s, err := r.requireMember()
	if err != nil {
		return err
	}
	if s, err = r.contactAll(ctx, s); err != nil {
		return err
	}
	if err := r.checkLevels(s); err != nil {
		return err
	}
	return r.dropPattern(ctx, pattern)
}

// checkLevels returns an error unless all regions know removed patterns. A region that does not
// would keep the pattern, and never agree with the others again.
func (r *Regions) checkLevels(s *state) error {
	for _, m := range s.Members {
		level := r.opt.Server.Level()
		if m.ID != s.ID {
			level = r.heartbeats.of(m.ID).level
		}
		if !level.Has(rules.RegionRemovals) {
			return fmt.Errorf("removing a pattern needs feature level %d, and region %s has a lower one: upgrade it first", rules.RegionRemovals, m.Name)
		}
	}
	return nil
}

// dropPattern removes a pattern, and waits until the regions that get its keys accept writes.
func (r *Regions) dropPattern(ctx context.Context, pattern string) error {
	return r.assignPrimary(ctx, func(region *roster.Region) error { return region.RemoveHome(pattern) }, func(s *state) (stamp.Life, bool) {
		return 0, s.Ready && !slices.ContainsFunc(s.Homes, func(h roster.KeyHome) bool { return h.Region != 0 && !h.Ready })
	}, 0)
}

// setHome implements REGIONS HOME pattern name. Reply: OK. Clients compare the whole reply, so the
// patterns that other regions still write after a change of * are reported in the log.
func (r *Regions) setHome(s *transport.Session, args [][]byte) {
	pattern, name := string(args[2]), string(args[3])
	if err := r.moveHome(s.Context(), pattern, name); err != nil {
		fail(s, err)
		return
	}
	if now := r.membership.now(); pattern == "*" && now.hasRegions() {
		if others := roster.WrittenElsewhere(homeRows(now), name); others != "" {
			r.opt.Logger.Warn("other regions still write some key patterns: REGIONS UNHOME removes a pattern", "primary", name, "patterns", others)
		}
	}
	s.OK()
}
