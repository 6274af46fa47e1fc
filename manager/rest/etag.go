package rest

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/manager/alerts"
	"github.com/quorate/quorate/manager/backups"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/session"
	"github.com/quorate/quorate/manager/sso"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
	"github.com/quorate/quorate/manager/users"
)

// This file keeps API clients from overwriting each other's changes. GET returns an ETag, and a
// change that sends it in If-Match fails if the resource has changed since.
//
// An ETag is a keyed hash of a resource's configuration. It ignores status and metrics, which change
// without any user's request. The key keeps a reader from testing password guesses against it.
//
// A version counter in each object would be cheaper, but managers of earlier releases would change
// the object without raising it. The state's revision changes too often to be of use.

// configuration returns what a resource's ETag covers, or nil if the resource does not exist. id is
// the {uid} of the path.
type configuration func(s *state.State, id int) any

// versioned lists the resources that have an ETag, by the paths of their routes.
var versioned = map[string]configuration{
	"/v1/bdbs/{uid}":                        databaseConfiguration,
	"/v1/bdbs/{uid}/passwords":              databaseConfiguration,
	"/v1/bdbs/{uid}/users":                  clientsConfiguration,
	"/v1/bdbs/{uid}/users/{name}":           clientsConfiguration,
	"/v1/bdbs/{uid}/users/{name}/passwords": clientsConfiguration,
	"/v1/bdbs/alerts/{uid}": func(s *state.State, id int) any {
		if s.Databases[id] == nil {
			return nil
		}
		return alerts.Configuration(s, id)
	},
	"/v1/nodes/{uid}": func(s *state.State, id int) any {
		if m := s.Machines[id]; m != nil {
			return m.Zone
		}
		return nil
	},
	"/v1/users/{uid}": func(s *state.State, id int) any {
		if u := s.Cluster.UserByID(id); u != nil {
			return []any{u.Name, u.Email, u.Roles, u.Mail, u.Logins()}
		}
		return nil
	},
	"/v1/roles/{uid}": func(s *state.State, id int) any {
		if r := s.Roles[id]; r != nil {
			return []any{r, users.UsersOf(s, id)}
		}
		return nil
	},
	"/v1/redis_acls/{uid}": func(s *state.State, id int) any {
		if a := s.ACLs[id]; a != nil {
			return a
		}
		return nil
	},
	"/v1/ldap_mappings/{uid}": func(s *state.State, id int) any {
		for _, m := range ldap.Mappings(s) {
			if m.ID == id {
				return m
			}
		}
		return nil
	},
	"/v1/cluster": func(s *state.State, _ int) any {
		return []any{s.Cluster.ReplaceAfter, s.Cluster.Lockout(), s.Cluster.Passwords(), session.IdleFor(s),
			s.Metrics != nil && s.Metrics.Login, alerts.Configuration(s, 0)}
	},
	"/v1/cluster/policy": func(s *state.State, _ int) any {
		return []any{backups.ShownPolicy(s), s.Metrics != nil && s.Metrics.Names}
	},
	"/v1/cluster/ldap": func(s *state.State, _ int) any { return []any{ldap.Of(s)} },
	"/v1/cluster/sso":  func(s *state.State, _ int) any { return []any{sso.Of(s)} },
}

func databaseConfiguration(s *state.State, id int) any {
	if d := s.Databases[id]; d != nil && id != state.System {
		w := d.Wanted
		w.Directives = nil // the manager removes them without any request
		return []any{w, plan.Of(s, id)}
	}
	return nil
}

func clientsConfiguration(s *state.State, id int) any {
	if d := s.Databases[id]; d != nil && id != state.System {
		return orEmpty(d.Clients)
	}
	return nil
}

// etag returns the ETag of a resource without quotes, or "" if the resource does not exist.
func (of configuration) etag(s *state.State, id int) string {
	v := of(s, id)
	if v == nil {
		return ""
	}
	key, err := trust.Key(&s.Cluster, "etag")
	mac := hmac.New(sha256.New, key)
	if err != nil || json.NewEncoder(mac).Encode([]any{id, v}) != nil {
		return "" // unreachable: the key has a valid length, and the state is stored as JSON
	}
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

// tagged is a response with an ETag.
type tagged struct {
	body any
	etag string
}

// conditional adds ETag and If-Match to the route of a versioned resource, and returns other routes
// unchanged. latest returns the newest state that this machine can get.
func conditional(t *route.Route, latest func(context.Context) *state.State) *route.Route {
	method, path, _ := strings.Cut(t.Pattern, " ")
	of := versioned[path]
	if of == nil {
		return t
	}
	wrapped := *t
	wrapped.Run = func(r *route.Request) (any, error) {
		id, _ := strconv.Atoi(r.PathValue("uid")) // 0 if there is none; the route rejects an invalid one
		if method == http.MethodGet {
			body, err := t.Run(r)
			return tagged{body, of.etag(r.State, id)}, err
		}
		header := r.Header.Values("If-Match")
		if header == nil {
			return t.Run(r)
		}
		// The client may have read the resource from a machine that is ahead of this one.
		etag, accepted := of.etag(latest(r.Context()), id), entityTags(header)
		if etag == "" || slices.Contains(accepted, "*") {
			return t.Run(r) // which reports a missing resource
		}
		if !slices.Contains(accepted, etag) {
			return nil, cluster.ErrStale
		}
		r.Request = r.WithContext(cluster.WithPrecondition(r.Context(), etag, func(s *state.State) string { return of.etag(s, id) }))
		return t.Run(r)
	}
	return &wrapped
}

// entityTags parses If-Match. It tolerates missing quotes, which shells remove, and the W/ prefix,
// which compressing proxies add.
func entityTags(header []string) (tags []string) {
	for tag := range strings.SplitSeq(strings.Join(header, ","), ",") {
		tags = append(tags, strings.Trim(strings.TrimPrefix(strings.TrimSpace(tag), "W/"), `"`))
	}
	return tags
}
