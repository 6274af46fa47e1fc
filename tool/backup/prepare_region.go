package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/fsm/catalog"
)

// The target of a restore may be one of several regions: separate servers that replicate each
// other. This file checks in advance that the restore can finish there, so that it does not fail
// after deleting the old data. In the reply of REGIONS, "homes" lists the key patterns and the
// primary region that executes the writes for each.
//
// A secondary region forwards writes and FLUSHALL to the primary region, but refuses to define
// search indexes and captures (streams of key changes). The checks prefer the restore's own command
// families, because the user may have no permission for REGIONS.

// secondaryRefusal starts the error reply of a secondary region.
const secondaryRefusal = "ERR this is not the primary region"

var errSecondary = errors.New("the server is a secondary region, which cannot create the backup's " +
	"search indexes or captures: restore in the primary region")

// checkRegion returns errSecondary if the server would refuse the planned indexes or captures. It
// drops names that do not exist, which has no effect.
func (r *restoring) checkRegion(ctx context.Context) error {
	if len(r.captures.create) > 0 {
		c := r.captures.create[0]
		if err := r.regionError(ctx, r.top.inDatabase(ctx, c.DB, "CHANGES", "DROP", rand.Text())); err != nil {
			return err
		}
	}
	p := &r.indexes
	if len(p.create) == 0 || p.unlisted != nil || !r.o.Flush && len(p.conflicts) == 0 && !slices.ContainsFunc(p.create, p.changes) {
		return nil
	}
	err := r.top.inDatabase(ctx, p.create[0].DB, "FT.DROPINDEX", rand.Text())
	p.regionUnknown = refusedWith(err, "NOPERM")
	return r.regionError(ctx, err)
}

// checkReachable returns an error if the restore would need a region that does not answer. Function
// libraries belong to one region, and so may some keys.
func (r *restoring) checkReachable(ctx context.Context) error {
	if !r.server.quorate {
		return nil
	}
	var status reply
	err := r.top.anywhere(ctx, func(c *conn) (err error) {
		if r.o.Flush {
			if _, err := c.do("FUNCTION", "FLUSH", "no"); isPassing(err) { // The argument is invalid.
				return err
			}
		}
		if status, err = c.do("REGIONS"); refusedWith(err, "NOPERM", "ERR") {
			return nil
		}
		return err
	})
	homes, here := status.Field("homes").Elems, string(status.Field("name").Text)
	if slices.ContainsFunc(homes, func(home reply) bool { return !isShared(home) && string(home.Field("region").Text) != here }) {
		r.show.warn("some writes go to another region, but only the memory limit of region %.80q was checked", here)
	}
	if err != nil || !slices.ContainsFunc(homes, func(home reply) bool { return isDown(status, home) }) {
		return err
	}
	r.show.begin("regions", r.s.size)
	return r.try(ctx, stringPayload(), r.items(ctx))
}

// isDown reports whether the reply of REGIONS shows that a pattern's keys may not be writable.
func isDown(status, home reply) bool {
	name := string(home.Field("region").Text)
	return home.Field("ready").Int == 0 || name != string(status.Field("name").Text) &&
		slices.ContainsFunc(status.Field("regions").Elems, func(region reply) bool {
			return string(region.Field("name").Text) == name && region.Field("reached").Int == 0
		})
}

// checkRegionBeforeFlush replaces checkRegion for a user who may not drop indexes. It creates an
// empty index, so the flush must follow immediately.
func (r *restoring) checkRegionBeforeFlush(ctx context.Context) error {
	if !r.indexes.regionUnknown {
		return nil
	}
	name := "quorate-restore:" + rand.Text()
	err := r.regionError(ctx, r.top.inDatabase(ctx, r.indexes.create[0].DB, "FT.CREATE", name, "PREFIX", "1", name, "SCHEMA", "x", "TAG"))
	if errors.Is(err, errSecondary) {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	return err
}

// regionError interprets the reply to a check. Other permanent refusals are expected.
func (r *restoring) regionError(ctx context.Context, err error) error {
	switch {
	case refusedWith(err, secondaryRefusal):
		return errSecondary
	case refusedWith(err, "ERR another region manages indexes") && r.o.Flush && len(r.indexes.existing) > 0:
		return r.top.anywhere(ctx, checkFlushIsLocal)
	case isRefusal(err) && !isPassing(err):
		return nil
	}
	return err
}

// checkFlushIsLocal is for a region that writes keys but does not manage indexes. Its flush keeps
// the indexes only if all regions write the pattern *. Otherwise it is forwarded, and drops them.
func checkFlushIsLocal(c *conn) error {
	status, err := c.do("REGIONS")
	if refusedWith(err, "NOPERM") {
		return nil
	}
	for _, home := range status.Field("homes").Elems {
		if string(home.Field("pattern").Text) == "*" && string(home.Field("region").Text) != "ALL" {
			return errSecondary
		}
	}
	return err
}

// changes reports whether restoring x writes to the server's existing definitions.
func (p *indexPlan) changes(x catalog.Index) bool {
	return len(x.Synonyms) > 0 || slices.ContainsFunc(x.Names(), func(name string) bool {
		at := catalog.FindIndex(p.existing, x.DB, name)
		return at < 0 || !sameIndex(x)(p.existing[at])
	})
}
