package remote

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

// This file is the client side of "quorate manager recover". An operator needs it when so many
// machines are permanently lost that a database, or the managers' own state, can never regain a
// Raft majority. The recovery continues from a surviving replica, which can lose acknowledged
// writes, so its plan can be shown first.

// Recovery is the managers' plan for recovering from the permanent loss of a majority.
type Recovery struct {
	Needed    bool  `json:"needed"`
	Renews    bool  `json:"renews_cluster"` // the cluster continues without the machines in Away
	Away      []int `json:"nodes_away"`
	From      int   `json:"state_of_node"`
	Databases []struct {
		Name    string `json:"name"`
		Outcome string `json:"outcome"` // served, recovered, lost or undecided
		Reason  string `json:"reason"`
		Node    int    `json:"node_uid"` // the machine whose replica is recovered
	} `json:"databases"`
}

const recoverPath = "/v1/bootstrap/recover_cluster"

// PlanRecovery asks what a recovery would do. It changes nothing.
func (c *Client) PlanRecovery(ctx context.Context) (*Recovery, error) {
	r := &Recovery{}
	return r, c.Ask(ctx, http.MethodPost, recoverPath+"?dry_run", nil, r)
}

// alreadyRecovering reports whether a request was refused because a recovery is in progress.
func alreadyRecovering(err error) bool {
	var r *Refusal
	return errors.As(err, &r) && r.Code == "already_recovering"
}

// Recover makes the cluster and its databases continue without the permanently lost machines, and
// passes a description of the plan to tell. If wait is set, it waits until the recovery ends.
func (c *Client) Recover(ctx context.Context, wait bool, tell Notify) error {
	r := &Recovery{}
	err := c.Ask(ctx, http.MethodPost, recoverPath, nil, r)
	switch {
	case err == nil:
		tell(r.Describe())
	case !alreadyRecovering(err): // a recovery that was started earlier is awaited below
		return err
	}
	if !wait {
		return nil
	}
	return await(ctx, tell, func() (bool, string, error) {
		var b bootstrap
		if err := c.Ask(ctx, http.MethodGet, "/v1/bootstrap", nil, &b); err != nil {
			return false, "", err
		}
		if b.Status.State == "error" {
			return false, "", &Refusal{Code: b.Status.Code, Text: b.Status.Details.Text}
		}
		if b.Status.State != "completed" {
			return false, strings.ReplaceAll(b.Status.State, "_", " "), nil
		}
		var all []*Database
		if err := c.Ask(ctx, http.MethodGet, "/v1/bdbs", nil, &all); err != nil {
			return false, "", err
		}
		for _, d := range all {
			if d.Status == "recovery" {
				return false, strings.TrimSuffix("recovering "+d.Name+": "+d.Reason, ": "), nil
			}
		}
		return true, "", nil
	})
}

// Describe explains what the recovery will do, and which data will be lost.
func (r *Recovery) Describe() string {
	var text strings.Builder
	if r.Renews {
		var away []string
		for _, id := range r.Away {
			away = append(away, fmt.Sprint("machine ", id))
		}
		fmt.Fprintf(&text, "A majority of the machines is unreachable. The cluster will continue without %s, using the state stored on machine %d.\n", strings.Join(away, " and "), r.From)
	}
	for _, d := range r.Databases {
		switch d.Outcome {
		case "served":
			fmt.Fprintf(&text, "%s: stays available; no data is lost.\n", Clean(d.Name))
		case "recovered":
			fmt.Fprintf(&text, "%s: will be recovered from the replica on machine %d. Writes that only the other replicas had will be lost, even acknowledged ones.\n", Clean(d.Name), d.Node)
		case "undecided":
			fmt.Fprintf(&text, "%s: left unchanged because %s.\n", Clean(d.Name), Clean(d.Reason))
		default:
			fmt.Fprintf(&text, "%s: no remaining machine has its data. It stays unavailable until its machines return or you delete it.\n", Clean(d.Name))
		}
	}
	if !r.Needed {
		return strings.TrimSpace(text.String())
	}
	text.WriteString("If the other machines can return with their disks, start them instead, and no data is lost. If a machine returns after the recovery, its old data is kept but not served.")
	return text.String()
}
