package transport

import (
	"encoding/hex"
	"net"
	"strconv"
	"strings"
)

// A JoinRequest describes a node that asks to join this server.
type JoinRequest struct {
	ID      string // of the node, 40 hexadecimal digits
	Level   int    // the highest feature level that it supports
	Witness bool   // it votes and serves no data; otherwise it is a replica
}

// NumberFrom raises the counters for client IDs and ACL LOG entries to at least first. It keeps IDs
// unique when several nodes form one server.
func (s *Server) NumberFrom(first int64) {
	s.users.Log.NumberFrom(first)
	for last := s.lastID.Load(); last < first && !s.lastID.CompareAndSwap(last, first); last = s.lastID.Load() {
	}
}

// admitNode implements the Quorate extension REPLCONF quorate-node ID level replica|witness. Nodes
// join through the client port, because replicaof names that port and a standalone server has no
// peer port. Package follow implements the joining side.
//
// The reply is "+OK port cluster", with this server's peer port and the cluster's ID.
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
	if s.srv.hold.on.Load() { // two servers that joined each other would both discard their data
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

// isMissed implements the Quorate extension REPLCONF quorate-missed host:port. The server at
// host:port has lost a member that had this server's address, and asks this server to replicate it.
// Only a new server that no client has written to complies (Options.Missed).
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
