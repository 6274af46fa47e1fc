package follow

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// A Quorate node asks to join a server over that server's client port, because this is the only
// address that "replicaof" and "sentinel monitor" provide. Before a standalone server replies, it
// opens its peer port and bootstraps a single-node cluster.

// JoinRequest describes a node that asks to join a server.
type JoinRequest struct {
	ID      string // of the node, 40 hexadecimal digits
	Level   int    // the highest feature level that it supports
	Witness bool   // it votes but serves no data; otherwise it is a replica
}

// Place is the peer address and cluster that a new node should join.
type Place struct {
	PeerAddr string // "host:port" on which the server listens for other nodes
	Cluster  string // the ID of its cluster
}

// ErrNotOurs means that a server is not Quorate, or runs a release that does not accept join
// requests. Only Redis replication can be used with it.
var ErrNotOurs = errors.New("that server does not accept other nodes")

// unknownOptionErrors are substrings of other servers' replies to an unknown REPLCONF option.
var unknownOptionErrors = []string{"Unrecognized REPLCONF option", "unknown command", "syntax error"}

// RequestJoin asks the server at the client address addr ("host:port") where a node can join it. It
// changes nothing on the requesting node. The error wraps ErrNotOurs if the server does not support
// the request. Other errors may be transient: see [Refused].
func RequestJoin(ctx context.Context, addr string, a Access, who JoinRequest) (Place, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return Place{}, err
	}
	if a.Timeout == 0 {
		a.Timeout = probeTimeout
	}
	l, err := connect(ctx, addr, a)
	if err != nil {
		return Place{}, err
	}
	defer l.close()
	defer context.AfterFunc(ctx, l.close)()
	role := "replica"
	if who.Witness {
		role = "witness"
	}
	text, err := l.ask("REPLCONF", "quorate-node", who.ID, strconv.Itoa(who.Level), role)
	switch {
	case errors.Is(err, errRefused) && slices.ContainsFunc(unknownOptionErrors, func(w string) bool { return strings.Contains(err.Error(), w) }):
		return Place{}, fmt.Errorf("%w: %w", ErrNotOurs, err)
	case err != nil:
		return Place{}, err
	}
	words := strings.Fields(text)
	if len(words) == 1 && words[0] == "OK" { // Some servers accept any unknown option.
		return Place{}, fmt.Errorf("%w: it replied only OK", ErrNotOurs)
	}
	if len(words) != 3 || words[0] != "OK" || checkID(words[2]) != nil {
		return Place{}, fmt.Errorf("unexpected reply to REPLCONF quorate-node: %.120q", text)
	}
	if port, err := strconv.Atoi(words[1]); err != nil || port < 1 || port > 65535 {
		return Place{}, fmt.Errorf("invalid port in the reply to REPLCONF quorate-node: %.20q", words[1])
	}
	return Place{net.JoinHostPort(host, words[1]), words[2]}, nil
}

// Call tells the server at the client address addr that the caller, at host and port, is missing a
// member that had this address. A Quorate server that has just started there without data then
// follows the caller.
func Call(ctx context.Context, addr string, a Access, host string, port int) error {
	l, err := connect(ctx, addr, a)
	if err != nil {
		return err
	}
	defer l.close()
	defer context.AfterFunc(ctx, l.close)()
	_, err = l.ask("REPLCONF", "quorate-missed", net.JoinHostPort(host, strconv.Itoa(port)))
	return err
}

// Refused reports whether an error from RequestJoin is a permanent rejection by a Quorate server.
func Refused(err error) bool {
	return errors.Is(err, errRefused) && !errors.Is(err, ErrNotOurs) && strings.Contains(err.Error(), errRefused.Error()+": ERR ")
}
