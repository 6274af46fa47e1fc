package slots

import (
	"slices"
	"strconv"
	"strings"
)

// A node can rejoin a group that it has left. The votes and acknowledged entries of its earlier
// replica were deleted with that replica's files, so Raft must treat the new replica as a different
// member. Each replica is thus a new incarnation ("life") of the node in that group, which the map
// counts in Group.Removed.
//
// A member's Raft ID is its node ID, followed from the second incarnation on by a dot and the
// incarnation number. Peer messages also carry the incarnation (GroupNumber), so a message for an
// old one never reaches a new one.

// maxIncarnation is the highest incarnation that fits into a GroupNumber.
const maxIncarnation = 1 << 8

// groupBits is the number of low bits of a GroupNumber that hold the group ID.
const groupBits = 24

// Life returns the incarnation of a node's current or next replica of the group, starting at 1.
func (g *Group) Life(node string) int {
	life := 1
	for _, id := range g.Removed {
		if id == node {
			life++
		}
	}
	return life
}

// Had reports whether the given incarnation of a node has been removed from the group.
func (g *Group) Had(node string, life int) bool { return g.Life(node) > life }

// mayReturn reports whether a node has an incarnation number left to rejoin the group.
func (g *Group) mayReturn(node string) bool { return g.Life(node) <= maxIncarnation }

// Servers returns the Raft IDs of g.Members.
func (g *Group) Servers() []string {
	ids := make([]string, len(g.Members))
	for i, node := range g.Members {
		ids[i] = ServerID(node, g.Life(node))
	}
	return ids
}

// ServerID returns the Raft ID of an incarnation of a node.
func ServerID(node string, life int) string {
	if life <= 1 {
		return node
	}
	return node + "." + strconv.Itoa(life)
}

// NodeOf returns the node ID in a ServerID.
func NodeOf(server string) string {
	node, _, _ := strings.Cut(server, ".")
	return node
}

// LifeOf returns the incarnation in a ServerID.
func LifeOf(server string) int {
	_, number, later := strings.Cut(server, ".")
	if life, err := strconv.Atoi(number); later && err == nil {
		return life
	}
	return 1
}

// GroupNumber combines a group ID and an incarnation into the number that addresses a replica in
// peer messages. For the first incarnation it equals the group ID, as earlier releases expect.
func GroupNumber(group uint32, life int) uint32 { return group | uint32(life-1)<<groupBits }

// GroupAndLife is the inverse of GroupNumber.
func GroupAndLife(number uint32) (group uint32, life int) {
	return number & (1<<groupBits - 1), int(number>>groupBits) + 1
}

// forgetRemoved deletes the incarnation records of a node that is dropped from Map.Gone. It
// modifies m, which must be a copy that no reader has seen yet (unpublished).
func (m *Map) forgetRemoved(node string) {
	for _, g := range m.Groups {
		g.Removed = slices.DeleteFunc(g.Removed, func(id string) bool { return id == node })
	}
}
