package placement

import (
	"cmp"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
)

// In plain mode, a group has 1, 3 or 5 voters, and the remaining nodes are learners. An even number
// tolerates no more failures than one fewer but needs a larger majority, and with two voters either
// could block the other. Data nodes and witnesses count equally, but data nodes are preferred,
// because a witness that wins an election cannot serve.

// plainVoters returns the IDs of the nodes that should vote in a plain-mode group, in order of
// priority. now is the current configuration, and first is the designated leader.
//
// Live nodes are preferred, so that a failed node's vote soon moves to another node. When the
// failed node returns, it stays a learner, unless it has data and a witness holds the vote.
//
// Growing from one voter to three passes through two, where both are required. The caller must
// therefore wait until both new voters have caught up.
func plainVoters(m *slots.Map, now []raft.Server, first string) []string {
	suffrage := map[string]int{} // 2 for a voter, 1 for a learner, 0 for a non-member.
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
	ready := 0 // Nodes that vote or could vote.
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
	// Add voters only if there are enough nodes for all of them. Keep the seat of a voter that has
	// lost its disk until a node can take it. Do not keep the seat of a leaving voter: if all
	// candidates were down, it could never leave.
	n := min(oddVoters(len(all)), max(oddVoters(ready), oddVoters(voting)))
	var ids []string
	for _, node := range all[:n] {
		ids = append(ids, node.ID)
	}
	return ids
}

// oddVoters returns the number of voters for a number of nodes.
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
