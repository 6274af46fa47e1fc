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

// Each server notes the slow commands that its clients have sent to it: SLOWLOG GET at one machine's port has those of that machine. People want to know what
// is slow in a database, wherever its clients connect: so here are those of all its servers together, the newest first.

// Slow is a command that took long.
type Slow struct {
	Time     time.Time `json:"time"`
	Duration int64     `json:"duration"` // µs
	Command  []string  `json:"command"`  // as SLOWLOG has it: long ones are cut
	Client   string    `json:"client"`   // address
	Name     string    `json:"client_name"`
	Machine  int       `json:"node_uid,string"` // to which it was sent
}

const (
	usualSlow = 100
	mostSlow  = 1000
)

// slow answers the slow commands of a database.
func (a answers) slow(r *route.Request) (any, error) {
	d, asked, err := members(r)
	if err != nil {
		return nil, err
	}
	limit, err := number(r, "limit", 1, usualSlow, mostSlow)
	if err != nil {
		return nil, err
	}
	search := strings.ToLower(r.URL.Query().Get("search"))
	found := make([][]Slow, len(asked))
	failed := each(r.Context(), asked, func(ctx context.Context, i int, at *state.Member) (err error) {
		found[i], err = a.SlowCommands(ctx, d, at, mostSlow)
		return err
	})
	for i, at := range asked {
		found[i] = mergeForwarded(found[i], r.State.HostOf(d, at), found)
	}
	all := slices.DeleteFunc(slices.Concat(found...), func(c Slow) bool { return !c.has(search) })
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

// has reports whether a command or its client has a text, in lower case.
func (c *Slow) has(text string) bool {
	return text == "" || strings.Contains(strings.ToLower(strings.Join(c.Command, " ")+"\n"+c.Client+"\n"+c.Name), text)
}

// forget has all servers of a database forget their slow commands.
func (a answers) forget(r *route.Request) (any, error) {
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
