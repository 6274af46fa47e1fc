// Package roster records the region membership of a database, including which region is the
// primary.
//
// A [Roster] is the membership that regions exchange, and a [Region] adds what one region knows
// about itself. Each region stores its own in its first shard.
//
// There is no central authority, because a disconnected region must be able to take over. Instead,
// a membership only grows: removals accumulate, and incarnations and the primary region's term only
// increase. Memberships can therefore be merged in any order with the same result.
package roster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/planted"
)

// Member is a region that takes part.
type Member struct {
	ID    stamp.Life `json:"id"` // its first life: one that was given up comes back with another
	Name  string     `json:"name"`
	Life  stamp.Life `json:"life"`
	Place int        `json:"place"` // in the order of heirs

	Addrs []string `json:"addrs"` // at which clients reach it
	Said  uint64   `json:"said"`  // counts how often it has said them; 0: it has only asked to join
}

// Roster is what regions tell each other.
type Roster struct {
	Database string       `json:"database"` // drawn by the first region
	Members  []Member     `json:"members"`  // in the order of heirs
	Gone     []stamp.Life `json:"gone"`     // IDs of those that were given up, sorted
	Lives    []stamp.Life `json:"lives"`    // the last one of each number for regions, sorted

	Home   stamp.Life `json:"home"`          // its ID
	Term   uint64     `json:"term"`          // counts the homes
	Former stamp.Life `json:"former"`        // the home before
	Ready  bool       `json:"ready"`         // the home has all that the others have, and writes
	All    bool       `json:"all,omitempty"` // all regions write keys that match no pattern, and the home only functions

	Homes  []KeyHome `json:"homes,omitempty"`  // the longest pattern first
	Merges bool      `json:"merges,omitempty"` // several regions have begun to write, once and for all

	Removed   []RemovedPattern `json:"removed,omitempty"` // sorted by pattern
	Admission Admission        `json:"admission,omitzero"`
}

// MostAddrs is how many addresses of a region are known.
const MostAddrs = 16

var nameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,39}$`)

// CheckName returns an error for what can't be the name of a region.
func CheckName(name string) error {
	if !nameForm.MatchString(name) || name == All {
		return errors.New("a region name must have at most 40 letters, digits, '.', '_' and '-', and must not be ALL")
	}
	return nil
}

// CheckAddr returns an error for what isn't HOST:PORT.
func CheckAddr(addr string) error {
	if host, port, err := net.SplitHostPort(addr); err != nil || host == "" || port == "" || len(addr) > 260 ||
		slices.ContainsFunc([]byte(addr), func(c byte) bool { return c <= ' ' || c >= 0x7f }) {
		return fmt.Errorf("invalid address %.80q: expected HOST:PORT", addr)
	}
	return nil
}

// Check returns an error for a roster that no region makes.
func (r *Roster) Check() error {
	const lives = stamp.Regions * stamp.LivesEach
	if r.Database == "" || len(r.Database) > 64 || len(r.Members) > stamp.Regions || len(r.Gone) > lives || len(r.Lives) > stamp.Regions || r.Member(r.Home) == nil {
		return errors.New("malformed list of regions")
	}
	if len(r.Homes) > stamp.Regions*MostPatterns || slices.ContainsFunc(r.Homes, func(h KeyHome) bool { return checkPattern(h.Pattern) != nil }) {
		return errors.New("malformed patterns")
	}
	if len(r.Removed) > stamp.Regions*MostRemoved || slices.ContainsFunc(r.Removed, func(t RemovedPattern) bool { return checkPattern(t.Pattern) != nil }) {
		return errors.New("malformed removed patterns")
	}
	if err := r.Admission.check(); err != nil {
		return err
	}
	for _, m := range r.Members {
		if !m.ID.Valid() || !m.Life.Valid() || len(m.Addrs) > MostAddrs {
			return errors.New("malformed region")
		}
		err := CheckName(m.Name)
		for _, addr := range m.Addrs {
			err = errors.Join(err, CheckAddr(addr))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Clone returns a copy that shares nothing that methods change.
func (r Roster) Clone() Roster {
	r.Members, r.Gone, r.Lives, r.Homes = slices.Clone(r.Members), slices.Clone(r.Gone), slices.Clone(r.Lives), slices.Clone(r.Homes)
	r.Removed = slices.Clone(r.Removed)
	return r
}

// Member returns the region with an ID, or nil.
func (r *Roster) Member(id stamp.Life) *Member {
	if i := slices.IndexFunc(r.Members, func(m Member) bool { return m.ID == id }); i >= 0 {
		return &r.Members[i]
	}
	return nil
}

// Named returns the region with a name, or nil.
func (r *Roster) Named(name string) *Member {
	if i := slices.IndexFunc(r.Members, func(m Member) bool { return m.Name == name }); i >= 0 {
		return &r.Members[i]
	}
	return nil
}

// View is the same for rosters that agree on who may say what was written. A home begins when all others go by its view: then none of them writes, or takes
// anything from a life that is over.
func (r *Roster) View() uint64 {
	lives := make([]stamp.Life, len(r.Members))
	for i, m := range r.Members {
		lives[i] = m.Life
	}
	facts := []any{r.Database, lives, r.Home, r.Term, r.All, r.Merges}
	for _, h := range r.Homes {
		facts = append(facts, h.Pattern, h.Region, h.Term)
	}
	text, _ := json.Marshal(facts) // there is nothing in it that can't be written
	return max(xxhash.Sum64(text), 1)
}

// ErrNoLives says that all numbers are used.
var ErrNoLives = errors.New("the database has reached the limit on regions that can ever join it: all regions must leave, and then be set up again")

// nextLife returns one that was never used, of a number for regions.
func (r *Roster) nextLife(region int) (stamp.Life, bool) {
	count := 0
	if i := slices.IndexFunc(r.Lives, func(l stamp.Life) bool { return l.Region() == region }); i >= 0 {
		count = r.Lives[i].Count()
	}
	if count == stamp.LivesEach {
		return 0, false
	}
	r.used(stamp.LifeOf(region, count+1))
	return stamp.LifeOf(region, count+1), true
}

func (r *Roster) used(life stamp.Life) {
	if i := slices.IndexFunc(r.Lives, func(l stamp.Life) bool { return l.Region() == life.Region() }); i >= 0 {
		r.Lives[i] = max(r.Lives[i], life)
	} else if life.Valid() {
		r.Lives = append(r.Lives, life)
		slices.Sort(r.Lives)
	}
}

// Admit adds a region as the last heir, and returns its ID. Only the home does that, so that no two get the same.
func (r *Roster) Admit(name string, addrs []string) (stamp.Life, error) {
	if m := r.Named(name); m != nil && m.Said > 0 {
		return 0, fmt.Errorf("region %s already exists: if it is lost, remove it with REGIONS REMOVE", name)
	} else if m != nil { // it hasn't heard the answer
		r.GiveUp(m.ID)
	}
	place := 0
	for _, m := range r.Members {
		place = max(place, m.Place+1)
	}
	if planted.On(planted.JoinerComesFirst) {
		place = -place
	}
	for region := range stamp.Regions {
		taken := slices.ContainsFunc(r.Members, func(m Member) bool { return m.ID.Region() == region })
		// Half of a number's lives stay for restores.
		if taken || slices.ContainsFunc(r.Lives, func(l stamp.Life) bool { return l.Region() == region && l.Count() > stamp.LivesEach/2 }) {
			continue
		}
		life, _ := r.nextLife(region)
		r.Members = append(r.Members, Member{ID: life, Name: name, Life: life, Place: place, Addrs: addrs})
		r.settle()
		return life, nil
	}
	return 0, ErrNoLives
}

// GiveUp ends a region's part for ever.
func (r *Roster) GiveUp(id stamp.Life) {
	r.Gone = append(r.Gone, id)
	r.settle()
}

// MoveHome names another home, which writes once it has all.
func (r *Roster) MoveHome(to stamp.Life) {
	if r.Ready {
		r.Former = r.Home
	}
	r.Home, r.Term, r.Ready = to, r.Term+1, false
}

// settle puts the lists in order, and has the first heir follow a home that is gone.
func (r *Roster) settle() {
	slices.Sort(r.Gone)
	r.Gone = slices.Compact(r.Gone)
	r.Members = slices.DeleteFunc(r.Members, func(m Member) bool { return r.isGone(m.ID) })
	slices.SortFunc(r.Members, func(a, b Member) int { return cmp.Or(cmp.Compare(a.Place, b.Place), cmp.Compare(a.ID, b.ID)) })
	if len(r.Members) > 0 && r.Member(r.Home) == nil {
		r.MoveHome(r.Members[0].ID)
	}
	r.settleHomes()
}

func (r *Roster) isGone(id stamp.Life) bool { return slices.Contains(r.Gone, id) }

// outranks reports whether r's home counts rather than the other's: the later one, and of two that were named at once the one with the lower ID.
func (r *Roster) outranks(other *Roster) bool {
	return r.Term > other.Term || r.Term == other.Term && (r.Home < other.Home || r.Home == other.Home && !r.All && other.All)
}

// join adds what another roster knows.
func (r *Roster) join(other *Roster) {
	r.Gone = append(r.Gone, other.Gone...)
	for _, life := range other.Lives {
		r.used(life)
	}
	for _, theirs := range other.Members {
		mine := r.Member(theirs.ID)
		if mine == nil {
			r.Members = append(r.Members, theirs)
			continue
		}
		if mine.Life = max(mine.Life, theirs.Life); theirs.Said > mine.Said {
			mine.Addrs, mine.Said = theirs.Addrs, theirs.Said
		}
	}
	switch {
	case other.outranks(r) != (planted.On(planted.FormerHomeReturns) && r.Term != other.Term):
		r.Home, r.Term, r.Former, r.Ready, r.All = other.Home, other.Term, other.Former, other.Ready, other.All
	case !r.outranks(other):
		r.Ready = r.Ready || other.Ready
	}
	r.Merges = r.Merges || other.Merges
	r.joinHomes(other)
	r.Admission.join(&other.Admission)
	r.settle()
}
