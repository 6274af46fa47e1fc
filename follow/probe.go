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

// Errors of Probe, for clients.
var (
	ErrItself  = errors.New("this is the server itself")
	ErrLoop    = errors.New("that server is a replica of this one")
	ErrCluster = errors.New("that server runs in cluster mode, so its keys are on several " +
		`servers: copy them with "quorate backup" and "quorate restore"`)
	// ErrOtherCluster is for one of Redis or Valkey, which "quorate backup" can't read.
	ErrOtherCluster = errors.New("that server runs in cluster mode, so its keys are on several servers: save each master with " +
		`"redis-cli --rdb FILE", then load the files one at a time with "quorate restore"`)
)

// MayPass reports whether what is in the way may go without a new REPLICAOF: the password or user for the other server is a setting of its own,
// which scripts for Redis change afterwards, as often as before.
func MayPass(err error) bool { return errors.Is(err, errAccess) }

// probeLimit is how long REPLICAOF may take.
const probeLimit = 3 * time.Second

// Probe asks a server whether it can be followed and returns why not, as far as that is certain. One that can't be
// reached now, whose name isn't known, or that loads may be there later, as in Redis: then it is nil. runID is this
// server's.
func (f *Follower) Probe(host string, port int, runID string) error {
	ctx, cancel := context.WithTimeout(context.Background(), probeLimit)
	defer cancel()
	a := f.o.Access()
	a.Timeout = probeLimit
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
		return nil // a user for replication alone needn't have it
	}
	return judge(info, runID)
}

// judge says why a server with this INFO can't be followed.
func judge(info, runID string) error {
	field := func(name string) string {
		_, rest, _ := strings.Cut(info, "\r\n"+name+":")
		text, _, _ := strings.Cut(rest, "\r\n")
		return text
	}
	switch {
	case field("run_id") == runID:
		return ErrItself
	case field("role") == "slave" && field("master_replid") == runID:
		return ErrLoop // also over others between them, which have the same ID
	case field("redis_mode") != "cluster" && field("cluster_enabled") != "1":
	case field("feature_level") == "":
		return ErrOtherCluster
	default:
		return ErrCluster
	}
	return nil
}

// SameHost reports whether two names are those of one machine.
func SameHost(a, b string) bool {
	if strings.EqualFold(a, b) {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), probeLimit)
	defer cancel()
	one, err := net.DefaultResolver.LookupHost(ctx, a)
	other, berr := net.DefaultResolver.LookupHost(ctx, b)
	return err == nil && berr == nil && slices.ContainsFunc(one, func(ip string) bool { return slices.Contains(other, ip) })
}

// SameServer reports whether an address, "host:port", is that of a server with a host and ports.
func SameServer(addr, host string, ports ...int) bool {
	at, text, err := net.SplitHostPort(addr)
	port, perr := strconv.Atoi(text)
	return err == nil && perr == nil && port != 0 && slices.Contains(ports, port) && SameHost(at, host)
}
