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

// Layout is what CLUSTER STATE says.
type Layout struct {
	Mode      string `json:"mode"` // cluster or plain
	Complete  string `json:"complete"`
	Reason    string `json:"reason"`
	Placement string `json:"placement"` // of the leaders that somebody has chosen: dense or sparse
	Nodes     []Node `json:"nodes"`
	Groups    []struct {
		ID    int `json:"id"`
		Slots []struct {
			First int `json:"first"`
			Last  int `json:"last"`
		} `json:"slots"`
		Leader    string    `json:"leader"`
		Preferred string    `json:"preferred"` // who is to lead
		Keys      int64     `json:"keys"`
		Bytes     int64     `json:"bytes"`
		Members   []Replica `json:"members"`
		// NoMajority is since when most members are away, Unix ms; 0: they aren't.
		NoMajority int64 `json:"no_majority_since_ms"`
	} `json:"groups"`
	Moves []struct {
		State string `json:"state"`
		Left  int    `json:"slots_left"`
		Total int    `json:"slots_total"`
	} `json:"moves"`
}

// Replica is what a node has of a shard.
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

// Ask asks a server how its database is.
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

// Node returns the ID that the member at an address has in its database, "" if it isn't there.
func (l *Layout) Node(address string) string {
	for _, n := range l.Nodes {
		if n.Address == address {
			return n.ID
		}
	}
	return ""
}

// State returns how far a node is that gives up its replicas: member, draining, drained or leaving.
func (l *Layout) State(node string) string {
	for _, n := range l.Nodes {
		if n.ID == node {
			return n.State
		}
	}
	return ""
}

// Role returns what a node is: master, replica or witness; "" if it isn't there.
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

// Has reports whether a node has the data of the first group, but for the last moment, and of the others that it is to have.
func (l *Layout) Has(node string) bool {
	if l.Mode == "cluster" {
		return l.Up(node) && l.copied(node)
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

// Filled returns how much of the data of its groups a node has that has so many bytes, in percent: 100 if it lacks only the last moment. How many
// entries of the log it lacks doesn't say that: one can have a megabyte.
func (l *Layout) Filled(node string, bytes int64) int {
	total := int64(0)
	for _, g := range l.Groups {
		if slices.ContainsFunc(g.Members, func(one Replica) bool { return one.Node == node }) {
			total += g.Bytes
		}
	}
	if bytes >= total-total/20-lastMoment {
		return 100
	}
	return int(100 * bytes / total)
}

// lastMoment is how many bytes may be written while two nodes are asked.
const lastMoment = 16 << 20

// copied reports whether a node of a cluster has the data that it is to have. Where groups have all their replicas it gets some when others
// leave, who wait for that.
func (l *Layout) copied(node string) bool {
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

// BehindByWrites is how many entries of the log a replica may lack that only is as far as the writes of this moment.
const BehindByWrites = 10_000

// Count returns among how many groups the slots are divided.
func (l *Layout) Count() int {
	n := 0
	for _, g := range l.Groups {
		if len(g.Slots) > 0 {
			n++
		}
	}
	return n
}

// Moving returns how many slots are on their way, of how many.
func (l *Layout) Moving() (left, total int) {
	for _, mv := range l.Moves {
		if mv.State == "moving" || mv.State == "paused" {
			left, total = left+mv.Left, total+mv.Total
		}
	}
	return left, total
}

// Placed reports whether the leaders of shards are together, or spread over all nodes that are up.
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
	case led < 2: // it may be anywhere
		return true
	case dense:
		return settled && most == led
	}
	return settled && most <= (led+len(leads)-1)/len(leads)
}

// Led reports whether every group has a leader whom a majority answers. One that has just lost it doesn't know that yet.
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

// Lost reports whether a group has no majority any more.
func (l *Layout) Lost() bool {
	for _, g := range l.Groups {
		if g.NoMajority != 0 {
			return true
		}
	}
	return false
}

// UsedMemory reads how many bytes of data a server has from its INFO, 0 if that doesn't say it.
func UsedMemory(info string) int64 {
	for line := range strings.Lines(info) {
		if text, ok := strings.CutPrefix(line, "used_memory:"); ok {
			n, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64) // the server has written it
			return n
		}
	}
	return 0
}
