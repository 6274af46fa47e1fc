// Package peer implements the connections between nodes. A [Mux] is a node's peer port. It carries
// the Raft traffic of all groups, each through a [GroupTransport], and the request/response
// services of higher layers ([Mux.Call] and [Mux.Handle]).
//
// The node that dials sends requests, and the node that accepts answers them, so two nodes have one
// TCP connection per direction. Each frame carries a length, a version, a kind and a call number.
// Responses can therefore arrive in any order, and a slow group does not delay the others. Small
// frames are combined into one system call, and the heartbeats of all groups share frames.
// Snapshots and streams use separate connections to the same port, so that they cannot delay
// heartbeats.
//
// A failed call may still have run on the other node, unless its error matches [ErrNotDelivered].
//
// # Authentication
//
// The handshake identifies the other node and its cluster. A node on another machine must
// authenticate with the shared secret, TLS or both; admit.go describes the exception for upgrades.
// A [Keyring] holds the current and previous secrets, so that nodes need not change theirs at the
// same instant. Connections with outdated credentials are replaced without interrupting calls.
//
// # Simulation
//
// Tests replace the [Network] with package simnet. All timeouts use package time, never the
// deadlines of net.Conn, so that a simulated network in a testing/synctest bubble behaves like a
// real one.
package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/simulated"
)

// Network opens and accepts byte streams. It is passed in so that a simulation
// (package simnet) takes the place of TCP.
type Network interface {
	// Dial connects to addr. It must return soon after ctx ends.
	Dial(ctx context.Context, addr string) (net.Conn, error)
	// Listen starts listening on addr, "host:port".
	Listen(addr string) (net.Listener, error)
}

// TCP is the Network of the operating system. The zero value works.
type TCP struct{}

// Dial connects to a TCP address.
func (TCP) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return simulated.Dial(ctx, &net.Dialer{}, "tcp", addr)
}

// Listen listens on a TCP address.
func (TCP) Listen(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

// Options configures a Mux. Addr and NodeID are required; a zero elsewhere means
// the default.
type Options struct {
	// Addr is what other nodes dial, "host:port". If its port is 0, the port of
	// the listener takes its place.
	Addr string
	// Listen is the address to listen on, if not Addr.
	Listen string
	// NodeID is this node's name, 1 to 64 visible ASCII characters. Groups know its replicas by
	// slots.ServerID. See Rename.
	NodeID string
	// ClusterID names the cluster this node belongs to, "" until it belongs to
	// one (at most 64 visible ASCII characters). It is called for every Raft RPC
	// and must neither block nor be slow. nil means "" for ever.
	ClusterID func() string
	// Keys are the secrets by which nodes prove that they belong together. nil: none for ever.
	Keys *Keyring
	// Certificates are for TLS. nil: none for ever.
	Certificates *Certificates
	// Earlier says whether nodes of releases that can't prove anything may still belong to the cluster: see admit.
	// nil: never.
	Earlier func() bool
	// ErrorCodes reports whether a node of this cluster understands error codes (rules.ErrorCodes).
	// An older release closes the connection if it receives one. nil means that no node does.
	ErrorCodes func(nodeID string) bool
	// Resolve returns where to dial a node, given its ID and the address that the
	// caller knows. It is asked for every request and must neither block nor be
	// slow. nil: that address.
	Resolve func(nodeID, addr string) string
	// Network defaults to TCP{}.
	Network Network
	// Logger defaults to one that discards.
	Logger hclog.Logger

	// DialTimeout limits connecting and handshake together, apart from the handshake's round trips.
	// Default 750 ms; it is also how long after a partition heals a node can stay unreachable.
	DialTimeout time.Duration
	// RPCTimeout limits heartbeats, votes, leadership transfers and calls without
	// a deadline of their own. Default 1 s.
	RPCTimeout time.Duration
	// AppendTimeout limits an AppendEntries that only reports the commit index. Default 5 s. A
	// request with entries waits for as long as its connection works.
	AppendTimeout time.Duration
	// StallTimeout is how long a connection with requests outstanding may stay
	// silent, pings included, before it is given up. Default 2 s. Too low breaks
	// slow links; too high prolongs recovery after a partition, because TCP's
	// own retransmissions become rare.
	StallTimeout time.Duration
	// ChunkTimeout is how long a snapshot stream may make no progress. Default 10 s.
	ChunkTimeout time.Duration
	// MaxFrame is the largest frame accepted or sent, in bytes. Default 64 MiB,
	// at least 64 KiB, at most 1 GiB. One log entry must fit.
	MaxFrame int
	// MaxBatch is the size in bytes above which one AppendEntries is sent as
	// several, so that a heartbeat never waits behind more. Default 2 MiB.
	MaxBatch int
	// MaxIncoming limits accepted connections. Default 1024.
	MaxIncoming int
	// MaxStrangers limits accepted connections that haven't proved anything yet. Default 128.
	MaxStrangers int
}

// Errors of this package. ErrNotDelivered is the one that decides what a client
// may get: any error without it leaves the outcome of a call unknown.
var (
	// ErrNotDelivered is wrapped by errors after which the request has certainly
	// not reached its handler: not connected, refused, no such service, busy.
	ErrNotDelivered = errors.New("peer: not delivered")
	// ErrClosed is returned once the Mux or the GroupTransport is closed.
	ErrClosed = errors.New("peer: closed")
	// ErrTimeout is returned when no answer came in time.
	ErrTimeout = errors.New("peer: timed out")
	// ErrConnectionLost is returned to every call that was waiting for an answer
	// on a connection that broke.
	ErrConnectionLost = errors.New("peer: connection lost")
	// ErrIdentity is returned when another node than the one meant answers at an address.
	ErrIdentity = errors.New("peer: another node answers at this address")
	// ErrCluster is returned when the two ends belong to different clusters, or,
	// for a Raft RPC, when one of them belongs to none.
	ErrCluster = errors.New("peer: not of the same cluster")
	// ErrTooLarge is returned for a message that exceeds MaxFrame.
	ErrTooLarge = errors.New("peer: message exceeds the frame limit")
	// ErrProtocol is returned when the other end sent bytes that are no valid message.
	ErrProtocol = errors.New("peer: protocol error")
)

// notDelivered wraps err so that it is also an ErrNotDelivered.
func notDelivered(err error) error {
	if errors.Is(err, ErrNotDelivered) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrNotDelivered, err)
}

