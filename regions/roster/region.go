package roster

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/fsm/stamp"
)

// This file has the state transitions of one region in multi-region replication. No Raft group
// spans regions, so each keeps its own copy of the membership (Roster), and merges those that
// arrive in heartbeats. Home is the primary region, which executes the writes. Merges means that
// several regions write (active-active). A region that may have lost writes starts a new
// incarnation ("life"), so that its new writes cannot be mistaken for the lost ones.

// Region is one region's copy of the membership, together with its local state.
type Region struct {
	Roster
	ID   stamp.Life `json:"id"` // 0: the database has no regions
	Name string     `json:"name"`
	// Life is the current incarnation. It changes when the region recovers from lost writes.
	Life  stamp.Life `json:"life"`
	First bool       `json:"first,omitempty"` // This region had the data before there were regions.
	Seeds []string   `json:"seeds,omitempty"` // Addresses supplied by the operator.

	// Joining means that the initial copy of the data is not complete.
	Joining bool `json:"joining,omitempty"`
	// Restored means that this writing region may have lost writes. It must contact all other
	// regions, and then starts a new incarnation.
	Restored bool `json:"restored,omitempty"`
	// Regains means that it has started that incarnation, but must fetch the writes of its former
	// ones before it writes again.
	Regains bool `json:"regains,omitempty"`
	// Recovered identifies the server's last recovery from a minority that has been handled.
	Recovered string `json:"recovered,omitempty"`

	// Inherited lists the ended incarnations for which this region, as the primary region, has
	// verified that all regions have the same writes.
	Inherited []stamp.Life `json:"inherited,omitempty"`

	// Out means that this region was removed. Roster is then that of the remaining regions, and
	// Aside is the number of writes that they lack, or -1 until these are counted.
	Out   bool  `json:"out,omitempty"`
	Aside int64 `json:"aside,omitempty"`

	// Unaware lists removed regions that may not know of their removal. They keep getting
	// heartbeats, because two regions that have removed each other would otherwise never make
	// contact again.
	Unaware []Member `json:"unaware,omitempty"`
}

// Found creates the first region of a database, which is its primary region.
func Found(database, name string, addrs []string) (Region, error) {
	r := Region{Roster: Roster{Database: database}, Name: name, First: true}
	id, err := r.Admit(name, addrs)
	if err != nil {
		return r, err
	}
	r.ID, r.Life, r.Ready, r.Members[0].Said = id, id, true, 1
	return r, nil
}

// Joined returns the initial state of a region that the primary region has admitted.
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

// maxUnaware limits Region.Unaware, because some regions never reply again.
const maxUnaware = 8

// NoteGone adds the regions that were removed since before to Unaware.
func (r *Region) NoteGone(before *Region) {
	if r.Out || r.ID != before.ID {
		r.Unaware = nil
		return
	}
	for _, m := range before.Others() {
		if r.Member(m.ID) == nil {
			r.Unaware = append(r.Unaware[max(0, len(r.Unaware)+1-maxUnaware):], m)
		}
	}
	r.forget(func(m Member) bool { return r.Named(m.Name) != nil }) // It has rejoined.
}

func (r *Region) forget(aware func(Member) bool) {
	if r.Unaware = slices.DeleteFunc(r.Unaware, aware); len(r.Unaware) == 0 {
		r.Unaware = nil
	}
}

// IsHome reports whether this is the designated primary region, which may not be ready yet.
func (r *Region) IsHome() bool { return r.ID != 0 && !r.Out && r.Home == r.ID }

// Writes reports whether this is the primary region and is ready.
func (r *Region) Writes() bool { return r.IsHome() && r.Ready }

// Takes reports whether this region executes writes to any keys.
func (r *Region) Takes() bool {
	if r.Merges {
		return !r.Out && !r.Joining && !r.Restored && !r.Regains
	}
	return r.Writes()
}

// Others returns all members except this region.
func (r *Region) Others() []Member {
	return slices.DeleteFunc(slices.Clone(r.Members), func(m Member) bool { return m.ID == r.ID })
}

// Lost records that the region may have lost acknowledged writes. It has no effect on a secondary
// region, which simply fetches them again.
func (r *Region) Lost() {
	if r.IsHome() || r.Merges && !r.Out {
		r.Restored, r.Ready = true, r.Ready && !r.IsHome()
	}
}

