package moment

import (
	"cmp"
	"slices"
)

// Cut maps each shard to the index of the last log entry that a restore includes.
type Cut map[uint32]uint64

// Link is a causal dependency: a cut that includes entry Index of shard Group must also include
// entry Needs of shard Other. The two shards may be the same.
type Link struct {
	Group uint32
	Index uint64
	Other uint32
	Needs uint64
}

// Lower reduces c in place to the greatest cut that satisfies all links, so that no shard has
// received a message that its sender has not sent. That cut is unique, so the order of the links
// does not matter. A shard that is absent from c counts as including all of its entries.
func (c Cut) Lower(links []Link) {
	of := map[uint32][]Link{} // keyed by Other, sorted by Needs
	for _, l := range links {
		of[l.Other] = append(of[l.Other], l)
	}
	var look []uint32
	for id, all := range of {
		slices.SortFunc(all, func(a, b Link) int { return cmp.Compare(a.Needs, b.Needs) })
		look = append(look, id)
	}
	for len(look) > 0 {
		id := look[len(look)-1]
		look = look[:len(look)-1]
		has, there := c[id]
		if !there {
			continue
		}
		all := of[id]
		for len(all) > 0 && all[len(all)-1].Needs > has {
			l := all[len(all)-1]
			all = all[:len(all)-1]
			if n, there := c[l.Group]; there && n >= l.Index {
				c[l.Group] = l.Index - 1
				look = append(look, l.Group)
				has = c[id]
			}
		}
		of[id] = all
	}
}
