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

// Source identifies the server to adopt by one of its nodes and a user with all permissions.
type Source struct {
	Address, User, Password string
	// Own is the server's TLS certificate and key, and Authorities are its CAs. See tls.go.
	Own         *state.Identity
	Authorities string
	// NewCertificate presents the cluster's machine certificates to clients instead of Own.
	NewCertificate bool
}

// Server holds what Examine has learned about a source.
type Server struct {
	Source
	Info, Config map[string]string
	Cluster      bool // it runs in cluster mode
	Port, Shards int
	Used         int64 // bytes of data
	Nodes        []*state.Former
	Linked       bool     // the peer ports are open; a single node opens its port on demand
	Secret       string   // the nodes' shared secret (masterauth), or ""
	Key          string   // the password of User, set by Prepare
	Passwords    []string // SHA-256 hashes of the default user's passwords
	Closed       bool     // the default user cannot log in
	TLS          state.FormerTLS

	host string
}

const (
	// minFeatureLevel is the first feature level at which a server can admit and drain nodes by
	// itself.
	minFeatureLevel = 4
	// placeholderNodeID belongs to no real node. Announcing it makes a single-node server open its
	// peer port.
	placeholderNodeID = "0000000000000000000000000000000000000000"
	// User is the ACL user that the manager creates for the duration of an adoption. It may shut
	// down and remove nodes, but cannot read data.
	User = "quorate-manager"
	// settleTimeout is how long a server may take to become healthy after a configuration change.
	settleTimeout = 10 * time.Second
)

