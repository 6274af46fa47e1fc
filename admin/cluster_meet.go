package admin

import (
	"context"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/transport"
)

// clusterMeet implements CLUSTER MEET ip port [cluster-bus-port].
func (cc *ClusterCommands) clusterMeet(s *transport.Session, args [][]byte) {
	if len(args) > 5 {
		wrongClusterArgs(s, args)
		return
	}
	port, ok := keyspace.ParseInt(args[3])
	if !ok {
		s.Error("ERR Invalid TCP base port specified: " + string(args[3]))
		return
	}
	bus := port + 10000
	if len(args) == 5 {
		if bus, ok = keyspace.ParseInt(args[4]); !ok {
			s.Error("ERR Invalid TCP bus port specified: " + string(args[4]))
			return
		}
	}
	host := string(args[2])
	if net.ParseIP(host) == nil || port <= 0 || port > 65535 || bus <= 0 || bus > 65535 {
		s.Error("ERR Invalid node address specified: " + host + ":" + string(args[3]))
		return
	}
	runClusterChange(s, func(ctx context.Context) error {
		return cc.a.Node.Join.Meet(ctx, net.JoinHostPort(host, strconv.FormatInt(bus, 10)))
	})
}

// meetTimeout is how long a command waits for a node that is not in the slot map yet.
const meetTimeout = 10 * time.Second

// awaitMet waits for a node that may still be joining. CLUSTER MEET replies before the join is
// complete, so the next command can name a node that is not known yet.
func (cc *ClusterCommands) awaitMet(id []byte) {
	ctx, cancel := context.WithTimeout(context.Background(), meetTimeout)
	defer cancel()
	cc.a.Node.Join.AwaitMet(ctx, strings.ToLower(string(id)))
}
