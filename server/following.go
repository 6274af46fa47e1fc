package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/follow"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/server/network"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// This file connects REPLICAOF to the node. If the target is a Redis or Valkey server, this server
// "follows" it: package follow applies its replication stream. If the target is a Quorate server,
// this node asks to join it as a Raft member instead.

// replTimeout is how long an external primary may be silent before the link counts as broken. It is
// the default of Redis's repl-timeout.
const replTimeout = time.Minute

// followOptions returns the options for replicating another server (REPLICAOF) in plain mode.
func followOptions(cfg *config.Config, n *node.Node, clients *transport.Server, secure *network.TLS, names command.Names, runID string, log hclog.Logger) follow.Options {
	return follow.Options{
		Group:     func() *store.Group { return n.Router.Local(0) },
		Access:    func() follow.Access { return accessTo(cfg, secure, replTimeout) },
		Join:      joinServer(cfg, n, secure),
		RunID:     runID,
		Databases: cfg.Current().DatabaseCount(), Names: names, Dir: cfg.Current().DataPath(),
		Publish: clients.PublishHere, Logger: log.Named("following"),
		SkipUnsupported: func() bool { return cfg.Current().SkipUnsupported },
	}
}

func accessTo(cfg *config.Config, secure *network.TLS, timeout time.Duration) follow.Access {
	s := cfg.Current()
	return follow.Access{User: s.MasterUser, Password: s.MasterAuth, TLS: secure.ToFollowed(), Port: int(s.ClientPort()), Timeout: timeout}
}

// joinTimeout limits the handshake with a server that may be a Quorate server.
const joinTimeout = 5 * time.Second

// requestJoin asks the server at addr to admit this node.
func requestJoin(ctx context.Context, addr string, cfg *config.Config, n *node.Node, secure *network.TLS) (follow.Place, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	return follow.RequestJoin(ctx, addr, accessTo(cfg, secure, joinTimeout), follow.JoinRequest{ID: n.ID(), Level: int(n.HighestLevel())})
}

// callMissed returns a function that probes a missing member's client port, in case it has
// restarted without its data. See node/internal/membership/replacement.go.
func callMissed(cfg *config.Config, secure *network.TLS) func(ctx context.Context, member, self slots.Node) error {
	return func(ctx context.Context, member, self slots.Node) error {
		if cfg.Current().TLS.Replication {
			member.Port, self.Port = member.ClientPort(true), self.ClientPort(true)
		}
		return follow.Call(ctx, member.Addr(), accessTo(cfg, secure, joinTimeout), self.Host, self.Port)
	}
}

// joinServer returns a function that joins the target of REPLICAOF as a member, if that target is a
// Quorate server.
func joinServer(cfg *config.Config, n *node.Node, secure *network.TLS) func(context.Context, string) error {
	return func(ctx context.Context, addr string) error {
		ctx, cancel := context.WithTimeout(ctx, 2*joinTimeout)
		defer cancel()
		nobody := func() error { return n.Router.Local(0).Propose(&fsm.Unit{Ops: []fsm.Op{fsm.FollowNobody()}}) }
		if self := n.Self(); n.Router.Clustered() && follow.SameServer(addr, self.Host, self.Port, self.TLSPort) {
			return nobody() // Another node received a second REPLICAOF while it was joining this one.
		}
		to, err := requestJoin(ctx, addr, cfg, n, secure)
		if err != nil {
			return err
		}
		err = n.Join.Accept(ctx, node.Invitation{PeerAddr: to.PeerAddr, Cluster: to.Cluster})
		if errors.Is(err, node.ErrMember) { // The target is a member that was offline during REPLICAOF.
			return nobody()
		}
		if errors.Is(err, node.ErrOthersThere) {
			return fmt.Errorf("%w: %w, and all of them replicate it", follow.ErrNotOurs, err)
		}
		return err
	}
}
