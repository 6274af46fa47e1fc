// Package logins collects the logins and access denials of databases. [Refused] merges the denials
// from all servers of a database, and a [Watcher] on each machine writes the activity of its
// servers to audit.log.
//
// Each server records its own clients, and combines similar events into one entry as ACL LOG does.
// A client that fails a thousand times per second therefore takes no more space than one that fails
// once.
package logins

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/security"
)

// Cluster is what this package needs of a manager.
type Cluster interface {
	// Command runs read-only commands on a member of a database.
	Command(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error)
	// Reachable returns the responding members of a database.
	Reachable(d *state.Database) []*state.Member
}

// Refusal is a failed login or a denied access, with field names based on those of ACL LOG.
type Refusal struct {
	Count   int64     `json:"count"`
	Reason  string    `json:"reason"`  // auth: a wrong name or password; else command, key, channel or database
	Context string    `json:"context"` // toplevel, multi or lua
	Object  string    `json:"object"`  // the command, key or channel
	User    string    `json:"username"`
	Address string    `json:"address"` // the client of the latest occurrence
	First   time.Time `json:"timestamp_created"`
	Last    time.Time `json:"timestamp_last_updated"`
}

// command returns the command that reads one of a server's logs: "refused" or "logins".
func command(what string) []any { return []any{"CLIENT", "OPERATOR-LOG", what} }

// The default and maximum number of entries in a response.
const (
	defaultLimit = 128
	maxLimit     = 10000
)

// Routes returns the API route for a database's ACL log.
func Routes(c Cluster) []*route.Route {
	return []*route.Route{{Pattern: "GET /v1/bdbs/{uid}/acl_log", Right: access.ViewLog, Run: func(r *route.Request) (any, error) {
		d, err := r.Database()
		if err != nil {
			return nil, err
		}
		limit := defaultLimit
		if text := r.URL.Query().Get("limit"); text != "" {
			if limit, err = strconv.Atoi(text); err != nil || limit < 1 || limit > maxLimit {
				return nil, state.Invalid("invalid_param", "limit must be a number between 1 and %d", maxLimit)
			}
		}
		return Refused(r.Context(), c, r.State, d, limit)
	}}}
}

// Refused merges the recent denials of a database's reachable members, newest first.
func Refused(ctx context.Context, c Cluster, s *state.State, d *state.Database, limit int) ([]Refusal, error) {
	var logs [][]security.Entry
	failed := errors.New("none of its machines is responding")
	for _, at := range c.Reachable(d) {
		texts, err := c.Command(ctx, s, d, at, command("refused"))
		var entries []security.Entry
		if err == nil {
			entries, err = security.Decode([]byte(texts[0]))
		}
		if err != nil {
			failed = err
			continue
		}
		logs = append(logs, entries)
	}
	if logs == nil {
		if strings.Contains(failed.Error(), "unknown subcommand") {
			return nil, &state.Problem{Code: "busy", Text: fmt.Sprintf("the release of %s does not support this log. To upgrade it, run: quorate manager database upgrade %[1]s", d.Wanted.Name), Busy: true}
		}
		return nil, &state.Problem{Code: "busy", Text: fmt.Sprintf("cannot read the log of %s: %v", d.Wanted.Name, failed), Busy: true}
	}
	all := []Refusal{}
	for _, e := range security.Merge(limit, logs...) {
		all = append(all, Refusal{Count: e.Count, Reason: e.Reason.String(), Context: e.Context, Object: text(e.Object), User: text(e.Username), Address: addressOf(e.Client),
			First: timestamp(e.Created), Last: timestamp(e.At)})
	}
	return all, nil
}

func timestamp(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }

// text converts a name, which can contain any bytes, to valid UTF-8.
func text(name string) string { return strings.ToValidUTF8(name, "\uFFFD") }

// addressOf extracts the address from a client description in the format of CLIENT LIST.
func addressOf(client string) string {
	for word := range strings.FieldsSeq(client) {
		if at, ok := strings.CutPrefix(word, "addr="); ok {
			return at
		}
	}
	return ""
}
