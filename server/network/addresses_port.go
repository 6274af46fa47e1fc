package network

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/node"
)

// The port for other nodes is the client port plus 10000 unless the configuration names one. From 22768 on, as with a Sentinel's 26379,
// that lies where Linux takes ports for outgoing connections. So another program may have it, or a connection that has just ended, for
// a minute. A node that joins others by itself, a Sentinel or one that came by REPLICAOF, sends them its port. So it takes another one
// then, below that range, and keeps it: others may look for it there after a restart. Nodes of quorate-initial-nodes are called at
// ports that their configurations agree on, and stay there.

// portStep is how far the ports are apart that are tried.
const portStep = 1000

// peerPortFile has the port of a node that took another one than the usual.
const peerPortFile = "peer-port"

// MovePeerPort has a node that NameNode has named take a port that is free. fixed: the configuration names it.
func MovePeerPort(o *node.Options, cfg *config.Config, fixed bool, log hclog.Logger) {
	s, usual := cfg.Current(), o.Self.PeerPort
	if fixed || simulated.At(o.Dir) != nil {
		return
	}
	taken := func(port int) bool {
		l, err := peerNetwork{addrs: listenAddrs(s, int64(port))}.Listen(net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
		if err != nil {
			return errors.Is(err, syscall.EADDRINUSE)
		}
		_ = l.Close() // nobody has connected
		return false
	}
	path := filepath.Join(o.Dir, peerPortFile)
	port := usual
	if text, err := os.ReadFile(path); err == nil {
		if kept, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil && kept > 0 && kept <= 65535 {
			port = kept
		}
	}
	if taken(port) {
		before := port
		for _, port = range append([]int{usual}, portsBelow(int(s.ClientPort()), firstOutgoingPort())...) {
			if !taken(port) {
				break
			}
		}
		if taken(port) {
			return // to listen at the usual one says why
		}
		log.Warn("the default peer port is in use, so this node uses another; set quorate-peer-port to choose one", "port", port, "taken", before)
		if err := os.WriteFile(path, []byte(strconv.Itoa(port)+"\n"), 0o640); err != nil {
			log.Warn("cannot save the peer port for the next start", "reason", err)
		}
	}
	o.Self.PeerPort = port
	o.Network = peerNetwork{addrs: listenAddrs(s, int64(port)), source: func() string { return cfg.Current().BindSourceAddr }}
}

// portsBelow returns ports to try that are below a limit, the nearest above the client port first.
func portsBelow(client, limit int) (ports []int) {
	for p := client + portStep; p < limit; p += portStep {
		ports = append(ports, p)
	}
	for p := min(client, limit) - portStep; p > 1024; p -= portStep {
		ports = append(ports, p)
	}
	return ports
}

// firstOutgoingPort returns where the ports begin that the system takes for outgoing connections.
func firstOutgoingPort() int {
	text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	if words := strings.Fields(string(text)); err == nil && len(words) == 2 {
		if first, err := strconv.Atoi(words[0]); err == nil {
			return first
		}
	}
	return 32768 // Linux's default; other systems begin higher
}
