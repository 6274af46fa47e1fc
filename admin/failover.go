package admin

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport"
)

// failover implements FAILOVER [TO host port [FORCE]] [ABORT] [TIMEOUT milliseconds] as a
// leadership transfer. The order of the checks and the error texts match redis-server 7.0.15. FORCE
// does not affect the transfer, because a node that lacks writes never becomes the leader.
func (rp *Replication) failover(s *transport.Session, args [][]byte) {
	if rp.a.Node.Router.Cluster() {
		s.Error("ERR FAILOVER not allowed in cluster mode. Use CLUSTER FAILOVER command instead.")
		return
	}
	if len(args) == 2 && word(args[1], "ABORT") {
		if !rp.a.Node.Leadership.AbortFailover() {
			s.Error("ERR No failover in progress.")
			return
		}
		s.OK()
		return
	}
	o, problem := parseFailover(args[1:])
	if problem != "" {
		s.Error(problem)
		return
	}
	followers := rp.a.Node.Leadership.FailoverTargets(context.Background())
	switch {
	case rp.a.Node.Leadership.FailingOver():
		s.Error("ERR FAILOVER already in progress.")
		return
	case len(followers) == 0:
		s.Error("ERR FAILOVER requires connected replicas.")
		return
	case o.force && (o.limit == 0 || !o.named):
		s.Error("ERR FAILOVER with force option requires both a timeout and target HOST and IP.")
		return
	}
	to := ""
	if o.named {
		node := nodeAt(followers, o.host, o.port)
		switch {
		case node == nil:
			s.Error("ERR FAILOVER target HOST and PORT is not a replica.")
			return
		case node.Failed:
			s.Error("ERR FAILOVER target replica is not online.")
			return
		}
		to = node.ID
	} else if len(followers) == 1 { // The replica of a pair gets a vote only if it is named.
		if to = followers[0].ID; followers[0].Failed {
			s.Error("ERR FAILOVER requires connected replicas.")
			return
		}
	}
	if !rp.a.Node.Leadership.Failover(to, o.limit) {
		s.Error("ERR FAILOVER already in progress.")
		return
	}
	s.OK()
}

// failoverOptions are the arguments of FAILOVER.
type failoverOptions struct {
	limit time.Duration
	named bool // host and port were given
	host  string
	port  int64
	force bool
}

func parseFailover(args [][]byte) (o failoverOptions, problem string) {
	const notInteger, syntax = "ERR value is not an integer or out of range", "ERR syntax error"
	for i := 0; i < len(args); i++ {
		switch more := len(args) - i - 1; {
		case word(args[i], "TIMEOUT") && more >= 1 && o.limit == 0:
			ms, err := strconv.ParseInt(string(args[i+1]), 10, 64)
			switch {
			case err != nil, ms > int64(1<<63-1)/int64(time.Millisecond):
				return o, notInteger
			case ms <= 0:
				return o, "ERR FAILOVER timeout must be greater than 0"
			}
			o.limit = time.Duration(ms) * time.Millisecond
			i++
		case word(args[i], "TO") && more >= 2 && !o.named:
			port, err := strconv.ParseInt(string(args[i+2]), 10, 64)
			if err != nil {
				return o, notInteger
			}
			o.named, o.host, o.port = true, string(args[i+1]), port
			i += 2
		case word(args[i], "FORCE") && !o.force:
			o.force = true
		default:
			return o, syntax
		}
	}
	return o, ""
}

// nodeAt returns the node with the given client address, or nil.
func nodeAt(nodes []*slots.Node, host string, port int64) *slots.Node {
	for _, n := range nodes {
		if (strings.EqualFold(n.Host, host) || n.Hostname != "" && strings.EqualFold(n.Hostname, host)) &&
			(int64(n.Port) == port || n.TLSPort != 0 && int64(n.TLSPort) == port) {
			return n
		}
	}
	return nil
}
