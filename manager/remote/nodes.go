package remote

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
)

// Remove removes a machine from the cluster. If wait is set, it waits until the machine is gone,
// and reports progress to percent (see awaitDrain).
func (c *Client) Remove(ctx context.Context, node int, wait bool, percent func(int, string)) error {
	if err := c.act(ctx, node, "remove"); err != nil || !wait {
		return err
	}
	return c.awaitDrain(ctx, node, percent, func(v *View) bool { return v.Nodes[node] == nil })
}

// progressing matches the reasons with which package control describes a step that finishes without
// intervention. The API has only this text to distinguish them from obstacles.
var progressing = regexp.MustCompile(`^(the witness on node \d+ is loading|waiting for all replicas` +
	`|node \d+ (has \d+% of|is becoming|is deleting|has not reported)|syncing data|synced \d+%|draining node` +
	`|(starting|stopping|removing|upgrading) the replica|rolling upgrade|failing over` +
	`|resharding|merging its shards|moving the primaries)`)

// Maintain turns a machine's maintenance mode on or off. If on and wait are set, it waits until
// every database has either moved off the machine or reported why it cannot. stays lists those
// reasons.
func (c *Client) Maintain(ctx context.Context, node int, on, wait bool, percent func(int, string)) (stays string, err error) {
	if !on {
		return "", c.act(ctx, node, "maintenance_off")
	}
	if err := c.act(ctx, node, "maintenance_on"); err != nil || !wait {
		return "", err
	}
	err = c.awaitDrain(ctx, node, percent, func(v *View) bool {
		why, moving := []string{}, false
		for _, d := range v.Databases {
			if v.has(node, d.ID) || v.hasEndpoint(node, d) {
				failed := v.failedServers(d)
				outage := d.unavailable() && d.Status != "pending"
				moving = moving || d.Reason == "" || progressing.MatchString(d.Reason) && !outage && failed == ""
				why = append(why, fmt.Sprintf("%s has not moved yet: %s", d.Name, d.Reason+failed))
			}
		}
		stays = Clean(strings.Join(why, "; "))
		return !moving
	})
	return stays, err
}

// hasEndpoint reports whether a machine is among a database's endpoints. Unlike the shards, these
// include its witness.
func (v *View) hasEndpoint(node int, d *Database) bool {
	for _, e := range d.Endpoints {
		for _, address := range e.Addresses {
			if v.at(address, e.Offset) == node {
				return true
			}
		}
	}
	return false
}

// failedServers describes a database's servers that do not run, each in parentheses.
func (v *View) failedServers(d *Database) string {
	var text strings.Builder
	for _, id := range v.NodeIDs() {
		for _, problem := range v.Nodes[id].Problems {
			if strings.HasPrefix(problem, fmt.Sprintf("database-%d-", d.ID)) {
				fmt.Fprintf(&text, " (node %d: %s)", id, problem)
			}
		}
	}
	return text.String()
}

func (c *Client) act(ctx context.Context, node int, action string) error {
	return c.Ask(ctx, http.MethodPost, fmt.Sprintf("/v1/nodes/%d/actions/%s", node, action), nil, nil)
}

// awaitDrain polls the cluster until done returns true. It calls percent with the percentage of
// replicas that have left the machine, and the reason for any delay.
func (c *Client) awaitDrain(ctx context.Context, node int, percent func(int, string), done func(*View) bool) error {
	most, last := 0, -1
	return await(ctx, func(string) {}, func() (bool, string, error) {
		v, err := c.Look(ctx)
		var r *Refusal
		if errors.As(err, &r) && r.Code == "node_not_in_cluster" {
			return true, "", nil // the client is connected to the removed machine
		}
		if err != nil {
			return false, "", err
		}
		left, why := 0, ""
		for _, s := range v.Shards {
			if s.Node == strconv.Itoa(node) {
				left++
				why = v.database(s.Database).reason()
			}
		}
		most = max(most, left)
		if now := 100 - 100*left/max(1, most); now != last || why != "" {
			last = now
			percent(now, Clean(why))
		}
		return done(v), "", nil
	})
}

func (d *Database) reason() string {
	if d == nil || d.Reason == "" {
		return ""
	}
	return d.Name + ": " + d.Reason
}

// FindMachine returns the number of the machine with a host name or address. A number, which may
// follow "machine:" or "node:", is returned as it is.
func (c *Client) FindMachine(ctx context.Context, which string) (int, error) {
	if id, err := strconv.Atoi(strings.TrimPrefix(strings.TrimPrefix(which, "machine:"), "node:")); err == nil {
		return id, nil
	}
	var nodes map[int]*Node
	if err := c.Ask(ctx, http.MethodGet, "/v1/nodes/status", nil, &nodes); err != nil {
		return 0, err
	}
	var found []int
	for id, n := range nodes {
		if strings.EqualFold(n.Host, which) || n.Address == which || n.Where() == which {
			found = append(found, id)
		}
	}
	if len(found) != 1 {
		return 0, fmt.Errorf("%d machines have this name or address: use a number from \"quorate manager machine list\"", len(found))
	}
	return found[0], nil
}

// SetZone changes a machine's zone, and passes the manager's warnings to tell.
func (c *Client) SetZone(ctx context.Context, node int, zone string, tell Notify) error {
	var answer struct {
		Notices []string `json:"notices"`
	}
	err := c.Ask(ctx, http.MethodPut, fmt.Sprint("/v1/nodes/", node), map[string]string{"rack_id": zone}, &answer)
	for _, notice := range answer.Notices {
		tell(Clean(notice))
	}
	return err
}

// ZoneWarning returns a warning if the machine that was asked has no zone although others have one.
func (v *View) ZoneWarning() string {
	for _, n := range v.Nodes {
		if here := v.Nodes[v.Here]; here != nil && here.Zone == "" && n.Zone != "" {
			return fmt.Sprintf("Warning: this machine has no zone, although other machines have one. To set it, run: quorate manager machine zone %d ZONE", v.Here)
		}
	}
	return ""
}
