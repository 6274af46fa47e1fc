package remote

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/quorate/quorate/regions/roster"
)

// This file is the REST client behind "quorate manager database regions". A database can replicate
// to databases in other clusters. Each of them is a region, with its own Raft groups.

// Regions returns the status of a database's regions.
func (c *Client) Regions(ctx context.Context, database int) (*roster.Status, error) {
	now := &roster.Status{}
	return now, c.Ask(ctx, http.MethodGet, fmt.Sprintf("/v1/bdbs/%d/regions", database), nil, now)
}

// RegionSecret returns the secret that a new region needs to join a database.
func (c *Client) RegionSecret(ctx context.Context, database int) (string, error) {
	var out map[string]string
	err := c.Ask(ctx, http.MethodPost, fmt.Sprintf("/v1/bdbs/%d/regions/secret", database), nil, &out)
	return out["secret"], err
}

// OrderRegions runs a region action, such as promote or remove, and returns a description of the
// result.
func (c *Client) OrderRegions(ctx context.Context, database int, action string, fields map[string]string) (string, error) {
	var out map[string]string
	err := c.Ask(ctx, http.MethodPost, fmt.Sprintf("/v1/bdbs/%d/regions/%s", database, action), fields, &out)
	return out["description"], err
}

// RegionsTable formats the regions and their replication lag as a table, the local region first.
func RegionsTable(now *roster.Status) *Table {
	t := &Table{Columns: []string{"REGION", "ROLE", "REACHED", "LATE", "LACKS", "PROBLEM"}}
	for i, r := range now.Regions {
		reached, late, lacks := map[bool]string{true: "yes", false: "no"}[r.Reached], "?", "?"
		if i == 0 {
			reached = "here"
		}
		if r.Late >= 0 {
			late = fmt.Sprintf("%.1f s", float64(r.Late)/1000)
		}
		if r.Lacks >= 0 {
			lacks = strconv.FormatInt(r.Lacks, 10)
		}
		t.Rows = append(t.Rows, []string{r.Name, r.Role, reached, late, lacks, r.Problem})
	}
	return t
}

// HomesTable lists the primary region ("home") of each key pattern.
func HomesTable(now *roster.Status) *Table {
	t := &Table{Columns: []string{"KEYS", "HOME", "STATE"}}
	for _, h := range now.Homes {
		t.Rows = append(t.Rows, []string{h.Pattern, h.Region, map[bool]string{true: "writes", false: "waiting for other regions"}[h.Ready]})
	}
	return t
}
