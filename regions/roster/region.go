package roster

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/planted"
)

// Region is a roster as one region has it, with what that one knows of itself.
type Region struct {
	Roster
	ID    stamp.Life `json:"id"` // 0: the database has no regions
	Name  string     `json:"name"`
	Life  stamp.Life `json:"life"`
	First bool       `json:"first,omitempty"` // it had the data before there were regions
	Seeds []string   `json:"seeds,omitempty"` // addresses that people have named

	Joining   bool   `json:"joining,omitempty"`   // some slots haven't arrived yet
	Restored  bool   `json:"restored,omitempty"`  // it writes, and may have lost writes: it hears all others, and then gets another life
	Regains   bool   `json:"regains,omitempty"`   // it has that life, and before it writes fetches what the others have of its former ones
	Recovered string `json:"recovered,omitempty"` // names the last recovery of the cluster that it has dealt with

	Inherited []stamp.Life `json:"inherited,omitempty"` // lives that are over, of which it has seen as the home that all have the same

	// Out says that the others have given it up. The roster is theirs then, and Aside how many writes they lack; -1: not counted yet.
	Out   bool  `json:"out,omitempty"`
	Aside int64 `json:"aside,omitempty"`

	// Unaware are regions that were given up and may not know. They are greeted until they do: two that have given each other up would never meet otherwise.
	Unaware []Member `json:"unaware,omitempty"`
}

// Found returns the first region of a database.
func Found(database, name string, addrs []string) (Region, error) {
	r := Region{Roster: Roster{Database: database}, Name: name, First: true}
	id, err := r.Admit(name, addrs)
	if err != nil {
		return r, err
	}
	r.ID, r.Life, r.Ready, r.Members[0].Said = id, id, true, 1
	return r, nil
}

// Joined returns a region that a home has admitted.
func Joined(theirs Roster, id stamp.Life, seed string) (Region, error) {
	r := Region{Roster: theirs.Clone(), ID: id, Life: id, Seeds: []string{seed}, Joining: true}
	self := r.Member(id)
	if self == nil || id == r.Home {
		return r, errors.New("the primary region has not admitted this region")
	}
	r.Name, self.Said = self.Name, 1
	return r, nil
}

// Clone returns a copy that shares nothing that methods change.
func (r Region) Clone() Region {
	r.Roster, r.Unaware = r.Roster.Clone(), slices.Clone(r.Unaware)
	return r
}

// mostUnaware is how many are remembered: some never answer again.
const mostUnaware = 8

// NoteGone remembers the regions that have been given up since an earlier roster.
func (r *Region) NoteGone(before *Region) {
	if r.Out || r.ID != before.ID {
		r.Unaware = nil
		return
	}
	for _, m := range before.Others() {
		if r.Member(m.ID) == nil {
			r.Unaware = append(r.Unaware[max(0, len(r.Unaware)+1-mostUnaware):], m)
		}
	}
	r.forget(func(m Member) bool { return r.Named(m.Name) != nil }) // it is back
}

func (r *Region) forget(aware func(Member) bool) {
	if r.Unaware = slices.DeleteFunc(r.Unaware, aware); len(r.Unaware) == 0 {
		r.Unaware = nil
	}
}

// IsHome reports whether the region is named as the home. Writes says whether it has begun.
func (r *Region) IsHome() bool { return r.ID != 0 && !r.Out && r.Home == r.ID }

// Writes reports whether the region is the home, and has begun.
func (r *Region) Writes() bool { return r.IsHome() && r.Ready }

// Takes reports whether the region takes any writes.
func (r *Region) Takes() bool {
	if r.Merges {
		return !r.Out && !r.Joining && !r.Restored && !r.Regains
	}
	return r.Writes()
}

// Others returns the other regions that take part.
func (r *Region) Others() []Member {
	return slices.DeleteFunc(slices.Clone(r.Members), func(m Member) bool { return m.ID == r.ID })
}

// Lost notes that the region may have lost what it had acknowledged. A copy just fetches that again.
func (r *Region) Lost() {
	if (r.IsHome() || r.Merges && !r.Out) && !planted.On(planted.RestoredHomeGoesOn) {
		r.Restored, r.Ready = true, r.Ready && !r.IsHome()
	}
}