func (f *Server) dial(address string) *redis.Client {
	var secure *tls.Config
	if f.TLS.Clients {
		var err error
		if secure, err = clientTLS(f.Own, f.Authorities); err != nil {
			// Not expected, because probeTLS has validated the certificate.
			secure = &tls.Config{VerifyConnection: func(tls.ConnectionState) error { return err }}
		}
	}
	return redis.NewClient(&redis.Options{TLSConfig: secure,
		Addr: address, Username: f.User, Password: f.Password, Protocol: 2, MaxRetries: -1, DialTimeout: 3 * time.Second, ReadTimeout: 10 * time.Second, PoolSize: 1,
		ContextTimeoutEnabled: true, DisableIdentity: true, MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
}

// Refuse returns the error for a server that cannot be adopted.
func Refuse(format string, args ...any) *state.Problem {
	return state.Invalid("invalid_source", format, args...)
}

// Examine reads a server's configuration and checks that it can be adopted. It changes nothing.
func Examine(ctx context.Context, from Source) (*Server, error) {
	f := &Server{Source: from}
	host, port, err := net.SplitHostPort(from.Address)
	if err != nil {
		return nil, err
	}
	f.host = host
	if err := f.probeTLS(ctx); err != nil {
		return nil, err
	}
	c := f.dial(f.Address)
	defer c.Close()
	if f.Info, err = readInfo(ctx, c); err != nil {
		return nil, f.problemOf(f.Address, err)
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
	case Number(f.Info["feature_level"]) < minFeatureLevel:
		return nil, Refuse("%s has feature level %s, but %d is required: install the current release on all its nodes, and make sure that quorate-feature-level does not hold it back", f.Address, f.Info["feature_level"], minFeatureLevel)
	}
	f.Cluster, f.Shards, f.Used = f.Info["redis_mode"] == "cluster", max(1, Number(f.Info["shards"])), int64(Number(f.Info["used_memory"]))
	if f.Config, err = readPairs(ctx, c, "CONFIG", "GET", "port", "tls-port", "tls-cluster", "tls-replication", "tls-auth-clients", "quorate-client-tls", "quorate-peer-tls-cert-file", "masterauth", "maxmemory", "maxmemory-policy",
		"appendfsync", "maxclients", "databases", "cluster-databases", "quorate-cross-slot", "protected-mode"); err != nil {
		return nil, f.problemOf(f.Address, err)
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
	return f, f.checkCertificateNames(ctx)
}

// readUser reads the default user, and rejects settings that a managed database cannot preserve.
func (f *Server) readUser(ctx context.Context, c *redis.Client) error {
	reply, err := c.Do(ctx, "ACL", "GETUSER", "default").Slice()
	if err != nil {
		return f.problemOf(f.Address, err)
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

// readNodes reads and validates the server's nodes. A single node may not list itself yet.
func (f *Server) readNodes(ctx context.Context, c *redis.Client) error {
	now, err := shards.Ask(ctx, c)
	if err != nil {
		return f.problemOf(f.Address, err)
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
		host, port, _ := net.SplitHostPort(n.Address) // the server's addresses are well-formed
		switch {
		case !n.Up:
			return Refuse("its node %s is down: start it, or remove it with \"quorate cluster remove\"", n.Address)
		case n.State != "member" || n.Role == "witness":
			return Refuse("its node %s has role %s and state %s: a server can be adopted only if all its nodes hold data", n.Address, n.Role, n.State)
		case Number(port) != f.Port || n.PeerPort != f.Port+state.LinkPorts:
			return Refuse("its node %s uses port %s for clients and %d for other nodes, but all nodes of the database must use %d and %d", n.Address, port, n.PeerPort, f.Port, f.Port+state.LinkPorts)
		case len(now.Nodes) == 1:
			host = f.host // its own address may be valid only on its machine
		}
		f.Nodes = append(f.Nodes, &state.Former{ID: n.ID, Address: net.JoinHostPort(host, port)})
	}
	return nil
}

// Prepare configures the server to admit the managed members, and its nodes to exit when they are
// removed. It is safe to repeat and does not affect clients.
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
		// Persist the setting, so that a removed node exits again if it is restarted. A node
		// without a configuration file is assumed to have no supervisor that restarts it.
		if err := f.run(ctx, n.Address, []any{"CONFIG", "REWRITE"}); err != nil && !strings.Contains(err.Error(), "without a config file") {
			return err
		}
	}
	f.Key = rand.Text()
	if err := f.run(ctx, f.Address, []any{"ACL", "SETUSER", User, "reset", "on", fmt.Sprintf("#%x", sha256.Sum256([]byte(f.Key))), "+info", "+shutdown", "+cluster|state", "+cluster|drain", "+acl|deluser"}); err != nil {
		return err
	}
	if len(f.Nodes) == 1 && !f.Cluster { // in cluster mode the peer port is already open
		// The members will run at the server's feature level, which was checked earlier.
		if err := f.run(ctx, f.Address, []any{"REPLCONF", "quorate-node", placeholderNodeID, f.Info["feature_level"], "replica"}); err != nil {
			return err
		}
	}
	c := f.dial(f.Address)
	defer c.Close()
	// The server briefly reports itself as incomplete after these changes.
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		err := f.readNodes(ctx, c)
		var p *state.Problem
		if !errors.As(err, &p) || !p.Busy || time.Since(began) > settleTimeout || ctx.Err() != nil {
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

// End shuts down an original node of an adopted server, and reports whether the shutdown began. It
// checks the node ID first, because the address may already lead to a managed member through the
// relay.
func End(ctx context.Context, a *state.Adoption, node *state.Former) bool {
	c := Operator(a, node)
	defer c.Close()
	conn := c.Conn()
	defer conn.Close()
	text, err := conn.Info(ctx, "quorate").Result()
	if err != nil || !strings.Contains(text, "node_id:"+node.ID) {
		return false
	}
	// Do not save: the node is drained, and an existing dump.rdb may be its owner's last backup.
	err = conn.Do(ctx, "SHUTDOWN", "NOSAVE").Err()
	var said redis.Error
	return !errors.As(err, &said) // a successful SHUTDOWN sends no reply
}

func (f *Server) run(ctx context.Context, address string, command []any) error {
	c := f.dial(address)
	defer c.Close()
	if err := c.Do(ctx, command...).Err(); err != nil {
		return f.problemOf(address, err)
	}
	return nil
}

// problemOf converts a connection error or an error reply to an API error. Replies can be quoted,
// because they never contain passwords.
func (f *Server) problemOf(address string, err error) *state.Problem {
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

// ParseInfo parses an INFO reply into its fields.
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

// Number parses an integer from a server's reply. It returns 0 if the text is not a number.
func Number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}
