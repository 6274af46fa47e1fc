package follow

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Errors that Probe returns. Their text is sent to clients.
var (
	ErrItself  = errors.New("this is the server itself")
	ErrLoop    = errors.New("that server is a replica of this one")
	ErrCluster = errors.New("that server runs in cluster mode, so its keys are on several " +
		`servers: copy them with "quorate backup" and "quorate restore"`)
	// ErrOtherCluster is for a Redis or Valkey cluster, which "quorate backup" cannot read.
	ErrOtherCluster = errors.New("that server runs in cluster mode, so its keys are on several servers: save each master with " +
		`"redis-cli --rdb FILE", then load the files one at a time with "quorate restore"`)
)

// MayPass reports whether an error from Probe can be resolved without another REPLICAOF. That
// applies to access errors: masterauth and masteruser are separate settings, which scripts for
// Redis often set after REPLICAOF.
func MayPass(err error) bool { return errors.Is(err, errAccess) }

// probeTimeout bounds a probe or name lookup, for which REPLICAOF waits.
const probeTimeout = 3 * time.Second

// Probe returns an error if a server denies access or certainly cannot be replicated. A server that
// is unreachable, unresolvable or loading passes, as in Redis, because it may become available.
// runID is this server's run ID.
func (f *Follower) Probe(host string, port int, runID string) error {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	a := f.o.Access()
	a.Timeout = probeTimeout
	l, err := connect(ctx, net.JoinHostPort(host, strconv.Itoa(port)), a)
	if errors.Is(err, errAccess) {
		return err
	}
	if err != nil {
		return nil
	}
	defer l.close()
	defer context.AfterFunc(ctx, l.close)()
	info, err := l.ask("INFO")
	if err != nil {
		return nil // A replication-only user may lack permission for INFO.
	}
	return checkInfo(info, runID)
}

// checkInfo returns an error if a server's INFO reply shows that it cannot be replicated.
func checkInfo(info, runID string) error {
	field := func(name string) string {
		_, rest, _ := strings.Cut(info, "\r\n"+name+":")
		text, _, _ := strings.Cut(rest, "\r\n")
		return text
	}
	switch {
	case field("run_id") == runID:
		return ErrItself
	case field("role") == "slave" && field("master_replid") == runID:
		return ErrLoop // This also detects chained replicas, which inherit the ID.
	case field("redis_mode") != "cluster" && field("cluster_enabled") != "1":
	case field("feature_level") == "":
		return ErrOtherCluster
	default:
		return ErrCluster
	}
	return nil
}

// SameHost reports whether two host names are equal or resolve to a common address.
func SameHost(a, b string) bool {
	if strings.EqualFold(a, b) {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	one, err := net.DefaultResolver.LookupHost(ctx, a)
	other, berr := net.DefaultResolver.LookupHost(ctx, b)
	return err == nil && berr == nil && slices.ContainsFunc(one, func(ip string) bool { return slices.Contains(other, ip) })
}

// SameServer reports whether addr ("host:port") refers to host and one of the ports.
func SameServer(addr, host string, ports ...int) bool {
	at, text, err := net.SplitHostPort(addr)
	port, perr := strconv.Atoi(text)
	return err == nil && perr == nil && port != 0 && slices.Contains(ports, port) && SameHost(at, host)
}
