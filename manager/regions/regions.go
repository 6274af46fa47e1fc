// Package regions handles API requests about the regions of a database: their status, and which one
// is the primary region. A [Watch] collects that status for health reports and metrics.
//
// The servers keep the membership and do the work, through the REGIONS command. A manager knows
// only its own cluster, and cannot rely on other managers, because a promotion is needed precisely
// when another cluster is lost.
package regions

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/regions/roster"
)

// Cluster is what the routes need of a manager.
type Cluster interface {
	Servers
	// Change edits the state, and returns the new one when it is stored.
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
}

// Servers gives access to the servers of the cluster's databases.
type Servers interface {
	// Reachable returns the responding members of a database, the preferred one first.
	Reachable(d *state.Database) []*state.Member
	// Command runs commands on a member and returns the replies.
	Command(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error)
}

// Routes returns the API routes for regions. The region secret grants read and write access to all
// data, so reading it requires the permission to update the database.
func Routes(c Cluster) []*route.Route {
	a := handlers{c}
	return []*route.Route{
		{Pattern: "GET /v1/bdbs/{uid}/regions", Right: access.ViewDatabases, Run: a.status},
		{Pattern: "POST /v1/bdbs/{uid}/regions/secret", Right: access.UpdateDatabase, Run: secret},
		{Pattern: "POST /v1/bdbs/{uid}/regions/{action}", Right: access.UpdateDatabase, Run: a.act},
	}
}

type handlers struct{ Cluster }

// database returns the request's database, or an error if it is not configured as a region.
func database(r *route.Request) (*state.Database, error) {
	d, err := r.Database()
	if err == nil && d.Wanted.Region.Name == "" {
		return nil, &state.Problem{Code: "no_regions", Text: d.Wanted.Name + " has no regions: set the field region, or pass --region NAME, to make it the first region", Missing: true}
	}
	return d, err
}

func (a handlers) run(r *route.Request, d *state.Database, commands ...[]any) (string, error) {
	return run(r.Context(), a, r.State, d, commands...)
}

// run runs commands on one member of a database, and returns the reply to the first.
func run(ctx context.Context, servers Servers, s *state.State, d *state.Database, commands ...[]any) (string, error) {
	at := servers.Reachable(d)
	if len(at) == 0 {
		return "", &state.Problem{Code: "node_away", Text: "no machine of " + d.Wanted.Name + " is responding", Busy: true}
	}
	texts, err := servers.Command(ctx, s, d, at[0], commands...)
	if err != nil {
		return "", &state.Problem{Code: "regions_refused", Text: strings.TrimPrefix(err.Error(), "REGIONS: ERR "), Busy: true}
	}
	return texts[0], nil
}

func (a handlers) status(r *route.Request) (any, error) { return a.readStatus(r) }

// readStatus asks the database of a request for the state of its regions.
func (a handlers) readStatus(r *route.Request) (*roster.Status, error) {
	d, err := database(r)
	if err != nil {
		return nil, err
	}
	text, err := a.run(r, d, []any{"REGIONS", "JSON"})
	if err != nil {
		return nil, err
	}
	var now *roster.Status
	if err := json.Unmarshal([]byte(text), &now); err != nil || now == nil {
		return nil, &state.Problem{Code: "regions_refused", Text: d.Wanted.Name + notRegion(d), Busy: true}
	}
	return now, nil
}

// notRegion explains why the servers of a database that is configured as a region report no
// regions.
func notRegion(d *state.Database) string {
	if d.Status == state.Active {
		return " has no regions: " + unfinishedLeave(d)
	}
	return " is not a region yet"
}

// unfinishedLeave describes an active database whose servers have left the regions, which the
// manager has not recorded.
func unfinishedLeave(d *state.Database) string {
	return fmt.Sprintf(`leaving the regions was interrupted; run "quorate manager database regions %s leave" again`, d.Wanted.Name)
}

func secret(r *route.Request) (any, error) {
	d, err := database(r)
	if err != nil {
		return nil, err
	}
	return map[string]string{"secret": d.Wanted.Region.Secret}, nil
}

