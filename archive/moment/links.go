package moment

import "github.com/quorate/quorate/fsm"

// Links returns what entries of groups need of each other, by the steps of each in the order of its log. It is enough to have the steps around a cut:
// of what came long before the links hold anyway.
//
// The messages of captures need no links: a restore omits their streams, and takes all definitions
// from one shard.
func Links(steps map[uint32][]Step) (all []Link) {
	return append(append(loans(steps), together(steps)...), owners(steps)...)
}

// place is an entry of a group.
type place struct {
	group uint32
	index uint64
}

// excludeCommits lowers a cut to before the transactions whose write-backs are in an entry. A restore would
// otherwise complete them.
func (c Cut) excludeCommits(steps map[uint32][]Step, entry place) {
	written := map[string]bool{}
	for _, s := range steps[entry.group] {
		if s.Index == entry.index && s.Word == "#back" && s.Number != 0 {
			written[s.ID] = true
		}
	}
	for group, log := range steps {
		for _, s := range log {
			if s.Word == "#borrow" && written[s.ID] {
				c[group] = min(c[group], s.Index-1)
			}
		}
	}
}

// loans returns the links of transactions over several groups: the loan comes before the run at home, that before the return, and that before home
// has heard of it. What returns unchanged needs nothing.
func loans(steps map[uint32][]Step) (all []Link) {
	type back struct {
		id     string
		lender uint32
	}
	ran, returned := map[string]place{}, map[back]uint64{}
	for group, log := range steps {
		for _, s := range log {
			switch s.Word {
			case "#borrow":
				if _, twice := ran[s.ID]; !twice { // it runs only once
					ran[s.ID] = place{group, s.Index}
				}
			case "#back":
				if b := (back{s.ID, group}); returned[b] == 0 {
					returned[b] = s.Index
				}
			}
		}
	}
	for group, log := range steps {
		for _, s := range log {
			switch s.Word {
			case "#loan":
				all = append(all, Link{group, s.Index, s.Group, s.Number})
			case "#back":
				if home := ran[s.ID]; s.Number != 0 && home.index != 0 {
					all = append(all, Link{group, s.Index, home.group, home.index})
				}
			case "#paid":
				if at := returned[back{s.ID, s.Group}]; at != 0 {
					all = append(all, Link{group, s.Index, s.Group, at})
				}
			}
		}
	}
	return all
}

// together returns the links of commands about all keys, such as FLUSHALL: no group has a part of one without all the others.
func together(steps map[uint32][]Step) (all []Link) {
	type part struct {
		group       uint32
		first, last uint64
	}
	parts := map[[2]string][]*part{}
	for group, log := range steps {
		for _, s := range log {
			if s.Word != "#held" && s.Word != "#swapdb" {
				continue
			}
			name := [2]string{s.Word, s.ID}
			if of := parts[name]; len(of) > 0 && of[len(of)-1].group == group {
				of[len(of)-1].last = s.Index
			} else {
				parts[name] = append(of, &part{group, s.Index, s.Index})
			}
		}
	}
	for _, of := range parts {
		for i, p := range of {
			next := of[(i+1)%len(of)]
			all = append(all, Link{p.group, p.first, p.group, p.last}, Link{p.group, p.first, next.group, next.last})
		}
	}
	return all
}

// owners returns the links of slots that change their group. The one that gives them up seals them before the other one serves them. And it keeps
// the seal until then: it may forget it earlier, as the slot map knows where they are, but that isn't in the archive.
func owners(steps map[uint32][]Step) (all []Link) {
	for group, log := range steps {
		epoch, sealed, since := uint64(0), &fsm.SlotSet{}, uint64(0)
		for _, s := range log {
			switch s.Word {
			case "#seal":
				if *sealed == (fsm.SlotSet{}) {
					since = epoch
				}
				sealed.Join(s.Slots)
			case "#own":
				for other, of := range steps {
					if at := lastSeal(of, s); other != group && at != 0 {
						all = append(all, Link{group, s.Index, other, at})
					}
				}
				if s.Whole && s.Number != 0 {
					if next := heir(steps, group, without(sealed, s.Slots), since); next.index != 0 {
						all = append(all, Link{group, s.Index, next.group, next.index})
					}
					sealed = &fsm.SlotSet{}
				}
				epoch = max(epoch, s.Epoch)
			}
		}
	}
	return all
}

// lastSeal returns the entry by which a group has given up slots that another one serves since own; 0: there is none. What it sealed when it had
// them again belongs to a later epoch.
func lastSeal(log []Step, own Step) (at uint64) {
	for _, s := range log {
		if s.Word == "#own" && s.Epoch >= own.Epoch {
			break
		}
		if s.Word == "#seal" && meets(s.Slots, own.Slots) {
			at = s.Index
		}
	}
	return at
}

// heir returns the entry by which the next group serves slots that one has lost after an epoch. An index of 0: there is none.
func heir(steps map[uint32][]Step, from uint32, lost *fsm.SlotSet, after uint64) (next place) {
	first := uint64(1<<64 - 1)
	for group, log := range steps {
		for _, s := range log {
			if group != from && s.Word == "#own" && s.Epoch > after && s.Epoch < first && meets(s.Slots, lost) {
				first, next = s.Epoch, place{group, s.Index}
			}
		}
	}
	return next
}

func without(a, b *fsm.SlotSet) *fsm.SlotSet {
	rest := *a
	for i := range rest {
		rest[i] &^= b[i]
	}
	return &rest
}

func meets(a, b *fsm.SlotSet) bool {
	for i := range a {
		if a[i]&b[i] != 0 {
			return true
		}
	}
	return false
}
