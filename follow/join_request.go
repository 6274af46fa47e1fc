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

// Nodes of ours find each other over the port for clients, the one that replicaof and sentinel monitor name: whoever
// wants to belong to a server introduces itself there. A server that was alone until then opens its port for nodes and
// founds a cluster of one before it answers.

// JoinRequest is a node that introduces itself.
type JoinRequest struct {
	ID      string // of the node, 40 hexadecimal digits
	Level   int    // the highest feature level that it takes
	Witness bool   // it votes and serves no data; otherwise it is a replica
}

// Place is where a newcomer joins.
type Place struct {
	PeerAddr string // where the server that was asked listens for other nodes, "host:port"
	Cluster  string // the ID of its cluster
}

// ErrNotOurs says that a server is none of ours, or of a release that takes in nobody: it can only be followed.
var ErrNotOurs = errors.New("that server does not accept other nodes")

// strangerWords are in what servers of other kinds say to an option that they don't know.
var strangerWords = []string{"Unrecognized REPLCONF option", "unknown command", "syntax error"}

// RequestJoin presents a node to the server at an address for clients, "host:port", with the user and password of a, and
// returns where the node can join it. Nothing has changed for the node then. The error wraps ErrNotOurs if the server is
// of another kind; any other error may pass, or says what is wrong.
func RequestJoin(ctx context.Context, addr string, a Access, who JoinRequest) (Place, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return Place{}, err
	}
	if a.Timeout == 0 {
		a.Timeout = probeLimit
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
	case errors.Is(err, errRefused) && slices.ContainsFunc(strangerWords, func(w string) bool { return strings.Contains(err.Error(), w) }):
		return Place{}, fmt.Errorf("%w: %w", ErrNotOurs, err)
	case err != nil:
		return Place{}, err
	}
	words := strings.Fields(text)
	if len(words) == 1 && words[0] == "OK" { // as some servers say to options that they don't know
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

// Call informs the server at an address for clients that this one misses the member that was there, and where it is itself. A server of
// ours that has just begun without data follows it then.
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

// Refused reports whether an error of RequestJoin says that a server of ours doesn't take in this node, now or later.
func Refused(err error) bool {
	return errors.Is(err, errRefused) && !errors.Is(err, ErrNotOurs) && strings.Contains(err.Error(), errRefused.Error()+": ERR ")
}
