// Package adopt prepares a manually started server for adoption. [Examine] reads the server's
// nodes, users and TLS settings without changing them, and checks whether a managed database can
// replace it. The leading manager then performs the replacement (see package control).
package adopt

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
)

// Source is such a server: one of its nodes, and a user that may do everything there.
type Source struct {
	Address, User, Password string
	// Own and Authorities are what the server's files say, if it speaks TLS: see tls.go.
	Own         *state.Identity
	Authorities string
	// NewCertificate: clients are to see that of the cluster's machines.
	NewCertificate bool
}

// Server is what is known of it.
type Server struct {
	Source
	Info, Config map[string]string
	Cluster      bool // mode
	Port, Shards int
	Used         int64 // bytes of data
	Nodes        []*state.Former
	Linked       bool     // its nodes have ports for each other: one that is alone opens its own later
	Secret       string   // of its nodes; "": it has none
	Key          string   // of a user that may end its processes, once it is prepared
	Passwords    []string // of the user default, as SHA-256
	Closed       bool     // that user is off
	TLS          state.FormerTLS

	host string
}

const (
	// leastLevel is the feature level from which on a server takes in other nodes and lets one leave by itself.
	leastLevel = 4
	// newcomer presents nobody: a server that is alone opens its port for other nodes when one announces itself.
	newcomer = "0000000000000000000000000000000000000000"
	// User is the name of the one that the server has while it is adopted. It may end processes and remove nodes, and read no data.
	User = "quorate-manager"
	// settles is how long a server may take until it is whole after a change of its settings.
	settles = 10 * time.Second
)

