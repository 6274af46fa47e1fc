// Package operate administers a running cluster through a client connection: it adds, removes and
// replaces nodes, and moves slots. The cluster continues a started operation automatically, so each
// call can be interrupted and resumed.
package operate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/tool/backup"
)

// Cluster is an administrative client for a running cluster. It is not safe for concurrent use.
type Cluster struct {
	Access backup.Access
	Out    io.Writer // Receives results.
	Show   io.Writer // Receives progress.
	JSON   bool      // Write both results and progress to Out, as JSON.

	known []string // Node addresses, starting with the one that replied last.
	last  string   // The last progress line.
	shown bool     // A progress line is displayed, and the next one replaces it.

	secondary bool // It stands for a node other than the one that --server names.
}

// retryTimeout limits the retries after temporary failures.
const retryTimeout = 30 * time.Second

// ask tries a command on each known node, except the one at the address without, until it succeeds.
// It retries temporary failures for retryTimeout, so the command may run more than once.
func (c *Cluster) ask(ctx context.Context, without string, args ...string) (string, error) {
	if len(c.known) == 0 {
		c.known = []string{c.Access.Addr}
	}
	for began := time.Now(); ; {
		var first error
		for _, addr := range slices.Clone(c.known) {
			if addr == without {
				continue
			}
			one := c.Access
			one.Timeout = min(one.Timeout, 10*time.Second)
			text, err := one.Ask(ctx, addr, args...)
			if err == nil {
				c.prefer(addr)
				return text, nil
			}
			var refused *backup.Refusal
			if errors.As(err, &refused) && !refused.Passing() {
				return "", explain(refused)
			}
			if first == nil {
				first = err
			}
		}
		var refused *backup.Refusal
		answers := errors.As(first, &refused)
		switch {
		case ctx.Err() != nil:
			return "", ctx.Err()
		case first == nil:
			return "", errors.New("no other known node to ask")
		case !answers && len(c.known) == 1: // Fail at once: the address may be mistyped.
			return "", c.withAddressHint(first)
		case time.Since(began) > retryTimeout:
			return "", first
		}
		if !retry.Sleep(ctx, 200*time.Millisecond) {
			return "", ctx.Err()
		}
	}
}

// askAt is like ask, but uses only the node at addr.
func (c *Cluster) askAt(ctx context.Context, addr string, args ...string) (string, error) {
	one := &Cluster{Access: c.Access, known: []string{addr}, secondary: true}
	return one.ask(ctx, "", args...)
}

// withAddressHint adds advice to err if no connection could be made to the address in --server.
func (c *Cluster) withAddressHint(err error) error {
	failed, ok := errors.AsType[*net.OpError](err)
	if !ok || failed.Op != "dial" || c.secondary {
		return err
	}
	return fmt.Errorf("%w. Check that a server is running there, or specify another with --server HOST:PORT", err)
}

// explain adds advice to common error replies.
func explain(r *backup.Refusal) error {
	switch {
	case strings.Contains(r.Text, "unknown subcommand"), strings.Contains(r.Text, "unknown command"):
		return fmt.Errorf("%w: this node's release does not support the operation: upgrade it first", r)
	case strings.Contains(r.Text, "cluster support disabled"):
		return fmt.Errorf(`%w: this server is in plain mode. Add replicas with REPLICAOF; see "Plain server with replicas" in docs/install.md`, r)
	case strings.HasPrefix(r.Text, "NOAUTH"), strings.HasPrefix(r.Text, "WRONGPASS"):
		return fmt.Errorf("%w Set the password in REDISCLI_AUTH, or use --askpass", r)
	}
	return r
}

func (c *Cluster) prefer(addr string) {
	c.known = append([]string{addr}, slices.DeleteFunc(c.known, func(a string) bool { return a == addr })...)
}

// State returns the reply of CLUSTER STATE, and remembers the addresses of the nodes that are up.
func (c *Cluster) State(ctx context.Context) (*node.State, error) { return c.stateWithout(ctx, "") }

// confirmedState is like State, but waits up to retryTimeout for a state that a majority has
// confirmed, so that decisions are not based on a stale slot map.
func (c *Cluster) confirmedState(ctx context.Context) (*node.State, error) {
	for began := time.Now(); ; {
		s, err := c.State(ctx)
		if err != nil || s.Confirmed != "no" || time.Since(began) > retryTimeout {
			return s, err // Without a majority, the change fails with its own explanation.
		}
		if !retry.Sleep(ctx, pollEvery) {
			return nil, ctx.Err()
		}
	}
}

// stateWithout is like State, but does not query the node at the given address.
func (c *Cluster) stateWithout(ctx context.Context, without string) (*node.State, error) {
	text, err := c.ask(ctx, without, "CLUSTER", "STATE")
	if err != nil {
		return nil, err
	}
	s := &node.State{}
	if err := json.Unmarshal([]byte(text), s); err != nil {
		return nil, fmt.Errorf("%s: invalid reply to CLUSTER STATE: %w", c.known[0], err)
	}
	for _, n := range s.Nodes {
		if addr := c.addressOf(&n); n.Up && !slices.Contains(c.known, addr) {
			c.known = append(c.known, addr)
		}
	}
	return s, nil
}

// addressOf returns a node's client address, with its TLS port if this client uses TLS.
func (c *Cluster) addressOf(n *node.NodeState) string {
	if c.Access.TLS != nil && n.TLSPort != 0 {
		host, _, _ := net.SplitHostPort(n.Address)
		return net.JoinHostPort(host, strconv.Itoa(n.TLSPort))
	}
	return n.Address
}

// find returns the node with the given address or unique ID prefix.
func find(s *node.State, name string) (*node.NodeState, error) {
	var found []*node.NodeState
	for i := range s.Nodes {
		n := &s.Nodes[i]
		host, port, _ := net.SplitHostPort(n.Address)
		switch {
		case n.Address == name, n.ID == strings.ToLower(name), n.Hostname != "" && net.JoinHostPort(n.Hostname, port) == name, sameAddress(name, host, port),
			n.TLSPort != 0 && net.JoinHostPort(host, strconv.Itoa(n.TLSPort)) == name:
			return n, nil
		case name != "" && strings.HasPrefix(n.ID, strings.ToLower(name)):
			found = append(found, n)
		}
	}
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return nil, fmt.Errorf(`there is no node %s: "quorate cluster status" lists the nodes`, printable(name))
	}
	return nil, fmt.Errorf("%d nodes have an ID that begins with %s: use a longer prefix", len(found), printable(name))
}

// sameAddress reports whether name and host:port resolve to a common address, as localhost:6379 and
// 127.0.0.1:6379 do.
func sameAddress(name, host, port string) bool {
	h, p, err := net.SplitHostPort(name)
	if err != nil || p != port {
		return false
	}
	wanted, err := net.LookupHost(h)
	if err != nil || slices.Contains(wanted, host) {
		return err == nil
	}
	own, err := net.LookupHost(host)
	return err == nil && slices.ContainsFunc(own, func(ip string) bool { return slices.Contains(wanted, ip) })
}

func byID(s *node.State, id string) *node.NodeState {
	if i := slices.IndexFunc(s.Nodes, func(n node.NodeState) bool { return n.ID == id }); i >= 0 {
		return &s.Nodes[i]
	}
	return nil
}