// Renew starts a new incarnation of a restored region. For keys of which it is the primary region,
// it must catch up with the others again. If several regions write, it must also recover its own
// lost writes first. Otherwise it could push list elements ahead of its earlier ones, or generate
// the same stream IDs again.
func (r *Region) Renew() error {
	life, ok := r.nextIncarnation(r.ID.Region())
	if !ok {
		return ErrNoLives
	}
	r.Life, r.Member(r.ID).Life, r.Restored = life, life, false
	r.Regains = r.Merges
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

// Resign removes this region from the membership. There must be other members.
func (r *Region) Resign() {
	r.GiveUp(r.ID)
	r.markRemoved(&r.Roster)
}

// Appoint sets the primary region, and whether all regions write the keys that match no pattern.
func (r *Region) Appoint(home stamp.Life, all bool) {
	if r.Home != home || r.All != all {
		r.Restored = r.Restored && (r.Merges || home == r.ID)
		r.MoveHome(home)
		r.All = all
	}
}

// SetAddrs updates the addresses that this region announces.
func (r *Region) SetAddrs(addrs []string) {
	if self := r.Member(r.ID); !r.Out && self != nil && !slices.Equal(self.Addrs, addrs) {
		self.Addrs, self.Said = addrs, self.Said+1
	}
}

// ErrOtherDatabase says that a region belongs to another database.
var ErrOtherDatabase = errors.New("it is a region of another database")

// Hear merges the membership sent by the region with ID from and incarnation life. If that
// membership has removed or superseded this region, this region marks itself as removed.
//
// A removed or superseded sender is ignored. But if two regions have removed each other, both may
// have written and one must yield: the one whose primary region ranks lower (see outranks).
func (r *Region) Hear(theirs *Roster, from, life stamp.Life) error {
	if theirs.Database != r.Database {
		return ErrOtherDatabase
	}
	sender, self := r.Member(from), theirs.Member(r.ID)
	senderRemoved := r.isRemoved(from) || sender != nil && sender.Life > life
	selfRemoved := theirs.isRemoved(r.ID) || self != nil && (self.Life > r.Life || self.Name != r.Name)
	switch {
	case r.Out, theirs.Member(from) == nil, senderRemoved && (!selfRemoved || !theirs.outranks(&r.Roster)):
	case selfRemoved:
		r.markRemoved(theirs)
	default:
		r.learn(theirs)
	}
	return nil
}

// Recall adopts a later incarnation of this region if theirs lists one. That happens when the
// region was restored to a state that predates an earlier restore. Call it only if the region has
// not written since it started, or does not accept writes. Otherwise Hear removes the region, so
// that two running instances cannot keep superseding each other.
func (r *Region) Recall(theirs *Roster) {
	if self := theirs.Member(r.ID); !r.Out && theirs.Database == r.Database && self != nil && self.Name == r.Name && self.Life > r.Life {
		r.Life = self.Life
		r.learn(theirs)
		r.Lost()
	}
}

// HearOut is like Hear, for a sender that reports its own removal. theirs is the membership of the
// region that removed it, which this region may not know.
func (r *Region) HearOut(theirs *Roster, from, life stamp.Life) error {
	if theirs.Database != r.Database {
		return ErrOtherDatabase
	}
	switch sender, self := r.Member(from), theirs.Member(r.ID); {
	case r.Out:
	case sender == nil || sender.Life != life:
		// This region does not count that incarnation as a member. The sender knows of its removal,
		// and needs no more heartbeats.
		r.forget(func(m Member) bool { return m.ID == from })
	case self != nil && self.Name == r.Name && self.Life <= r.Life && !r.isRemoved(theirs.Home):
		// This region is still a member of theirs, whose primary region it has not removed.
		r.learn(theirs)
	case from == r.Home:
		// Two regions have taken over, and the one that this region follows has yielded. Its
		// secondary regions are removed with it.
		r.markRemoved(theirs)
	default:
		r.GiveUp(from)
	}
	return nil
}

func (r *Region) markRemoved(theirs *Roster) {
	r.Roster, r.Out, r.Aside, r.Restored, r.Regains = theirs.Clone(), true, -1, false, false
}

func (r *Region) learn(theirs *Roster) {
	before := r.Clone()
	r.merge(theirs)
	if r.Restored = r.Restored && (r.IsHome() || r.Merges); r.hasForgotten(&before) {
		r.Lost()
	}
}
