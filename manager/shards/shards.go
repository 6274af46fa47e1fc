// Package shards reads the shard layout of a database from CLUSTER STATE: how the keys are divided,
// which nodes hold each shard, and which node is its primary.
package shards

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/manager/place"
)

// Layout is the parsed reply to CLUSTER STATE. Groups are Raft groups, and Moves are slot
// migrations.
type Layout struct {
	Mode      string `json:"mode"` // cluster or plain
	Complete  string `json:"complete"`
	Reason    string `json:"reason"`
	Placement string `json:"placement"` // the configured placement of primaries: dense or sparse
	Nodes     []Node `json:"nodes"`
	Groups    []struct {
		ID    int `json:"id"`
		Slots []struct {
			First int `json:"first"`
			Last  int `json:"last"`
		} `json:"slots"`
		Leader    string    `json:"leader"`
		Preferred string    `json:"preferred"` // the preferred leader
		Keys      int64     `json:"keys"`
		Bytes     int64     `json:"bytes"`
		Members   []Replica `json:"members"`
		// NoMajority is when the group lost its majority, in Unix milliseconds, or 0 if it has one.
		NoMajority int64 `json:"no_majority_since_ms"`
	} `json:"groups"`
	Moves []struct {
		State string `json:"state"`
		Left  int    `json:"slots_left"`
		Total int    `json:"slots_total"`
	} `json:"moves"`
}

// Replica is a node's replica of a shard. Behind is its lag in log entries.
type Replica struct {
	Node   string `json:"node"`
	Voter  bool   `json:"voter"`
	Up     bool   `json:"up"`
	Behind uint64 `json:"behind"`
}

// Node is one of the database's servers.
type Node struct {
	ID       string `json:"id"`
	Address  string `json:"address"`
	PeerPort int    `json:"peer_port"`
	Role     string `json:"role"`
	Up       bool   `json:"up"`
	State    string `json:"state"`
}

// Ask fetches the layout from a server.
func Ask(ctx context.Context, c *redis.Client) (*Layout, error) {
	text, err := c.Do(ctx, "CLUSTER", "STATE").Text()
	if err != nil {
		return nil, err
	}
	return Parse(text)
}

// Parse reads the reply to CLUSTER STATE.
func Parse(text string) (*Layout, error) {
	l := &Layout{}
	if err := json.Unmarshal([]byte(text), l); err != nil {
		return nil, fmt.Errorf("read CLUSTER STATE: %w", err)
	}
	return l, nil
}

// Node returns the ID of the node at an address, or "" if there is none.
func (l *Layout) Node(address string) string {
	for _, n := range l.Nodes {
		if n.Address == address {
			return n.ID
		}
	}
	return ""
}

// State returns a node's membership state (member, draining, drained or leaving), or "" for an
// unknown node.
func (l *Layout) State(node string) string {
	for _, n := range l.Nodes {
		if n.ID == node {
			return n.State
		}
	}
	return ""
}

// Role returns a node's role (master, replica or witness), or "" for an unknown node.
func (l *Layout) Role(node string) string {
	for _, n := range l.Nodes {
		if n.ID == node {
			return n.Role
		}
	}
	return ""
}

// Up reports whether a node can be reached.
func (l *Layout) Up(node string) bool {
	return slices.ContainsFunc(l.Nodes, func(n Node) bool { return n.ID == node && n.Up })
}

// Has reports whether all of a node's replicas are up and have caught up to within BehindByWrites.
// In plain mode, they must include a replica of group 1.
func (l *Layout) Has(node string) bool {
	if l.Mode == "cluster" {
		return l.Up(node) && l.caughtUp(node)
	}
	first := false
	for _, g := range l.Groups {
		for _, one := range g.Members {
			if one.Node != node {
				continue
			}
			if !one.Up || one.Behind > BehindByWrites {
				return false
			}
			first = first || g.ID == 1
		}
	}
	return first
}

