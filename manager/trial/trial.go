// Package trial tests whether an ACL allows a command, before the ACL is assigned to anyone. [Try]
// has a real server evaluate the ACL, so the result is the one that an application would get.
package trial

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/users"
)

// Routes returns the REST route that tests an ACL rule against a command.
func Routes(c users.Cluster) []*route.Route {
	return []*route.Route{{Pattern: "POST /v1/redis_acls/test", Right: access.CreateACL, Run: func(r *route.Request) (any, error) {
		var in struct {
			Rule    string `json:"acl"`
			Command string `json:"command"`
		}
		if err := r.Decode(&in); err != nil {
			return nil, err
		}
		words, err := config.Split(in.Command)
		if err != nil || len(words) == 0 {
			return nil, state.Invalid("invalid_param", "command: expected a command in redis-cli syntax, such as GET cart:17")
		}
		if problem := r.State.CheckACL(&state.ACL{Name: "trial", Rule: in.Rule}); problem != nil && problem.Code != "name_already_exists" {
			return nil, problem
		}
		why, err := Try(r.Context(), c, in.Rule, words)
		if err != nil {
			return nil, err
		}
		return map[string]any{"allowed": why == "", "description": why}, nil
	}}}
}

// Try returns why a rule denies a command, or "" if it allows it. It runs ACL DRYRUN for a
// temporary, disabled user of the system database.
func Try(ctx context.Context, c users.Cluster, rule string, command []string) (string, error) {
	s, user := c.State(), "trial-"+rand.Text()
	d := s.Databases[state.System]
	set := []any{"ACL", "SETUSER", user, "reset", "off"}
	for _, word := range users.Allowed(rule) {
		set = append(set, word)
	}
	ask := []any{"ACL", "DRYRUN", user}
	for _, word := range command {
		ask = append(ask, word)
	}
	var last error
	for _, at := range c.Reachable(d) {
		replies, err := c.Operate(ctx, s, d, at, set, ask)
		// Delete the user even if the request was cancelled.
		_, failed := c.Operate(context.WithoutCancel(ctx), s, d, at, []any{"ACL", "DELUSER", user})
		if err == nil && failed == nil && len(replies) == 2 {
			if replies[1] == "OK" {
				return "", nil
			}
			return strings.Replace(replies[1], "This user", "The rule", 1), nil
		}
		last = errors.Join(err, failed)
		if _, text, refused := strings.Cut(last.Error(), "ERR "); refused { // the server replied
			field := "command"
			if strings.Contains(text, "SETUSER") {
				field = "acl"
			}
			return "", state.Invalid("invalid_param", "%s: %s", field, text)
		}
	}
	return "", &state.Problem{Code: "no_quorum", Text: "no server is available to test the rule", Busy: true}
}
