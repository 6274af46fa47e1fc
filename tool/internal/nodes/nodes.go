// Package nodes connects a long-running tool to a server or cluster, and follows failovers and
// redirects.
package nodes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/tool/backup"
)

// discoveryTimeout allows for CLUSTER STATE waiting for nodes that do not respond.
const discoveryTimeout = 10 * time.Second

// A Client sends all commands to one node, and moves on when that node fails or redirects. It
// learns the other nodes from CLUSTER STATE, which also works in plain mode. It is safe for
// concurrent use.
type Client struct {
	access    backup.Access
	db        int
	seeds     []string // The addresses on the command line.
	stop      context.CancelFunc
	discovery sync.WaitGroup

	mu      sync.Mutex
	cluster string   // The cluster's ID, or "" if it is unknown.
	known   []string // The seeds and the discovered addresses.
	turn    int      // The index in known that was tried last.
	current string
	checked string          // The last address that checkMember has accepted.
	idle    *backup.Session // A connection to current, or nil.
}

// Connect finds a node that responds, among access.Addr and the fallbacks. It does not retry,
// because the address may be mistyped.
func Connect(ctx context.Context, access backup.Access, fallbacks []string, db int) (*Client, error) {
	seeds := append([]string{access.Addr}, fallbacks...)
	n := &Client{access: access, db: db, seeds: seeds, known: seeds}
	var failures error
	for n.turn, n.current = range seeds {
		// A user who may not run CLUSTER STATE can still use the seeds.
		err := n.discover(ctx)
		if err != nil && !errors.As(err, new(*backup.Refusal)) {
			failures = errors.Join(failures, err)
			continue
		}
		ctx, n.stop = context.WithCancel(context.WithoutCancel(ctx))
		n.discovery.Go(func() {
			for retry.Sleep(ctx, discoveryDelay(err)) {
				err = n.discover(ctx)
			}
		})
		return n, nil
	}
	return nil, fmt.Errorf("cannot connect to the server: %w", failures)
}

// discoveryDelay returns the time until the next discovery, given the result of the last.
func discoveryDelay(err error) time.Duration {
	if err != nil && Retryable(err) {
		return 2 * time.Second
	}
	return time.Minute
}

// Close stops the discovery and closes the idle connection.
func (n *Client) Close() {
	n.stop()
	n.discovery.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.switchTo("")
}

// Do sends a command once, to a node that belongs to the cluster. A timeout of zero means no limit.
// An error reply is a *backup.Refusal.
func (n *Client) Do(ctx context.Context, timeout time.Duration, args ...string) (respclient.Reply, error) {
	return n.send(ctx, timeout, true, args)
}

// DoUnchecked is like Do, but takes no time to check that a new node belongs to the cluster. Use it
// for urgent commands that do no harm at an unrelated server.
func (n *Client) DoUnchecked(ctx context.Context, timeout time.Duration, args ...string) (respclient.Reply, error) {
	return n.send(ctx, timeout, false, args)
}

func (n *Client) send(ctx context.Context, timeout time.Duration, check bool, args []string) (r respclient.Reply, err error) {
	addr, session := n.borrow()
	defer func() { n.settle(addr, session, err) }()
	if check {
		if err := n.checkMember(ctx, addr); err != nil {
			return r, err
		}
	}
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	if session == nil {
		if session, err = n.access.Open(ctx, addr, n.db); err != nil {
			return r, err
		}
	}
	return session.Do(ctx, args...)
}

// borrow returns the current node, and the idle connection to it if there is one.
func (n *Client) borrow() (addr string, session *backup.Session) {
	n.mu.Lock()
	defer n.mu.Unlock()
	session, n.idle = n.idle, nil
	return n.current, session
}

// settle keeps or closes the connection of a finished command, and chooses the node for the next.
func (n *Client) settle(addr string, session *backup.Session, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err == nil && addr == n.current && n.idle == nil {
		n.idle = session
	} else if session != nil {
		session.Close()
	}
	if err == nil || addr != n.current || errors.Is(err, context.Canceled) || HasCode(err, "LEASELOST") {
		return
	}
	if refused, ok := errors.AsType[*backup.Refusal](err); ok {
		if target, ok := refused.Moved(); ok {
			n.switchTo(target)
			return
		}
	}
	if n.turn = (n.turn + 1) % len(n.known); n.known[n.turn] == addr {
		n.turn = (n.turn + 1) % len(n.known)
	}
	n.switchTo(n.known[n.turn])
}

// switchTo changes the current node. The caller holds n.mu.
func (n *Client) switchTo(addr string) {
	if n.idle != nil {
		n.idle.Close()
	}
	n.current, n.idle = addr, nil
}

// checkMember returns an error if a discovered address leads to an unrelated server, as it can
// behind a tunnel or NAT.
func (n *Client) checkMember(ctx context.Context, addr string) error {
	n.mu.Lock()
	cluster, checked := n.cluster, n.checked
	n.mu.Unlock()
	if cluster == "" || addr == checked || slices.Contains(n.seeds, addr) {
		return nil
	}
	s, err := n.state(ctx, addr)
	if err != nil {
		return err
	}
	if s.Cluster != cluster {
		return fmt.Errorf("%s belongs to another cluster", addr)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.checked = addr
	return nil
}

// discover asks the current node for the addresses of the others.
func (n *Client) discover(ctx context.Context) error {
	n.mu.Lock()
	addr := n.current
	n.mu.Unlock()
	s, err := n.state(ctx, addr)
	if err != nil || filepath.IsAbs(n.access.Addr) { // All connections use that Unix socket.
		return err
	}
	known := slices.Clone(n.seeds)
	for _, member := range s.Nodes {
		host, port, _ := net.SplitHostPort(member.Address)
		if n.access.TLS != nil && member.TLSPort != 0 {
			port = strconv.Itoa(member.TLSPort)
		}
		if at := net.JoinHostPort(host, port); host != "" && member.Role != "witness" && !slices.Contains(known, at) {
			known = append(known, at)
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cluster == "" || n.cluster == s.Cluster {
		n.cluster, n.known = s.Cluster, known
	}
	return nil
}

func (n *Client) state(ctx context.Context, addr string) (s node.State, err error) {
	access := n.access
	access.Timeout = min(access.Timeout, discoveryTimeout)
	text, err := access.Ask(ctx, addr, "CLUSTER", "STATE")
	if err == nil {
		err = json.Unmarshal([]byte(text), &s)
	}
	return s, err
}