// Filled estimates the progress of a node's initial sync in percent, from the bytes that it holds.
// It returns 100 if the node lacks at most 5% plus inFlightBytes. The lag in log entries would be a
// poor measure, because a single entry can hold a megabyte.
func (l *Layout) Filled(node string, bytes int64) int {
	total := int64(0)
	for _, g := range l.Groups {
		if slices.ContainsFunc(g.Members, func(one Replica) bool { return one.Node == node }) {
			total += g.Bytes
		}
	}
	if bytes >= total-total/20-inFlightBytes {
		return 100
	}
	return int(100 * bytes / total)
}

// inFlightBytes allows for writes that arrive between querying two nodes.
const inFlightBytes = 16 << 20

// caughtUp reports, for cluster mode, whether all shards have enough replicas and those on the node
// have caught up. The node may have none yet: if all shards are fully replicated, it receives
// replicas only when other nodes leave, and those nodes wait for the transfer.
func (l *Layout) caughtUp(node string) bool {
	members := 0
	for _, n := range l.Nodes {
		if n.State == "member" {
			members++
		}
	}
	for _, g := range l.Groups {
		if g.ID == 0 {
			continue
		}
		if len(g.Members) < min(place.Copies, members) {
			return false
		}
		for _, one := range g.Members {
			if one.Node == node && (!one.Up || one.Behind > BehindByWrites) {
				return false
			}
		}
	}
	return true
}

// BehindByWrites is the lag, in log entries, up to which a replica counts as caught up.
const BehindByWrites = 10_000

// Count returns the number of shards that own slots.
func (l *Layout) Count() int {
	n := 0
	for _, g := range l.Groups {
		if len(g.Slots) > 0 {
			n++
		}
	}
	return n
}

// Moving returns the remaining and total number of slots in running or paused migrations.
func (l *Layout) Moving() (left, total int) {
	for _, mv := range l.Moves {
		if mv.State == "moving" || mv.State == "paused" {
			left, total = left+mv.Left, total+mv.Total
		}
	}
	return left, total
}

// Placed reports whether every shard is led by its preferred node, and the primaries are all on one
// node (if dense) or spread evenly over the available nodes.
func (l *Layout) Placed(dense bool) bool {
	leads := map[string]int{}
	for _, n := range l.Nodes {
		if n.Up && n.State == "member" && n.Role != "witness" {
			leads[n.ID] = 0
		}
	}
	most, led, settled := 0, 0, true
	for _, g := range l.Groups {
		if len(g.Slots) == 0 {
			continue
		}
		led++
		leads[g.Leader]++
		most, settled = max(most, leads[g.Leader]), settled && g.Leader == g.Preferred
	}
	switch {
	case led < 2: // a single primary satisfies either placement
		return true
	case dense:
		return settled && most == led
	}
	return settled && most <= (led+len(leads)-1)/len(leads)
}

// Led reports whether every group has a leader and a majority of voters that are up. It checks both
// because a leader does not notice the loss of its majority immediately.
func (l *Layout) Led() bool {
	for _, g := range l.Groups {
		voters, up := 0, 0
		for _, one := range g.Members {
			if one.Voter {
				voters++
			}
			if one.Voter && one.Up {
				up++
			}
		}
		if g.Leader == "" || 2*up <= voters {
			return false
		}
	}
	return len(l.Groups) > 0
}

// Lost reports whether any group has lost its majority.
func (l *Layout) Lost() bool {
	for _, g := range l.Groups {
		if g.NoMajority != 0 {
			return true
		}
	}
	return false
}

// UsedMemory returns used_memory from an INFO reply, or 0 if the field is missing.
func UsedMemory(info string) int64 {
	for line := range strings.Lines(info) {
		if text, ok := strings.CutPrefix(line, "used_memory:"); ok {
			n, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64) // the server always sends a number
			return n
		}
	}
	return 0
}
