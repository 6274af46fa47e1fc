package logs

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
)

const (
	usualLines = 100
	mostLines  = 10_000
	// lineTakes is how many bytes of a log are read for a line.
	lineTakes = 400
	mostBytes = 1 << 20 // of a server
)

// members returns those of a database that a request is about: all, or that of the machine that node_uid names.
func members(r *route.Request) (*state.Database, []*state.Member, error) {
	d, err := r.Database()
	if err != nil {
		return nil, nil, err
	}
	node, err := number(r, "node_uid", 1, 0, 1<<30)
	if err != nil || node == 0 {
		return d, d.Members, err
	}
	at := d.MemberOn(node)
	if at == nil {
		return nil, nil, &state.Problem{Code: "node_not_found", Text: fmt.Sprintf("%s has no replica on node %d", d.Wanted.Name, node), Missing: true}
	}
	return d, []*state.Member{at}, nil
}

// each asks members at the same time, and returns why some don't answer, by their machines.
func each(ctx context.Context, all []*state.Member, ask func(context.Context, int, *state.Member) error) map[string]string {
	var mu sync.Mutex
	var wg sync.WaitGroup
	failed := map[string]string{}
	for i, at := range all {
		wg.Go(func() { // ends with its answer, which has a limit of time
			if err := ask(ctx, i, at); err != nil {
				mu.Lock()
				defer mu.Unlock()
				failed[strconv.Itoa(at.Machine)] = err.Error()
			}
		})
	}
	wg.Wait()
	return failed
}

// servers answers the last lines that the servers of a database have written.
func (a answers) servers(r *route.Request) (any, error) {
	d, all, err := members(r)
	if err != nil {
		return nil, err
	}
	lines, err := number(r, "lines", 1, usualLines, mostLines)
	if err != nil {
		return nil, err
	}
	found := make([]map[string]any, len(all))
	failed := each(r.Context(), all, func(ctx context.Context, i int, at *state.Member) error {
		text, err := a.ServerLog(ctx, d, at, min(lines*lineTakes, mostBytes))
		found[i] = map[string]any{"node_uid": strconv.Itoa(at.Machine), "server": state.ServerName(d.ID, at), "lines": last(text, lines)}
		return err
	})
	for _, one := range found {
		if why := failed[one["node_uid"].(string)]; why != "" {
			one["error"] = why
		}
	}
	return found, nil
}

// last returns the last lines of a text.
func last(text string, most int) []string {
	all := strings.Split(strings.TrimRight(strings.ToValidUTF8(text, "?"), "\n"), "\n")
	if len(all) == 1 && all[0] == "" {
		return []string{}
	}
	return slices.Clone(all[max(0, len(all)-most):])
}
