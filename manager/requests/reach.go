package requests

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/manager/adopt"
	"github.com/quorate/quorate/manager/state"
)

// Adoption turns a manually started server into a managed database: new nodes that the manager runs
// (members) join the server, and then its original nodes leave. This file checks beforehand that
// the members' machines can connect to that server.

// locate resolves a server's address to an IP address that all machines can use throughout the
// adoption, replacing a loopback address with this machine's. It rejects a server that already
// belongs to a managed database.
func (q *Requests) locate(ctx context.Context, s *state.State, address string) (string, *state.Problem) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" {
		return "", adopt.Refuse("invalid server address %.100q: expected HOST:PORT", address)
	}
	ips, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil {
		return "", adopt.Refuse("cannot resolve %s: %v", host, err)
	}
	if i := slices.IndexFunc(ips, func(ip string) bool { return Reach(ctx, net.JoinHostPort(ip, port)) == "" }); i > 0 {
		ips = ips[i:]
	}
	host = ips[0]
	if own := s.Machines[q.Cluster.Load().Machine()].Address; net.ParseIP(host).IsLoopback() && !net.ParseIP(own).IsLoopback() {
		if why := Reach(ctx, net.JoinHostPort(own, port)); why != "" {
			return "", adopt.Refuse("the server is reachable only at %s, not at this machine's address: %s. Add that address to the server's bind directive", host, why)
		}
		host = own
	}
	for _, id := range s.DatabaseIDs() {
		d := s.Databases[id]
		if slices.ContainsFunc(d.Members, func(member *state.Member) bool {
			return s.Machines[member.Machine].Host(d.PortOf(member)) == net.JoinHostPort(host, port)
		}) {
			return "", adopt.Refuse("%s is already database %d (%s)", address, id, d.Wanted.Name)
		}
	}
	return net.JoinHostPort(host, port), nil
}

// Reach tries a TCP connection from this machine. It returns the error text, or "" on success.
func Reach(ctx context.Context, address string) string {
	conn, err := (&net.Dialer{Timeout: 2 * time.Second}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err.Error()
	}
	_ = conn.Close() // the connection was only a probe
	return ""
}

// checkReachable returns why a machine cannot connect to one of the server's nodes, or "" if it can
// connect to all of them.
func (q *Requests) checkReachable(ctx context.Context, s *state.State, f *adopt.Server, machine int) string {
	var all []string
	for _, n := range f.Nodes {
		host, _, _ := net.SplitHostPort(n.Address) // package adopt built the address
		if all = append(all, n.Address); f.Linked {
			all = append(all, net.JoinHostPort(host, strconv.Itoa(f.Port+state.LinkPorts)))
		}
		if machine != q.Cluster.Load().Machine() && net.ParseIP(host).IsLoopback() && !net.ParseIP(s.Machines[machine].Address).IsLoopback() {
			return fmt.Sprintf("node %d will hold the data, but other machines cannot connect to %s: specify an address that all machines can reach, and add it to the server's bind directive", machine, host)
		}
	}
	for _, address := range all {
		if text := q.Machines.Reach(ctx, machine, address); text != "" {
			return fmt.Sprintf("node %d, which will hold the data, cannot reach %s: %s. Check the server's bind directive and that the port is open", machine, address, text)
		}
	}
	return ""
}
