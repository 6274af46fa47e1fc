package moment

import (
	"context"
	"maps"
	"slices"

	"github.com/quorate/quorate/fsm"
)

// Links returns the dependencies between the shards' entries, given each shard's steps in log
// order. The steps around a cut suffice, because the dependencies of much earlier entries are
// already satisfied.
//
// The messages of captures need no links: a restore omits their streams, and takes all definitions
// from one shard.
func Links(steps map[uint32][]Step) (all []Link) {
	return append(append(transactionLinks(steps), allKeysLinks(steps)...), migrationLinks(steps)...)
}

// linksAround returns the dependencies of the steps that scanAround found within ms milliseconds.
//
// If that scan began just after a takeover, the new owner's next #own looks like the takeover,
// because it lists the same slots. So a migration lowers the cut only if earlier steps confirm it.
func (a *Archive) linksAround(ctx context.Context, m Moment, ms int64, steps map[uint32][]Step, from map[uint32]uint64) ([]Link, error) {
	all, others := Links(steps), append(transactionLinks(steps), allKeysLinks(steps)...)
	byAll, byOthers := maps.Clone(m.Cut), maps.Clone(m.Cut)
	byAll.Lower(all)
	byOthers.Lower(others)
	if maps.Equal(byAll, byOthers) {
		return all, nil
	}
	wider, _, err := a.scanAround(ctx, &m, ms*scanGrowth)
	if err != nil {
		return nil, err
	}
	for id, log := range wider {
		wider[id] = append(slices.DeleteFunc(log, func(s Step) bool { return s.Index > from[id] }), steps[id]...)
	}
	return append(others, slices.DeleteFunc(migrationLinks(wider), func(l Link) bool { return l.Index <= from[l.Group] })...), nil
}

// entryRef identifies an entry in a shard's log.
type entryRef struct {
	group uint32
	index uint64
}

// excludeCommits lowers a cut to before the transactions whose write-backs are in an entry. A
// restore would otherwise complete them.
func (c Cut) excludeCommits(steps map[uint32][]Step, entry entryRef) {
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

// transactionLinks returns the dependencies of cross-shard transactions. Each of these phases
// depends on the previous one:
//
//  1. A participant locks its keys.
//  2. The coordinating shard commits (#borrow, with a #loan that names each lock's entry).
//  3. The participant applies the write-back (#back).
//  4. The coordinating shard drops the pending write-back (#paid).
//
// A #back with the number 0 only unlocks the keys, and has no dependency.
func transactionLinks(steps map[uint32][]Step) (all []Link) {
	type back struct {
		id     string
		lender uint32
	}
	ran, returned := map[string]entryRef{}, map[back]uint64{}
	for group, log := range steps {
		for _, s := range log {
			switch s.Word {
			case "#borrow":
				if _, twice := ran[s.ID]; !twice { // Only the first attempt executes.
					ran[s.ID] = entryRef{group, s.Index}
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
				if commit := ran[s.ID]; s.Number != 0 && commit.index != 0 {
					all = append(all, Link{group, s.Index, commit.group, commit.index})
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

// allKeysLinks returns the dependencies of commands on all keys, such as FLUSHALL. The shards'
// parts are linked in a ring, so a cut includes either all of them or none.
func allKeysLinks(steps map[uint32][]Step) (all []Link) {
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

// migrationLinks returns the dependencies of slot migrations. The new owner's takeover (#own)
// depends on the old owner's #seal. The entry in which the old owner drops its seal depends in turn
// on the takeover. A live shard may drop it earlier, because the slot map records the new owner,
// but the archive does not contain the slot map.
func migrationLinks(steps map[uint32][]Step) (all []Link) {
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
					if next := nextOwner(steps, group, without(sealed, s.Slots), since); next.index != 0 {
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

// lastSeal returns the last entry in log that sealed any slot that another shard takes over in own,
// or 0. It stops at the epoch of own, because later seals belong to later migrations.
func lastSeal(log []Step, own Step) (at uint64) {
	for _, s := range log {
		if s.Word == "#own" && s.Epoch >= own.Epoch {
			break
		}
		if s.Word == "#seal" && overlaps(s.Slots, own.Slots) {
			at = s.Index
		}
	}
	return at
}

// nextOwner returns the entry in which a shard other than from takes over any of the lost slots,
// with the lowest epoch above after. Its index is 0 if there is none.
func nextOwner(steps map[uint32][]Step, from uint32, lost *fsm.SlotSet, after uint64) (next entryRef) {
	first := uint64(1<<64 - 1)
	for group, log := range steps {
		for _, s := range log {
			if group != from && s.Word == "#own" && s.Epoch > after && s.Epoch < first && overlaps(s.Slots, lost) {
				first, next = s.Epoch, entryRef{group, s.Index}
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

func overlaps(a, b *fsm.SlotSet) bool {
	for i := range a {
		if a[i]&b[i] != 0 {
			return true
		}
	}
	return false
}
