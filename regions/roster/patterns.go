package roster

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/glob"
)

// A key pattern can have its own primary region ("home"), or be written by all regions. See
// removed.go for how a pattern is deleted.

// KeyHome assigns a primary region to the keys that match a pattern.
type KeyHome struct {
	Pattern string     `json:"pattern"`
	Region  stamp.Life `json:"region"` // The region's ID, or 0 if all regions write.
	Term    uint64     `json:"term"`   // Increases with each assignment.
	Ready   bool       `json:"ready"`  // The region has caught up and accepts writes.
}

// MostPatterns limits the number of patterns, because each key is matched against all of them.
const MostPatterns = 64

var patternForm = regexp.MustCompile(`^[!-~]{1,128}$`)

func checkPattern(pattern string) error {
	if !patternForm.MatchString(pattern) {
		return errors.New("a pattern must have at most 128 ASCII characters and no spaces")
	}
	return nil
}

// SetHome assigns a pattern to a primary region, which starts writing once it has caught up. If to
// is 0, all regions write the matching keys.
func (r *Roster) SetHome(pattern string, to stamp.Life) error {
	if err := checkPattern(pattern); err != nil {
		return err
	}
	switch h := r.homeOfPattern(pattern); {
	case h != nil && h.Region != to:
		h.moveTo(to)
	case h != nil:
	case len(r.Homes) >= MostPatterns:
		return fmt.Errorf("there are already %d patterns, which is the limit", len(r.Homes))
	default:
		r.Homes = append(r.Homes, KeyHome{Pattern: pattern, Region: to, Term: r.removedTerm(pattern) + 1})
		r.normalize()
	}
	return nil
}

func (h *KeyHome) moveTo(to stamp.Life) { h.Region, h.Term, h.Ready = to, h.Term+1, false }

func (r *Roster) homeOfPattern(pattern string) *KeyHome {
	if i := slices.IndexFunc(r.Homes, func(h KeyHome) bool { return h.Pattern == pattern }); i >= 0 {
		return &r.Homes[i]
	}
	return nil
}

// HomeOf returns the assignment of the longest pattern that matches key, or nil.
func (r *Roster) HomeOf(key []byte) *KeyHome {
	for i := range r.Homes {
		if glob.Match([]byte(r.Homes[i].Pattern), key, false) {
			return &r.Homes[i]
		}
	}
	return nil
}

// Switching reports whether the database is changing from one writing region to several. Writes
// pause during the change, until all regions have the same data.
func (r *Roster) Switching() bool { return !r.Merges && (r.All || len(r.Homes) > 0) }

// Over returns the incarnations that have ended.
func (r *Roster) Over() (over []stamp.Life) {
	for _, last := range r.Lives {
		for n := 1; n <= last.Count(); n++ {
			if life := stamp.LifeOf(last.Region(), n); r.Living(life) == nil {
				over = append(over, life)
			}
		}
	}
	return over
}

// Living returns the member whose current incarnation is life, or nil.
func (r *Roster) Living(life stamp.Life) *Member {
	if i := slices.IndexFunc(r.Members, func(m Member) bool { return m.Life == life }); i >= 0 {
		return &r.Members[i]
	}
	return nil
}

// normalizePatterns drops removed patterns, sorts the rest, and reassigns those of removed regions
// to the primary region.
func (r *Roster) normalizePatterns() {
	if r.Homes = slices.DeleteFunc(r.Homes, func(h KeyHome) bool { return h.Term <= r.removedTerm(h.Pattern) }); len(r.Homes) == 0 {
		r.Homes = nil
	}
	slices.SortFunc(r.Homes, func(a, b KeyHome) int { return comparePatterns(a.Pattern, b.Pattern) })
	for i := range r.Homes {
		if h := &r.Homes[i]; h.Region != 0 && r.Member(h.Region) == nil {
			h.moveTo(r.Home)
		}
	}
}

func (r *Roster) mergePatterns(other *Roster) {
	for _, t := range other.Removed {
		r.addTombstone(t)
	}
	for _, theirs := range other.Homes {
		switch mine := r.homeOfPattern(theirs.Pattern); {
		case mine == nil:
			r.Homes = append(r.Homes, theirs)
		case theirs.Term == mine.Term && theirs.Region == mine.Region:
			mine.Ready = mine.Ready || theirs.Ready
		case theirs.Term > mine.Term || theirs.Term == mine.Term && theirs.Region > mine.Region:
			*mine = theirs
		}
	}
}

func (r *Region) awaits(h KeyHome) bool { return h.Region == r.ID && !h.Ready }

// AwaitsKeys reports whether a pattern is assigned to this region but not yet ready.
func (r *Region) AwaitsKeys() bool { return r.Merges && slices.ContainsFunc(r.Homes, r.awaits) }

// BeginKeys marks the patterns assigned to this region as ready.
func (r *Region) BeginKeys() {
	for i := range r.Homes {
		r.Homes[i].Ready = r.Homes[i].Ready || r.awaits(r.Homes[i])
	}
}

// hasForgotten reports whether a merge has revealed a step that required this region's own action,
// such as becoming ready, but that is missing from before. The region must then have lost state.
func (r *Region) hasForgotten(before *Region) bool {
	begun := func(h KeyHome) bool { return h.Region == r.ID && h.Ready && !slices.Contains(before.Homes, h) }
	return r.Writes() && (!before.Writes() || r.Term != before.Term) || slices.ContainsFunc(r.Homes, begun) ||
		r.Merges && !before.Merges && !before.Switching() && !r.Joining
}
