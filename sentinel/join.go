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

// A Sentinel's way into the servers that it watches. It asks the port that "sentinel monitor" names where other nodes join,
// and starts a witness that does. A witness that has joined once finds its server again by what it knows itself, so the
// process can start while the master is down.

// memberships are the nodes of a Sentinel, one for each server.
type memberships struct {
	cfg    *config.Config
	secure *network.TLS
	log    hclog.Logger
}

// introduceLimit is how long a server may take to say where others join it.
const introduceLimit = 5 * time.Second

// placeStep is how far the ports for other nodes are apart from each other, so that Sentinels with neighbouring ports on one
// machine don't meet.
const placeStep = 1000

// errOtherServer is for a server that belongs to Redis.
var errOtherServer = errors.New("that server is not Quorate: Redis and Valkey must be monitored by their own Sentinel (redis-sentinel)")

// introduce asks the master, or one of its replicas, where the process can join it.
func (s *memberships) introduce(ctx context.Context, m *config.SentinelMaster) (at node.Address, err error) {
	places := append([]config.SentinelPeer{{Host: m.Host, Port: m.Port}}, m.Replicas...)
	for i, p := range places {
		ctx, cancel := context.WithTimeout(ctx, introduceLimit)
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
			err = failed // the others are asked only because they may live
		}
	}
	return at, err
}

// addressOf returns where a server has its clients and the other nodes.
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
	at, err := s.introduce(ctx, m)
	if err != nil {
		if _, known := os.Stat(filepath.Join(dir, "node.json")); known != nil {
			return nil, err
		}
		at = node.Address{Host: m.Host, Port: m.Port, PeerPort: min(m.Port+10000, 65535)} // what it knows itself counts
	}
	port, err := now.EffectivePeerPort()
	if err != nil {
		return nil, err
	}
	if port += int64(place) * placeStep; port > 65535 {
		return nil, fmt.Errorf("no peer port above %d is available for another monitored "+
			"server: set quorate-peer-port, or use another process", port-placeStep)
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, err
	}
	cfg := s.cfg.With(func(c *config.Settings) {
		c.DataDir, c.PeerPort = dir, port
		c.InitialNodes = []string{net.JoinHostPort(at.Host, strconv.Itoa(at.Port))}
		if c.MasterAuth == "" {
			c.MasterAuth = m.AuthPass // as servers that replicate each other have the same for both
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

// forget implements admin.SentinelOptions.Forget. The files may have the last writes of a server that is gone, so they are
// kept until the next one of the name is forgotten.
func (s *memberships) forget(name string) error {
	dir := admin.SentinelDir(s.cfg.Current(), name)
	if err := os.RemoveAll(dir + ".removed"); err != nil {
		return err
	}
	return os.Rename(dir, dir+".removed")
}