// actionCommands returns the commands for the requested action, and the message to show on success.
// An empty message means that the server's reply is shown. own is this region's name.
func actionCommands(r *route.Request, own string) (commands [][]any, said string, err error) {
	var in struct {
		Region  string `json:"region"`
		Pattern string `json:"pattern"`
		Address string `json:"address"`
	}
	if len(r.Body) > 0 {
		if err := r.Decode(&in); err != nil {
			return nil, "", err
		}
	}
	switch action := r.PathValue("action"); {
	case action == "promote":
		return [][]any{{"REGIONS", "PROMOTE"}}, "", nil
	case action == "leave":
		return [][]any{{"REGIONS", "LEAVE"}, {"CONFIG", "SET", "quorate-region-secret", ""}}, "The database no longer has regions.", nil
	case action == "home" && in.Region != "":
		pattern := cmp.Or(in.Pattern, "*")
		return [][]any{{"REGIONS", "HOME", pattern, in.Region}}, homeMoved(pattern, in.Region), nil
	case action == "unhome" && in.Pattern != "":
		return [][]any{{"REGIONS", "UNHOME", in.Pattern}}, "The pattern " + in.Pattern + " was removed. No data was lost.", nil
	case action == "remove" && in.Region != "":
		return [][]any{{"REGIONS", "REMOVE", in.Region}}, "Region " + in.Region + " was removed.", nil
	case action == "join" && in.Address != "":
		return [][]any{{"REGIONS", "JOIN", own, in.Address}}, fmt.Sprintf("%s is syncing the data from %s and will become a secondary region.", own, in.Address), nil
	}
	return nil, "", state.Invalid("invalid_param", "invalid action: expected promote, leave, home or remove (with the field region), unhome (with pattern), or join (with address)")
}

func homeMoved(pattern, region string) string {
	const warning = " Warning: leases, time series, probabilistic types, vector sets and suggestions " +
		"refuse writes unless you assign a primary region to their keys."
	switch {
	case region == roster.All && pattern == "*":
		return "All regions now execute writes." + warning
	case region == roster.All:
		return "All regions now execute writes for " + pattern + "." + warning
	case pattern == "*":
		return region + " is now the primary region. No data was lost."
	}
	return region + " is now the primary region for " + pattern + ". No data was lost."
}

// otherWriters returns a sentence about the patterns that the primary region does not write alone,
// or "" if there are none.
func (a handlers) otherWriters(r *route.Request) string {
	now, err := a.readStatus(r)
	if err != nil {
		return " Other regions may still write some patterns: the list could not be read (" + err.Error() + ")."
	}
	if len(now.Homes) == 0 {
		return ""
	}
	others := roster.WrittenElsewhere(now.Homes, now.Homes[len(now.Homes)-1].Region)
	if others == "" {
		return ""
	}
	return " Other regions still write these patterns: " + others + `. "unhome PATTERN" removes a pattern.`
}

// leaveTimeout limits the action leave, which a disconnected client does not cancel.
const leaveTimeout = 30 * time.Second

func (a handlers) act(r *route.Request) (any, error) {
	d, err := database(r)
	if err != nil {
		return nil, err
	}
	commands, said, err := actionCommands(r, d.Wanted.Region.Name)
	if err != nil {
		return nil, err
	}
	ctx := r.Context()
	if r.PathValue("action") == "leave" {
		// Skip REGIONS LEAVE if an interrupted request has already run it.
		if now, err := a.run(r, d, []any{"REGIONS", "JSON"}); err == nil && now == "null" {
			commands = commands[1:]
		}
		var cancel context.CancelFunc // the servers and the state both change, even if the client disconnects
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
		defer cancel()
	}
	reply, err := run(ctx, a, r.State, d, commands...)
	if err != nil {
		return nil, err
	}
	if said == "" {
		said = reply
	} else if command := commands[0]; command[1] == "HOME" && command[2] == "*" {
		said += a.otherWriters(r)
	}
	_, err = a.Change(ctx, r.Who.Name, func(s *state.State) ([]system.Event, error) {
		if now := s.Databases[d.ID]; now != nil && r.PathValue("action") == "leave" {
			now.Wanted.Region = state.Region{}
		}
		return []system.Event{{Type: events.RegionsChanged, Database: d.ID, Text: d.Wanted.Name + ": " + said}}, nil
	})
	if err != nil { // keep the message: a promotion reports possible data loss only once
		return nil, fmt.Errorf("%s However, the cluster could not record the change: %w", said, err)
	}
	return map[string]string{"description": said}, nil
}
