package backup

import (
	"context"
	"slices"
	"sync"

	"github.com/quorate/quorate/glob"
)

// This file finds, before a restore, the keys that a server with several regions cannot take. Each
// key is written either by one primary region or by all regions (active-active), which merge their
// writes. A large value is built under a temporary key and then renamed, so one region must be able
// to write both keys.

// findWithoutRegion adds the keys that an active-active database would refuse, because their type
// cannot be merged and they have no primary region. It probes the real keys. If a key exists or the
// server is full, the probe has no answer, and the patterns of REGIONS decide. It also adds the large
// keys to which the temporary key could not be renamed.
func (r *restoring) findWithoutRegion(ctx context.Context, activeActive bool, found *obstacles) error {
	if len(r.needs.samples)+len(r.needs.large) == 0 || !r.server.quorate {
		return nil
	}
	var homes []reply
	err := r.top.anywhere(ctx, func(c *conn) error {
		status, err := c.do("REGIONS")
		homes = status.Field("homes").Elems
		return err
	})
	if err != nil && !refusedWith(err, "NOPERM", "ERR") {
		return err
	}
	if !activeActive && len(homes) < 2 && !slices.ContainsFunc(homes, isShared) {
		return nil
	}
	temporary := asideOf(0)
	var mu sync.Mutex
	d := &delivery{top: r.top}
	d.commands = func(it *item) [][][]byte {
		if it.large {
			return [][][]byte{probeCommand(it.key, stringPayload())}
		}
		return [][][]byte{probeCommand(it.key, r.server.payload(it))}
	}
	d.take = func(_ context.Context, _ *conn, it *item, answers []answer) (bool, error) {
		mu.Lock()
		defer mu.Unlock()
		switch err := answers[0].err; {
		case needsPrimaryRegion(err), (err != nil || it.large) && sharedKey(homes, it.key):
			found.add(it, "without a primary region")
		case it.large && (activeActive || sharedKey(homes, temporary)):
			found.add(it, "that is so large that quorate-restore:* needs a primary region")
		}
		return true, nil
	}
	r.show.begin("regions", r.s.size)
	return d.run(ctx, func(add func(*item) error) error {
		return r.items(ctx)(func(it *item) error {
			if it.large && inDifferentRegions(homes, temporary, it.key) {
				mu.Lock()
				defer mu.Unlock()
				found.add(it, "that is so large that quorate-restore:* needs the same primary region")
				return nil
			}
			if t := it.value.ObjectType(); t == nil || t.Merges {
				return nil
			}
			return add(it)
		})
	})
}

// isShared reports whether all regions write the keys of a pattern in the reply of REGIONS.
func isShared(home reply) bool { return string(home.Field("region").Text) == "ALL" }

// sharedKey reports whether all regions write a key.
func sharedKey(homes []reply, key []byte) bool { return regionOf(homes, key) == "ALL" }

// inDifferentRegions reports whether no region may write both keys.
func inDifferentRegions(homes []reply, a, b []byte) bool {
	return regionOf(homes, a) != regionOf(homes, b) && !sharedKey(homes, a) && !sharedKey(homes, b)
}

// regionOf returns the primary region of a key, or ALL. The longest matching pattern applies.
func regionOf(homes []reply, key []byte) (region string) {
	longest := -1
	for _, home := range homes {
		if pattern := home.Field("pattern").Text; len(pattern) > longest && glob.Match(pattern, key, false) {
			longest, region = len(pattern), string(home.Field("region").Text)
		}
	}
	return region
}