// withDefaults fills in zero fields and rejects impossible ones.
func (o Options) withDefaults() (Options, error) {
	if !validName(o.NodeID) {
		return o, fmt.Errorf("peer: node id %q is not 1 to %d visible ASCII characters", o.NodeID, maxName)
	}
	if o.Addr == "" {
		return o, errors.New("peer: no address given")
	}
	if o.Listen == "" {
		o.Listen = o.Addr
	}
	if o.ClusterID == nil {
		o.ClusterID = func() string { return "" }
	}
	if o.Keys == nil {
		o.Keys = &Keyring{}
	}
	if o.Earlier == nil {
		o.Earlier = func() bool { return false }
	}
	if o.Resolve == nil {
		o.Resolve = func(_, addr string) string { return addr }
	}
	if o.Network == nil {
		o.Network = TCP{}
	}
	if o.Logger == nil {
		o.Logger = hclog.NewNullLogger()
	}
	for _, d := range []struct {
		field *time.Duration
		value time.Duration
	}{
		{&o.DialTimeout, 750 * time.Millisecond},
		{&o.RPCTimeout, time.Second},
		{&o.AppendTimeout, 5 * time.Second},
		{&o.StallTimeout, 2 * time.Second},
		{&o.ChunkTimeout, 10 * time.Second},
	} {
		if *d.field == 0 {
			*d.field = d.value
		}
		if *d.field < 0 {
			return o, errors.New("peer: negative time limit")
		}
	}
	for _, n := range []struct {
		field *int
		value int
	}{{&o.MaxFrame, 64 << 20}, {&o.MaxBatch, 2 << 20}, {&o.MaxIncoming, 1024}, {&o.MaxStrangers, 128}} {
		if *n.field == 0 {
			*n.field = n.value
		}
		if *n.field < 0 {
			return o, errors.New("peer: negative limit")
		}
	}
	if o.MaxFrame < 64<<10 || o.MaxFrame > 1<<30 {
		return o, fmt.Errorf("peer: frame limit %d is not between 64 KiB and 1 GiB", o.MaxFrame)
	}
	o.MaxBatch = min(knob.AppendBatch.Of(o.MaxBatch), o.MaxFrame/2)
	return o, nil
}
