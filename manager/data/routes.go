package data

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
)

// This file has the API behind the web console's Data tab, in which users browse keys and run
// commands. A browser cannot speak the Redis protocol, so for each request the manager connects to
// the database as an ordinary client, with the caller's database credentials.

// Cluster is what this package needs of a manager.
type Cluster interface {
	// Reachable returns the members of a database whose machines respond, the best one first.
	Reachable(d *state.Database) []*state.Member
	// SystemSocket returns the path of the socket of the system database's server on this machine.
	SystemSocket() string
}

const (
	requestTimeout = 15 * time.Second
	maxConcurrent  = 16 // requests; with replyBudget, it bounds the manager's memory
)

// api answers the routes. Safe for concurrent use.
type api struct {
	cluster Cluster
	catalog *catalog
	running chan struct{} // a semaphore
}

// Routes returns the routes for the data of databases. They require only that the caller can see
// the database, which decides everything else. Data is read by POST, so that neither credentials nor
// keys appear in a URL.
func Routes(c Cluster) []*route.Route {
	a := &api{cluster: c, catalog: &catalog{socket: c.SystemSocket}, running: make(chan struct{}, maxConcurrent)}
	return []*route.Route{
		{Pattern: "GET /v1/bdbs/{uid}/data", Right: access.ViewDatabases, Run: describeAccess},
		{Pattern: "POST /v1/bdbs/{uid}/data/commands", Right: access.ViewDatabases, Run: a.commands},
		{Pattern: "POST /v1/bdbs/{uid}/data/keys", Right: access.ViewDatabases, Run: a.scan},
		{Pattern: "POST /v1/bdbs/{uid}/data/sample", Right: access.ViewDatabases, Run: a.sample},
		{Pattern: "GET /v1/commands", Right: access.ViewDatabases, Run: func(r *route.Request) (any, error) { return a.known(r) }},
	}
}

// target is the part of a request that says where to connect, and as whom.
type target struct {
	Credentials credentials `json:"credentials"`
	Number      int         `json:"db"`       // the logical database
	Machine     int         `json:"node_uid"` // 0 means any
}

func (a *api) known(r *route.Request) (map[string]*commandInfo, error) {
	return a.catalog.load(r.Context(), r.State.Databases[state.System].Release)
}

// describeAccess tells callers how they can log in to a database.
func describeAccess(r *route.Request) (any, error) {
	d, err := r.Database()
	if err != nil {
		return nil, err
	}
	name, w := "", &d.Wanted
	if u := account(r, d); u != nil {
		name = u.Account()
	}
	return map[string]any{
		"database_user":        name,
		"open_default_user":    !w.Closed && len(w.Passwords) == 0 && mayUseOpenDefault(r.Who, d),
		"client_cert_required": len(w.Certificates) > 0,
	}, nil
}

// connected logs in to the request's database, calls use, and closes the connections.
func (a *api) connected(r *route.Request, to target, use func(*client) error) error {
	d, err := r.Database()
	if err != nil {
		return err
	}
	select {
	case a.running <- struct{}{}:
		defer func() { <-a.running }()
	default:
		return &state.Problem{Code: "busy", Text: "this manager is running too many data requests: try again in a few seconds", Busy: true}
	}
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	c := &client{ctx: ctx, state: r.State, database: d, number: to.Number, budget: replyBudget, conns: map[int]*conn{}}
	if c.login, err = to.Credentials.resolve(r, d); err != nil {
		return err
	}
	c.readable = sync.OnceValue(func() keyFilter { return readableKeys(r.State, d, c.login.User) })
	if c.tls, err = c.login.tlsConfig(r.State, d); err != nil {
		return err
	}
	members := slices.DeleteFunc(a.cluster.Reachable(d), func(m *state.Member) bool {
		return !m.Joined || to.Machine != 0 && m.Machine != to.Machine
	})
	if err = c.connect(members); err == nil {
		err = use(c)
	}
	if _, explained := errors.AsType[*state.Problem](err); explained || err == nil {
		return err
	}
	if ctx.Err() != nil {
		err = fmt.Errorf("no reply within %v", requestTimeout)
	}
	return &state.Problem{Code: "db_unavailable", Text: fmt.Sprintf("the request to %s failed: %v", d.Wanted.Name, err), Busy: true}
}