// Renew gives a region that was restored another life. Of what it is the home, it waits for what the others have. Where several write, it waits for its own
// writes, too: else it would push in front of its elements, and choose the IDs of a stream again, which no other region does.
func (r *Region) Renew() error {
	life, ok := r.nextLife(r.ID.Region())
	if !ok {
		return ErrNoLives
	}
	r.Life, r.Member(r.ID).Life, r.Restored = life, life, false
	r.Regains = r.Merges && !planted.On(planted.RestoredWritesAtOnce)
	if r.IsHome() {
		r.MoveHome(r.ID)
	}
	for i := range r.Homes {
		if h := &r.Homes[i]; h.Region == r.ID {
			h.moveTo(r.ID)
		}
	}
	return nil
}

// Resign has the region give itself up. There are others.
func (r *Region) Resign() {
	r.GiveUp(r.ID)
	r.stepAside(&r.Roster)
}

// Appoint names the home, and says whether all regions write what matches no pattern.
func (r *Region) Appoint(home stamp.Life, all bool) {
	if r.Home != home || r.All != all {
		r.Restored = r.Restored && (r.Merges || home == r.ID)
		r.MoveHome(home)
		r.All = all
	}
}

// SetAddrs says where the region is reached.
func (r *Region) SetAddrs(addrs []string) {
	if self := r.Member(r.ID); !r.Out && self != nil && !slices.Equal(self.Addrs, addrs) {
		self.Addrs, self.Said = addrs, self.Said+1
	}
}

// ErrOtherDatabase says that a region belongs to another database.
var ErrOtherDatabase = errors.New("it is a region of another database")

// Hear takes in the roster of another region, which has an ID and a life.
//
// Who was given up isn't listened to. Two that have given each other up have both written, and one must go: the one with the earlier home.
func (r *Region) Hear(theirs *Roster, from, life stamp.Life) error {
	if theirs.Database != r.Database {
		return ErrOtherDatabase
	}
	sender, self := r.Member(from), theirs.Member(r.ID)
	theyAreOver := r.isGone(from) || sender != nil && sender.Life > life
	weAreOver := theirs.isGone(r.ID) || self != nil && (self.Life > r.Life || self.Name != r.Name)
	switch {
	case r.Out, theirs.Member(from) == nil, theyAreOver && (!weAreOver || !theirs.outranks(&r.Roster)):
	case weAreOver:
		r.stepAside(theirs)
	default:
		r.learn(theirs)
	}
	return nil
}

// Recall has a region that hasn't written since it started go on from a later life of its own, if another one knows of one: it was put back to before the last
// time that it was restored. One that has written is given up then (Hear), so that two that run at once don't outbid each other for ever.
func (r *Region) Recall(theirs *Roster) {
	if self := theirs.Member(r.ID); !r.Out && theirs.Database == r.Database && self != nil && self.Name == r.Name && self.Life > r.Life {
		r.Life = self.Life
		r.learn(theirs)
		r.Lost()
	}
}

// HearOut is Hear for a region that says that it was given up. The roster is that of who has done so, whom this one may not know.
func (r *Region) HearOut(theirs *Roster, from, life stamp.Life) error {
	if theirs.Database != r.Database {
		return ErrOtherDatabase
	}
	switch sender, self := r.Member(from), theirs.Member(r.ID); {
	case r.Out:
	case sender == nil || sender.Life != life:
		r.forget(func(m Member) bool { return m.ID == from })
	case self != nil && self.Name == r.Name && self.Life <= r.Life && !r.isGone(theirs.Home):
		r.learn(theirs)
	case from == r.Home:
		r.stepAside(theirs)
	default:
		r.GiveUp(from)
	}
	return nil
}

func (r *Region) stepAside(theirs *Roster) {
	r.Roster, r.Out, r.Aside, r.Restored, r.Regains = theirs.Clone(), true, -1, false, false
}

func (r *Region) learn(theirs *Roster) {
	before := r.Clone()
	r.join(theirs)
	if r.Restored = r.Restored && (r.IsHome() || r.Merges); r.hasForgotten(&before) {
		r.Lost()
	}
}
