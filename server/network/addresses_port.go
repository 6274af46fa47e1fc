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

// The peer port defaults to the client port plus 10000. For client ports from 22768, such as
// Sentinel's 26379, that falls in Linux's ephemeral port range. An outgoing connection may thus
// occupy it, even for a minute after it has closed.
//
// A Sentinel, or a node that joins through REPLICAOF, announces its peer port, so it can fall back
// to a port below that range. It saves its choice, because peers will look for it there after a
// restart. Nodes in quorate-initial-nodes never move, since their ports are in each other's
// configurations.

// portStep is the distance between candidate ports.
const portStep = 1000

// peerPortFile is the file in the data directory that stores the fallback port.
const peerPortFile = "peer-port"

// MovePeerPort selects a free peer port for o. Call it after NameNode. It does nothing if fixed is
// set, which means that the configuration determines the port.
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
		_ = l.Close() // The listener was only a test.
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
			return // Listening on the default port will report the error.
		}
		log.Warn("the default peer port is in use, so this node uses another; set quorate-peer-port to choose one", "port", port, "taken", before)
		if err := os.WriteFile(path, []byte(strconv.Itoa(port)+"\n"), 0o640); err != nil {
			log.Warn("cannot save the peer port for the next start", "reason", err)
		}
	}
	o.Self.PeerPort = port
	o.Network = peerNetwork{addrs: listenAddrs(s, int64(port)), source: func() string { return cfg.Current().BindSourceAddr }}
}

// portsBelow returns candidate ports below limit: first upwards from client, and then downwards.
func portsBelow(client, limit int) (ports []int) {
	for p := client + portStep; p < limit; p += portStep {
		ports = append(ports, p)
	}
	for p := min(client, limit) - portStep; p > 1024; p -= portStep {
		ports = append(ports, p)
	}
	return ports
}

// firstOutgoingPort returns the start of the system's ephemeral port range.
func firstOutgoingPort() int {
	text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	if words := strings.Fields(string(text)); err == nil && len(words) == 2 {
		if first, err := strconv.Atoi(words[0]); err == nil {
			return first
		}
	}
	return 32768 // Linux's default; other systems begin higher
}
