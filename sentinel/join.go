package sentinel

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/follow"
	"github.com/quorate/quorate/internal/process"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/server/network"
	"github.com/quorate/quorate/store"
)

// This file joins the servers that a Sentinel monitors. The Sentinel asks the address in "sentinel
// monitor" for the server's peer address, and starts a witness node that joins there. A witness
// that has joined before finds its peers from its own files, so the Sentinel can start while the
// primary is down.

// memberships creates and discards a Sentinel's witness nodes, one per monitored server.
type memberships struct {
	cfg    *config.Config
	secure *network.TLS
	log    hclog.Logger
}

// joinRequestTimeout is how long a server may take to reply with its peer address.
const joinRequestTimeout = 5 * time.Second

// peerPortStep is the distance between the peer ports of a Sentinel's witnesses. It is large so
// that Sentinels with adjacent ports on one machine do not collide.
const peerPortStep = 1000

// errOtherServer means that the monitored server is not a Quorate server.
var errOtherServer = errors.New("that server is not Quorate: Redis and Valkey must be monitored by their own Sentinel (redis-sentinel)")

// requestJoin asks the primary, and then each known replica, for the address at which to join.
func (s *memberships) requestJoin(ctx context.Context, m *config.SentinelMaster) (at node.Address, err error) {
	places := append([]config.SentinelPeer{{Host: m.Host, Port: m.Port}}, m.Replicas...)
	for i, p := range places {
		ctx, cancel := context.WithTimeout(ctx, joinRequestTimeout)
		place, failed := follow.RequestJoin(ctx, net.JoinHostPort(p.Host, strconv.Itoa(p.Port)),
			follow.Access{User: m.AuthUser, Password: m.AuthPass, TLS: s.secure.ToFollowed(), Port: int(s.cfg.Current().ClientPort())},
			follow.JoinRequest{ID: s.cfg.Current().Sentinel.ID, Level: int(rules.Newest), Witness: true})
		cancel()
		if failed == nil {
			return addressOf(p, place.PeerAddr)
		}
		switch text := failed.Error(); {
		case errors.Is(failed, follow.ErrNotOurs):
			failed = errOtherServer
		case strings.Contains(text, "NOAUTH"):
			failed = fmt.Errorf(`the server requires a password: add a line "sentinel auth-pass %s PASSWORD"`, m.Name)
		case strings.Contains(text, "WRONGPASS"):
			failed = errors.New(`the server rejected the credentials in "sentinel auth-pass" and "sentinel auth-user"`)
		}
		if i == 0 {
			err = failed // Report the primary's error. The replicas are only fallbacks.
		}
	}
	return at, err
}

// addressOf combines a server's client port and peer address into a node.Address.
func addressOf(p config.SentinelPeer, peerAddr string) (at node.Address, err error) {
	host, port, err := net.SplitHostPort(peerAddr)
	if err != nil {
		return at, err
	}
	at = node.Address{Host: host, Port: p.Port}
	at.PeerPort, err = strconv.Atoi(port)
	return at, err
}

// join implements admin.SentinelOptions.Join.
func (s *memberships) join(ctx context.Context, m *config.SentinelMaster, place int) (*node.Node, error) {
	now := s.cfg.Current()
	dir := admin.SentinelDir(now, m.Name)
	at, err := s.requestJoin(ctx, m)
	if err != nil {
		if _, known := os.Stat(filepath.Join(dir, "node.json")); known != nil {
			return nil, err
		}
		// A guess is enough, because the witness uses the addresses that it has stored.
		at = node.Address{Host: m.Host, Port: m.Port, PeerPort: min(m.Port+10000, 65535)}
	}
	port, err := now.EffectivePeerPort()
	if err != nil {
		return nil, err
	}
	if port += int64(place) * peerPortStep; port > 65535 {
		return nil, fmt.Errorf("no peer port above %d is available for another monitored "+
			"server: set quorate-peer-port, or use another process", port-peerPortStep)
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, err
	}
	cfg := s.cfg.With(func(c *config.Settings) {
		c.DataDir, c.PeerPort = dir, port
		c.InitialNodes = []string{net.JoinHostPort(at.Host, strconv.Itoa(at.Port))}
		if c.MasterAuth == "" {
			c.MasterAuth = m.AuthPass // Replicated servers usually use one password for both.
		}
		if c.Announce.IP == "" {
			c.Announce.IP = c.Sentinel.AnnounceIP
		}
	})
	c := cfg.Current()
	log := s.log.Named(m.Name)
	o := network.NodeOptions(c, log)
	o.Dir, o.Cluster, o.Plain, o.Witness = dir, true, true, true
	o.Limits = func() map[string]int { return c.EncodingLimits() }
	o.OnSync = func(time.Duration) {}
	o.MaxLevel = func() rules.Level { return rules.Level(c.FeatureLevel) }
	o.Fatal = func(err error) {
		log.Error("stopping the process because continuing would put data at risk", "error", err)
		process.Abort()
	}
	o.Group = func(g *store.GroupOptions) { g.SnapshotBytes = c.SnapshotLogSize }
	if err := network.NameNode(&o, cfg, log); err != nil {
		return nil, err
	}
	network.MovePeerPort(&o, cfg, now.PeerPort != 0 || now.ClusterPort != 0, log)
	o.InitialNodes, o.Join = nil, []node.Address{at}
	if _, err := network.ProtectLinks(cfg, &o, log); err != nil {
		return nil, err
	}
	return node.Open(o)
}

// forget implements admin.SentinelOptions.Forget. The files may hold the last writes of a lost
// server, so they are kept until another witness with the same name is forgotten.
func (s *memberships) forget(name string) error {
	dir := admin.SentinelDir(s.cfg.Current(), name)
	if err := os.RemoveAll(dir + ".removed"); err != nil {
		return err
	}
	return os.Rename(dir, dir+".removed")
}
