package placement

import (
	"cmp"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
)

// Who votes in plain mode on several nodes. An even number of voters survives no more failures than one less and needs one
// more to agree; with two, each could stop the other. So there are 1, 3 or 5, and who would make the number even waits as a
// learner. Data nodes and witnesses count alike, but data nodes vote first: a witness can't serve when it wins.

// plainVoters returns the IDs of the nodes that are to vote in a group of plain mode, first those whose vote is needed
// most. now is the group's configuration, and first the node that is to lead. It is a pure function.
//
// Nodes that haven't failed come first, so that a vote isn't lost for long where another node can have it. One that comes
// back waits as a learner then, unless it has data and a witness has its vote.
//
// The way from one voter to three leads over two, of which each is needed. Whoever gives the votes first waits until both new
// voters have caught up.
func plainVoters(m *slots.Map, now []raft.Server, first string) []string {
	suffrage := map[string]int{} // 2: votes, 1: learns, 0: isn't there yet
	voting := 0
	for _, s := range now {
		suffrage[string(s.ID)] = 1
		if s.Suffrage == raft.Voter {
			suffrage[string(s.ID)] = 2
			if n := m.Nodes[string(s.ID)]; n == nil || !n.Leaving {
				voting++
			}
		}
	}
	var all []*slots.Node
	ready := 0 // have a vote or can get one
	for id, n := range m.Nodes {
		if n.Leaving {
			continue
		}
		all = append(all, n)
		if suffrage[id] == 2 || !n.Failed {
			ready++
		}
	}
	slices.SortFunc(all, func(a, b *slots.Node) int {
		return cmp.Or(yesFirst(a.ID == first, b.ID == first),
			yesFirst(!a.Failed, !b.Failed),
			yesFirst(!a.Witness, !b.Witness),
			cmp.Compare(suffrage[b.ID], suffrage[a.ID]),
			cmp.Compare(a.ID, b.ID))
	})
	// More voters than now only if there are nodes for all of them. But the place of a voter that has lost its disk is kept
	// until somebody can take it. That of one that leaves isn't: the others that could take it may all be away, and it would stay for
	// their sake.
	n := min(oddVoters(len(all)), max(oddVoters(ready), oddVoters(voting)))
	var ids []string
	for _, node := range all[:n] {
		ids = append(ids, node.ID)
	}
	return ids
}

// oddVoters returns how many of so many nodes vote.
func oddVoters(nodes int) int {
	switch {
	case nodes >= 5:
		return 5
	case nodes >= 3:
		return 3
	}
	return min(nodes, 1)
}

func yesFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
