package remote

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quorate/quorate/regions/roster"
)

// Deleting one region affects the others. Scripts rely on "database delete --yes", so it is not
// refused. Instead the other regions are named, and one of them takes over the keys that only this
// region writes: otherwise they would lose its last writes, and refuse all further ones.

// beforeDeletingRegion warns about the other regions and hands over this region's keys, if the
// database is a region. Failures are only warnings.
func (c *Client) beforeDeletingRegion(ctx context.Context, id int, tell Notify) {
	var d struct {
		Name     string `json:"name"`
		Region   string `json:"region"`
		GUID     string `json:"crdt_guid"`
		Instance int    `json:"crdt_replica_id"`
		Status   string `json:"status"`
	}
	if err := c.Ask(ctx, http.MethodGet, fmt.Sprintf("/v1/bdbs/%d", id), nil, &d); err != nil || d.Region == "" {
		return
	}
	warn := func(format string, args ...any) { tell(Clean("Warning: " + fmt.Sprintf(format, args...))) }
	next := fmt.Sprintf(`run "quorate manager database regions DATABASE remove %s"`, d.Region)
	if d.GUID != "" {
		warn(`%s is instance %d of the Active-Active database %s. Only this instance is deleted; "crdb-cli crdb delete" deletes all.`, d.Name, d.Instance, d.GUID)
		next = fmt.Sprintf(`run "crdb-cli crdb remove-instance --crdb-guid %s --instance-id %d --force"`, d.GUID, d.Instance)
	}
	now, err := c.Regions(ctx, id)
	if err != nil && d.Status == "active" {
		warn("%s is region %s, and its other regions are unknown (%v). If there are any, %s in one of them.", d.Name, d.Region, err, next)
	}
	if err != nil || len(now.Regions) < 2 || now.Role == "given-up" {
		return
	}
	var others []string
	for _, r := range now.Regions[1:] {
		others = append(others, r.Name)
	}
	warn("%s is region %s of a database that also has these regions: %s.", d.Name, d.Region, strings.Join(others, ", "))
	if err := c.handOver(ctx, id, now, tell); err != nil {
		warn("no other region could take over (%v). Writes that only %s has are lost, and the others refuse writes of its keys until you run "+
			`"quorate manager database regions DATABASE promote --yes" in one of them.`, err, d.Region)
	}
	warn("the other regions report %s as unreachable until you %s in one of them.", d.Region, next)
}

// handOver makes another region the primary for this region's keys, without losing writes.
func (c *Client) handOver(ctx context.Context, id int, now *roster.Status, tell Notify) error {
	others := now.Regions[1:]
	ready := slices.IndexFunc(others, func(r roster.Row) bool { return r.Reached && r.Role != "joining" })
	successor := others[max(ready, 0)].Name
	for _, h := range now.Homes {
		if h.Region != now.Name {
			continue
		}
		said, err := c.OrderRegions(ctx, id, "home", map[string]string{"region": successor, "pattern": h.Pattern})
		if err != nil {
			return err
		}
		tell(Clean(said))
	}
	return nil
}
