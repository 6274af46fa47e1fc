package roster

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/glob"
)

// Keys that match a pattern can have a home of their own, or be written by all. See removed.go for how a pattern is deleted.

// KeyHome is the home of the keys that match a pattern.
type KeyHome struct {
	Pattern string     `json:"pattern"`
	Region  stamp.Life `json:"region"` // its ID; 0: all regions write
	Term    uint64     `json:"term"`   // counts its homes
	Ready   bool       `json:"ready"`  // it has all that the others had, and writes
}

// MostPatterns is how many there can be: each key is tried with each.
const MostPatterns = 64

var patternForm = regexp.MustCompile(`^[!-~]{1,128}$`)

func checkPattern(pattern string) error {
	if !patternForm.MatchString(pattern) {
		return errors.New("a pattern must have at most 128 ASCII characters and no spaces")
	}
	return nil
}

// SetHome gives the keys that match a pattern a home, which writes once it has all; with 0 all regions write them.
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
		r.settle()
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

// HomeOf returns that of the longest pattern that matches a key, or nil.
func (r *Roster) HomeOf(key []byte) *KeyHome {
	for i := range r.Homes {
		if glob.Match([]byte(r.Homes[i].Pattern), key, false) {
			return &r.Homes[i]
		}
	}
	return nil
}

// Switching reports whether several regions are to write for the first time. They begin when all have the same, and until then nobody writes.
func (r *Roster) Switching() bool { return !r.Merges && (r.All || len(r.Homes) > 0) }

// Over returns the lives that have ended.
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

// Living returns the region that has a life now, or nil.
func (r *Roster) Living(life stamp.Life) *Member {
	if i := slices.IndexFunc(r.Members, func(m Member) bool { return m.Life == life }); i >= 0 {
		return &r.Members[i]
	}
	return nil
}

// settleHomes drops removed patterns, puts the others in order, and gives those of a region that is gone to the home.
func (r *Roster) settleHomes() {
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

func (r *Roster) joinHomes(other *Roster) {
	for _, t := range other.Removed {
		r.bury(t)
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

// AwaitsKeys reports whether the region is the home of a pattern, and hasn't begun.
func (r *Region) AwaitsKeys() bool { return r.Merges && slices.ContainsFunc(r.Homes, r.awaits) }

// BeginKeys has it begin.
func (r *Region) BeginKeys() {
	for i := range r.Homes {
		r.Homes[i].Ready = r.Homes[i].Ready || r.awaits(r.Homes[i])
	}
}

// hasForgotten reports whether the region, which was like before, has heard of something that only it can have done.
func (r *Region) hasForgotten(before *Region) bool {
	begun := func(h KeyHome) bool { return h.Region == r.ID && h.Ready && !slices.Contains(before.Homes, h) }
	return r.Writes() && (!before.Writes() || r.Term != before.Term) || slices.ContainsFunc(r.Homes, begun) ||
		r.Merges && !before.Merges && !before.Switching() && !r.Joining
}