func (f *Server) dial(address string) *redis.Client {
	var secure *tls.Config
	if f.TLS.Clients {
		var err error
		if secure, err = trusting(f.Own, f.Authorities); err != nil {
			secure = &tls.Config{VerifyConnection: func(tls.ConnectionState) error { return err }} // meet has looked at it, so never
		}
	}
	return redis.NewClient(&redis.Options{TLSConfig: secure,
		Addr: address, Username: f.User, Password: f.Password, Protocol: 2, MaxRetries: -1, DialTimeout: 3 * time.Second, ReadTimeout: 10 * time.Second, PoolSize: 1,
		ContextTimeoutEnabled: true, DisableIdentity: true, MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
}

// Refuse returns why a server can't become a database.
func Refuse(format string, args ...any) *state.Problem {
	return state.Invalid("invalid_source", format, args...)
}

// Examine reads what a server is like, and changes nothing there.
func Examine(ctx context.Context, from Source) (*Server, error) {
	f := &Server{Source: from}
	host, port, err := net.SplitHostPort(from.Address)
	if err != nil {
		return nil, err
	}
	f.host = host
	if err := f.meet(ctx); err != nil {
		return nil, err
	}
	c := f.dial(f.Address)
	defer c.Close()
	if f.Info, err = readInfo(ctx, c); err != nil {
		return nil, f.unanswered(f.Address, err)
	}
	switch mode := f.Info["redis_mode"]; {
	case f.Info["quorate_version"] == "" && f.Info["redis_version"] != "":
		return nil, Refuse("%s is Redis %s or a compatible server, not Quorate. Create a database and migrate the data into it: docs/install.md#moving-in", f.Address, f.Info["redis_version"])
	case f.Info["quorate_version"] == "":
		return nil, Refuse("%s is not a Quorate server", f.Address)
	case mode != "standalone" && mode != "cluster":
		return nil, Refuse("%s is a %s and holds no data", f.Address, mode)
	case f.Info["loading"] == "1":
		return nil, &state.Problem{Code: "db_busy", Text: f.Address + " is still loading its data", Busy: true}
	case f.Info["role"] == "slave":
		return nil, Refuse("%s replicates from another server: specify that server, or send this one REPLICAOF NO ONE", f.Address)
	case Number(f.Info["feature_level"]) < leastLevel:
		return nil, Refuse("%s has feature level %s, but %d is required: install the current release on all its nodes, and make sure that quorate-feature-level does not hold it back", f.Address, f.Info["feature_level"], leastLevel)
	}
	f.Cluster, f.Shards, f.Used = f.Info["redis_mode"] == "cluster", max(1, Number(f.Info["shards"])), int64(Number(f.Info["used_memory"]))
	if f.Config, err = readPairs(ctx, c, "CONFIG", "GET", "port", "tls-port", "tls-cluster", "tls-replication", "tls-auth-clients", "quorate-client-tls", "quorate-peer-tls-cert-file", "masterauth", "maxmemory", "maxmemory-policy",
		"appendfsync", "maxclients", "databases", "cluster-databases", "quorate-cross-slot", "protected-mode"); err != nil {
		return nil, f.unanswered(f.Address, err)
	}
	f.Secret = f.Config["masterauth"]
	if err := f.readTLS(); err != nil {
		return nil, err
	}
	switch {
	case strconv.Itoa(f.Port) != port:
		return nil, Refuse("%s listens on port %d: specify that port, because adoption does not work through port forwarding", f.Address, f.Port)
	case f.Cluster && f.Config["cluster-databases"] != "1" && f.Config["cluster-databases"] != "":
		return nil, Refuse("%s has cluster-databases %s, but managed databases in cluster mode support only 1", f.Address, f.Config["cluster-databases"])
	case f.Cluster && f.Config["quorate-cross-slot"] != "no":
		return nil, Refuse("%s accepts commands with keys in several slots (quorate-cross-slot %s), which managed databases in cluster mode do not", f.Address, f.Config["quorate-cross-slot"])
	case f.Config["databases"] != "16":
		return nil, Refuse("%s has databases %s, but managed databases always have 16", f.Address, f.Config["databases"])
	}
	if err := f.readUser(ctx, c); err != nil {
		return nil, err
	}
	if err := f.readNodes(ctx, c); err != nil {
		return nil, err
	}
	return f, f.checkShown(ctx)
}

// readUser reads how clients without a name get in.
func (f *Server) readUser(ctx context.Context, c *redis.Client) error {
	reply, err := c.Do(ctx, "ACL", "GETUSER", "default").Slice()
	if err != nil {
		return f.unanswered(f.Address, err)
	}
	user := map[string]string{}
	for i := 0; i+1 < len(reply); i += 2 {
		user[fmt.Sprint(reply[i])] = strings.Trim(fmt.Sprint(reply[i+1]), "[]")
	}
	flags := strings.Fields(user["flags"])
	f.Passwords, f.Closed = strings.Fields(user["passwords"]), !slices.Contains(flags, "on")
	switch {
	case !f.Closed && len(f.Passwords) == 0 && !slices.Contains(flags, "nopass"):
		f.Closed = true // nobody can log in
	case !f.Closed && len(f.Passwords) == 0 && f.Config["protected-mode"] == "yes":
		return Refuse("%s has no password and accepts only local clients, but as a managed database it would accept anyone. Set requirepass, or set protected-mode no if you want that", f.Address)
	case !f.Closed && (user["keys"] != "~*" || user["channels"] != "&*" || user["commands"] != "+@all"):
		return Refuse("the default user of %s is restricted (%s %s %s), but in a managed database it has full access to the data. Give clients their own user, and turn default off",
			f.Address, user["keys"], user["channels"], user["commands"])
	}
	return nil
}

// readNodes reads which nodes the server has. One that is alone may not have a name for itself yet.
func (f *Server) readNodes(ctx context.Context, c *redis.Client) error {
	now, err := shards.Ask(ctx, c)
	if err != nil {
		return f.unanswered(f.Address, err)
	}
	f.Nodes, f.Linked = nil, len(now.Nodes) > 0
	if f.Cluster {
		f.Shards = now.Count()
	}
	if !f.Linked {
		id, _, _ := strings.Cut(f.Info["node_id"], ",")
		f.Nodes = []*state.Former{{ID: id, Address: f.Address}}
		return nil
	}
	if now.Complete != "yes" {
		return &state.Problem{Code: "db_busy", Text: "the server is not fully healthy: " + now.Reason, Busy: true}
	}
	if left, _ := now.Moving(); left > 0 {
		return &state.Problem{Code: "db_busy", Text: "the server is resharding", Busy: true}
	}
	for _, n := range now.Nodes {
		host, port, _ := net.SplitHostPort(n.Address) // the server has written it
		switch {
		case !n.Up:
			return Refuse("its node %s is down: start it, or remove it with \"quorate cluster remove\"", n.Address)
		case n.State != "member" || n.Role == "witness":
			return Refuse("its node %s has role %s and state %s: a server can be adopted only if all its nodes hold data", n.Address, n.Role, n.State)
		case Number(port) != f.Port || n.PeerPort != f.Port+state.LinkPorts:
			return Refuse("its node %s uses port %s for clients and %d for other nodes, but all nodes of the database must use %d and %d", n.Address, port, n.PeerPort, f.Port, f.Port+state.LinkPorts)
		case len(now.Nodes) == 1:
			host = f.host // it may know itself by a name that only it has
		}
		f.Nodes = append(f.Nodes, &state.Former{ID: n.ID, Address: net.JoinHostPort(host, port)})
	}
	return nil
}

// Prepare has the server take in the members, and its nodes' processes end when they have left. All of it can be repeated, and changes nothing
// for its clients.
func (f *Server) Prepare(ctx context.Context) error {
	if f.Secret == "" {
		f.Secret = rand.Text()
		if err := f.run(ctx, f.Address, []any{"CONFIG", "SET", "masterauth", f.Secret}); err != nil {
			return err
		}
	}
	for _, n := range f.Nodes {
		if err := f.run(ctx, n.Address, []any{"CONFIG", "SET", "quorate-when-removed", "exit"}); err != nil {
			return err
		}
		// Who starts it again has it end again. One without a file has nobody who does that by itself.
		if err := f.run(ctx, n.Address, []any{"CONFIG", "REWRITE"}); err != nil && !strings.Contains(err.Error(), "without a config file") {
			return err
		}
	}
	f.Key = rand.Text()
	if err := f.run(ctx, f.Address, []any{"ACL", "SETUSER", User, "reset", "on", fmt.Sprintf("#%x", sha256.Sum256([]byte(f.Key))), "+info", "+shutdown", "+cluster|state", "+cluster|drain", "+acl|deluser"}); err != nil {
		return err
	}
	if len(f.Nodes) == 1 && !f.Cluster { // in cluster mode its port for others is open
		// The members take the server's feature level: that was compared.
		if err := f.run(ctx, f.Address, []any{"REPLCONF", "quorate-node", newcomer, f.Info["feature_level"], "replica"}); err != nil {
			return err
		}
	}
	c := f.dial(f.Address)
	defer c.Close()
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) { // it has just changed, and says for a moment that it isn't whole
		err := f.readNodes(ctx, c)
		var p *state.Problem
		if !errors.As(err, &p) || !p.Busy || time.Since(began) > settles || ctx.Err() != nil {
			return err
		}
	}
}

// Operator returns a connection to a node of a server that is being adopted.
func Operator(a *state.Adoption, node *state.Former) *redis.Client {
	f := &Server{Source: Source{User: User, Password: a.Key}}
	if a.TLS != nil {
		f.TLS, f.Own, f.Authorities = *a.TLS, a.TLS.Own, a.TLS.Authorities
	}
	return f.dial(node.Address)
}

// End has the process of an adopted server's node end, and reports whether it has begun to. Behind the address may be the relay already,
// and with it a member.
func End(ctx context.Context, a *state.Adoption, node *state.Former) bool {
	c := Operator(a, node)
	defer c.Close()
	conn := c.Conn()
	defer conn.Close()
	text, err := conn.Info(ctx, "quorate").Result()
	if err != nil || !strings.Contains(text, "node_id:"+node.ID) {
		return false
	}
	// Without a file: it has no data any more, and a dump.rdb from before may be the owner's last copy.
	err = conn.Do(ctx, "SHUTDOWN", "NOSAVE").Err()
	var said redis.Error
	return !errors.As(err, &said) // it doesn't answer when it ends
}

func (f *Server) run(ctx context.Context, address string, command []any) error {
	c := f.dial(address)
	defer c.Close()
	if err := c.Do(ctx, command...).Err(); err != nil {
		return f.unanswered(address, err)
	}
	return nil
}

// unanswered says what an error of the server means. What it says itself never has a password in it.
func (f *Server) unanswered(address string, err error) *state.Problem {
	var said redis.Error
	text := strings.TrimSuffix(err.Error(), ".")
	switch word, _, _ := strings.Cut(text, " "); {
	case !errors.As(err, &said) && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)):
		return Refuse("%s closed the connection. Without a password it accepts only local clients (protected-mode): set requirepass", address)
	case !errors.As(err, &said):
		return Refuse("%s is not responding: %v", address, err)
	case strings.HasPrefix(text, "WRONGPASS"), strings.HasPrefix(text, "NOAUTH"), strings.Contains(text, "without any password configured"):
		return state.Invalid("invalid_source_password", "%s rejected the user name or password: %s", address, text)
	case strings.HasPrefix(text, "NOPERM"):
		return state.Invalid("invalid_source_password", "the user must have all permissions on %s: %s", address, text)
	case slices.Contains([]string{"TRYAGAIN", "UNCERTAIN", "CLUSTERDOWN", "LOADING"}, word):
		return &state.Problem{Code: "db_busy", Text: fmt.Sprintf("%s replied: %s", address, text), Busy: true}
	default:
		return Refuse("%s replied: %s", address, text)
	}
}

func readInfo(ctx context.Context, c *redis.Client) (map[string]string, error) {
	text, err := c.Info(ctx, "everything").Result()
	return ParseInfo(text), err
}

// ParseInfo reads what a server says of itself, by the names of the fields.
func ParseInfo(text string) map[string]string {
	all := map[string]string{}
	for l := range strings.Lines(text) {
		if name, v, ok := strings.Cut(strings.TrimSpace(l), ":"); ok {
			all[name] = v
		}
	}
	return all
}

func readPairs(ctx context.Context, c *redis.Client, command ...any) (map[string]string, error) {
	reply, err := c.Do(ctx, command...).StringSlice()
	all := map[string]string{}
	for i := 0; i+1 < len(reply); i += 2 {
		all[reply[i]] = reply[i+1]
	}
	return all, err
}

// Number reads one that a server has written.
func Number(text string) int {
	n, _ := strconv.Atoi(text) // 0 if it has none
	return n
}
