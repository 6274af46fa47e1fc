package main

import (
	"errors"
	"net"
	"slices"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
)

// Network connects the nodes, and can be made worse. Clients reach every node at all times.
type Network interface {
	// Addrs returns the addresses of the nodes, for clients and for each other.
	Addrs() []string
	// Command returns how a program is started as a node.
	Command(node int, binary string, args []string) (string, []string)
	// Name has the names of nodes lead to them: see machines.MachineName.
	Name(nodes ...int) error
	// Lose has so many of a hundred packets from one node to another get lost.
	Lose(from, to, percent int) error
	// Slow limits what a node sends so much that its messages wait for each other.
	Slow(node int) error
	// Heal ends what Lose and Slow have begun. The plan's delay remains.
	Heal() error
	// RoundTrip measures the round trip between two nodes.
	RoundTrip(a, b int) (time.Duration, error)
	Close() error
}

// newNetwork makes machines where that is possible: see package machines.
func newNetwork(n int, delay time.Duration) (Network, error) {
	if delay != 0 {
		return machines.NewDelayed(n, delay)
	}
	if canHarmLinks() {
		return machines.New(n)
	}
	ports, err := harness.FreePorts(n, 0)
	return loopback{harness.Addrs(ports)}, err
}

func canHarmLinks() bool { return machines.Possible() == nil }

// loopback is the machine's own network, for users who may not make others. Its links can't be harmed.
type loopback struct{ addrs []string }

var errNoLinks = errors.New("the nodes share the loopback interface")

func (l loopback) Addrs() []string { return l.addrs }

// Command adds the ports, which the nodes can't all have by default.
func (l loopback) Command(i int, binary string, args []string) (string, []string) {
	_, port, _ := net.SplitHostPort(l.addrs[i]) // made by newNetwork
	return binary, append(slices.Clone(args), "--port", port, "--quorate-metrics-port", "0")
}
func (l loopback) Name(...int) error                         { return errNoLinks }
func (l loopback) Lose(int, int, int) error                  { return errNoLinks }
func (l loopback) Slow(int) error                            { return errNoLinks }
func (l loopback) RoundTrip(int, int) (time.Duration, error) { return 0, errNoLinks }
func (l loopback) Heal() error                               { return nil }
func (l loopback) Close() error                              { return nil }
