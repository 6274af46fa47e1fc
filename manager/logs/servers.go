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
	defaultLines = 100
	maxLines     = 10_000
	// bytesPerLine is how many bytes are read for each requested line.
	bytesPerLine = 400
	maxBytes     = 1 << 20 // per server
)

// members returns the request's database and its members, or only the member that node_uid selects.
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

// each calls ask concurrently for all members, and returns the error messages by machine ID.
func each(ctx context.Context, all []*state.Member, ask func(context.Context, int, *state.Member) error) map[string]string {
	var mu sync.Mutex
	var wg sync.WaitGroup
	failed := map[string]string{}
	for i, at := range all {
		wg.Go(func() { // bounded by the timeout of ask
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

// servers answers GET /v1/bdbs/{uid}/logs with the last lines of each server's log.
func (a handlers) servers(r *route.Request) (any, error) {
	d, all, err := members(r)
	if err != nil {
		return nil, err
	}
	lines, err := number(r, "lines", 1, defaultLines, maxLines)
	if err != nil {
		return nil, err
	}
	found := make([]map[string]any, len(all))
	failed := each(r.Context(), all, func(ctx context.Context, i int, at *state.Member) error {
		text, err := a.ServerLog(ctx, d, at, min(lines*bytesPerLine, maxBytes))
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
