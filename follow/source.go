package follow

import (
	"context"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/respclient"
)

// This file sends ordinary commands to the followed server, the external one that this server
// replicates. They fetch what cannot be read from its RDB file or replication stream: search index
// definitions, time series defaults and its feature level.

// A query runs a command on the followed server. An error reply is a reply, unless it is transient.
type query func(args ...string) (respclient.Reply, error)

// queryBudget bounds the memory of one reply to a query, in bytes.
const queryBudget = 64 << 20

// querySource calls use with a second connection, because the first one carries the stream.
func (f *Follower) querySource(ctx context.Context, addr string, use func(query) error) error {
	l, err := connect(ctx, addr, f.o.Access())
	if err != nil {
		return err
	}
	defer l.close()
	defer context.AfterFunc(ctx, l.close)()
	// With a budget, strings are truncated to the buffer. One of that length exceeds the limit for
	// index definitions, so it is never used.
	var budget int
	c := respclient.New(l.client.Socket, respclient.Limits{Buffer: longestReply, Length: queryBudget, Depth: 8, Budget: &budget})
	c.SetIdleTimeouts(l.timeout, l.timeout)
	return use(func(args ...string) (respclient.Reply, error) {
		budget = queryBudget
		r, err := c.Do(args...)
		if code, _, _ := strings.Cut(string(r.Text), " "); r.Kind == respclient.Error && (code == "BUSY" || code == "LOADING") {
			err = fmt.Errorf("%s failed: %.200s", args[0], r.Text)
		}
		return r, err
	})
}

// texts returns the content of each element.
func texts(r respclient.Reply) (all []string) {
	for _, e := range r.Elems {
		all = append(all, string(e.Text))
	}
	return all
}
