package logs

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// SLOWLOG GET covers only one server. This file merges the slow logs of all servers of a database,
// newest first, so that the result does not depend on where clients connect.

// Slow is an entry of a slow log.
type Slow struct {
	Time     time.Time `json:"time"`
	Duration int64     `json:"duration"` // µs
	Command  []string  `json:"command"`  // truncated as in SLOWLOG
	Client   string    `json:"client"`   // address
	Name     string    `json:"client_name"`
	Machine  int       `json:"node_uid,string"` // the machine whose server logged it
}

const (
	defaultSlow = 100
	maxSlow     = 1000
)

// slow answers GET /v1/bdbs/{uid}/slowlog.
func (a handlers) slow(r *route.Request) (any, error) {
	d, asked, err := members(r)
	if err != nil {
		return nil, err
	}
	limit, err := number(r, "limit", 1, defaultSlow, maxSlow)
	if err != nil {
		return nil, err
	}
	search := strings.ToLower(r.URL.Query().Get("search"))
	found := make([][]Slow, len(asked))
	failed := each(r.Context(), asked, func(ctx context.Context, i int, at *state.Member) (err error) {
		found[i], err = a.SlowCommands(ctx, d, at, maxSlow)
		return err
	})
	for i, at := range asked {
		found[i] = mergeForwarded(found[i], r.State.HostOf(d, at), found)
	}
	all := slices.DeleteFunc(slices.Concat(found...), func(c Slow) bool { return !c.matches(search) })
	slices.SortStableFunc(all, func(a, b Slow) int { return b.Time.Compare(a.Time) })
	return map[string]any{"commands": append([]Slow{}, all[:min(limit, len(all))]...), "total": len(all), "unanswered": failed}, nil
}

// mergeForwarded returns the log of the server at address without the commands that it forwarded.
// At a threshold of 0, that server logs them with their client but no duration, and the executing
// server logs them with address as the client. The latter entries, in all, get the real client.
func mergeForwarded(own []Slow, address string, all [][]Slow) []Slow {
	const maxSkew = 2 * time.Second // SLOWLOG has whole seconds, from two clocks
	own = slices.Clone(own)
	for _, log := range all {
		for i := range log {
			executed := &log[i]
			if executed.Client != address {
				continue
			}
			at := slices.IndexFunc(own, func(c Slow) bool {
				return c.Duration == 0 && c.Time.Sub(executed.Time).Abs() <= maxSkew && slices.Equal(c.Command, executed.Command)
			})
			if at >= 0 {
				executed.Client, executed.Name = own[at].Client, own[at].Name
				own = slices.Delete(own, at, at+1)
			}
		}
	}
	return own
}

// matches reports whether the command, client address or client name contains text, ignoring case.
// text must be in lower case.
func (c *Slow) matches(text string) bool {
	return text == "" || strings.Contains(strings.ToLower(strings.Join(c.Command, " ")+"\n"+c.Client+"\n"+c.Name), text)
}

// resetSlow answers DELETE /v1/bdbs/{uid}/slowlog.
func (a handlers) resetSlow(r *route.Request) (any, error) {
	d, asked, err := members(r)
	if err != nil {
		return nil, err
	}
	for machine, why := range each(r.Context(), asked, func(ctx context.Context, _ int, at *state.Member) error { return a.ForgetSlow(ctx, d, at) }) {
		return nil, &state.Problem{Code: "node_away", Text: fmt.Sprintf("cannot reset the slow log on node %s: %s", machine, why), Busy: true}
	}
	_, err = a.Change(r.Context(), r.Who.Name, func(*state.State) ([]system.Event, error) {
		return []system.Event{{Type: events.SlowLogReset, Database: d.ID, Text: d.Wanted.Name}}, nil
	})
	return map[string]any{}, err
}
