package mixed

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/test/wire"
)

// A read-only replica must refuse every write, and answer every read as the primary does. The
// oracle checks the reads, and that a refused write has no effect. This file checks who may refuse.

// readOnlyReply reports whether a reply is, or contains, the refusal of a read-only replica.
func readOnlyReply(r wire.Reply) bool {
	return r.IsError() && (errorCode(r) == "READONLY" || errorCode(r) == "EXECABORT" && readOnlyExec.Match(r.Str)) ||
		slices.ContainsFunc(r.Elems, readOnlyReply)
}

var readOnlyExec = compiled(`because of: READONLY `)

// mayRefuse reports whether the node at addr can be a read-only replica. After a fault, any of
// those that started as one can be the primary.
func (s *Server) mayRefuse(addr string) bool { return s.Replicas && (!s.Healthy || addr != s.addr(0)) }

// mustRefuse reports whether the node at addr is certainly a read-only replica.
func (s *Server) mustRefuse(addr string) bool { return s.Replicas && s.Healthy && addr != s.addr(0) }

// promoteFirst makes the first node the primary. A replica may have won the first election.
func (s *Server) promoteFirst() (err error) {
	isReplica := func(addr string) bool {
		r, _ := s.Ask(addr, 0, "INFO", "replication") // A node that fails is no replica either.
		return bytes.Contains(r.Str, []byte("role:slave"))
	}
	for range 100 {
		if isReplica(s.addr(1)) && isReplica(s.addr(2)) {
			return nil
		}
		host, port, _ := strings.Cut(s.addr(0), ":")
		_, err = s.Ask(s.addr(1), 0, "FAILOVER", "TO", host, port)
		time.Sleep(200 * time.Millisecond)
	}
	return fmt.Errorf("the first node does not become the primary (last error: %v)", err)
}

// checkRole returns a finding if the replies to a unit contradict the role of the node at addr.
func (s *Server) checkRole(addr string, u unit, replies []wire.Reply) *Finding {
	if len(replies) == 0 {
		return nil
	}
	whole, last := u.calls[0], replies[len(replies)-1]
	if u.multi {
		whole = call{inner: u.calls}
	}
	switch refuses := slices.ContainsFunc(replies, readOnlyReply); {
	case refuses && (!s.mayRefuse(addr) || !u.writes()):
		return &Finding{Kind: "wrong READONLY", Subject: u.String(), Detail: u.result(last)}
	case s.mustRefuse(addr) && !u.discard && whole.wrote(last):
		return &Finding{Kind: "a read-only replica accepts a write", Subject: u.String(), Detail: u.result(last)}
	}
	return nil
}

// wrote reports whether a reply shows that the call, or a command inside it, has run as a write.
func (c call) wrote(r wire.Reply) bool {
	if c.inner == nil {
		return c.write && c.args[0] != "SCRIPT" && !r.IsError() // As in Redis, a replica loads scripts.
	}
	for i := 0; i < len(c.inner) && len(r.Elems) == len(c.inner); i++ {
		if c.inner[i].wrote(r.Elems[i]) {
			return true
		}
	}
	return false
}
