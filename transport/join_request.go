package transport

import (
	"encoding/hex"
	"net"
	"strconv"
	"strings"
)

// JoinRequest is another node that wants to belong to this server.
type JoinRequest struct {
	ID      string // of the node, 40 hexadecimal digits
	Level   int    // the highest feature level that it takes
	Witness bool   // it votes and serves no data; otherwise it is a replica
}

// NumberFrom has later clients numbered from first on, if that is more than any has: the server is about to be one with
// others, whose clients have numbers, too.
func (s *Server) NumberFrom(first int64) {
	s.users.Log.NumberFrom(first)
	for last := s.lastID.Load(); last < first && !s.lastID.CompareAndSwap(last, first); last = s.lastID.Load() {
	}
}

// admitNode implements REPLCONF quorate-node ID level replica|witness, our own. Nodes meet here because the port for
// clients is the one that replicaof names, and a server alone has no other. package follow has the asking side.
func (s *Session) admitNode(id, level, role []byte) {
	who := JoinRequest{ID: string(id)}
	raw, err := hex.DecodeString(who.ID)
	n, isNumber := parseLength(level)
	switch {
	case err != nil || len(raw) != 20 || strings.ToLower(who.ID) != who.ID:
		s.Error("ERR Invalid node ID")
		return
	case !isNumber || n < 1 || n > 1<<20:
		s.Error("ERR Invalid feature level")
		return
	}
	if s.srv.hold.on.Load() { // two that joined each other would both give up their data
		s.Error("TRYAGAIN this server is still checking whether it must replicate another server")
		return
	}
	who.Level = int(n)
	switch string(role) {
	case "replica":
	case "witness":
		who.Witness = true
	default:
		s.Error("ERR A node joins as either a replica or a witness")
		return
	}
	port, cluster, err := s.srv.opts.Admit(who)
	if err != nil {
		text := strings.ReplaceAll(err.Error(), "\n", "; ")
		if !strings.HasPrefix(text, "TRYAGAIN ") {
			text = "ERR " + text
		}
		s.Error(text)
		return
	}
	s.Simple("OK " + strconv.Itoa(port) + " " + cluster)
}

// isMissed implements REPLCONF quorate-missed host:port, our own: another server has lost the member that was at this one's address,
// and can be reached there.
func (s *Session) isMissed(addr string) {
	host, port, err := net.SplitHostPort(addr)
	n, _ := strconv.Atoi(port)
	if err != nil || n < 1 || n > 65535 || len(host) == 0 || len(host) > 255 || strings.ContainsAny(host, " \t\r\n\x00") {
		s.Error("ERR Invalid address of the calling server")
		return
	}
	if err := s.srv.opts.Missed(host, n); err != nil {
		s.Error("ERR " + strings.ReplaceAll(err.Error(), "\n", "; "))
		return
	}
	s.Simple("OK following")
}
