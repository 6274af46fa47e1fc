//go:build linux

package main

import (
	"context"
	"net"
)

// baseline names the system with which the others are compared.
const baseline = "etcd"

// systems lists the columns of the table.
var systems = []system{{baseline, etcd{}}, {"quorate", quorate{shards: 1}}, {"quorate4", quorate{shards: 4}}}

// system is a server in one configuration.
type system struct {
	name string
	driver
}

// driver contains everything that differs between the systems.
type driver interface {
	// binary returns the absolute path of the server.
	binary() (string, error)
	// args returns the command line of node i, whose data directory is dir.
	args(addrs []string, i int, dir string, f fault) []string
	// open starts the client protocol on a connection.
	open(ctx context.Context, conn net.Conn) (session, error)
	// isPrimary reports whether a node is the primary. It fails if the node is not ready.
	isPrimary(ctx context.Context, addr string) (bool, error)
}

// session is a client connection with at most one request in flight. Close interrupts the request.
type session interface {
	// put writes a key.
	put(key string, value []byte) error
	// get reads a key, and returns the undecoded reply.
	get(key string) ([]byte, error)
	Close() error
}
