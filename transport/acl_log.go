package transport

import (
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/security"
)

// ACL LOG lists denied commands and failed logins, which each node records for its own clients. In
// plain mode, the nodes appear as one server, so ACL LOG combines the entries of all nodes. In
// cluster mode, each node reports only its own, as in Redis.

// Refusals returns the newest entries of ACL LOG.
func (s *Session) Refusals(most int) []security.Entry {
	log := &s.srv.users.Log
	logs := [][]security.Entry{log.Entries(-1)}
	for _, r := range s.others.ask("ACL LOG", [][]byte{nil, nil}) {
		if n := resp.HeadLen(r); n > 0 && len(r) >= n+2 {
			// A malformed reply is treated like a missing one.
			if entries, err := security.Decode(r[n : len(r)-2]); err == nil {
				logs = append(logs, entries)
			}
		}
	}
	if len(logs) == 1 {
		return log.Entries(int64(most))
	}
	return security.Merge(min(most, log.Kept()), logs...)
}

// ForgetRefusals empties ACL LOG.
func (s *Session) ForgetRefusals() {
	s.srv.users.Log.Reset()
	s.others.ask("ACL LOG RESET", [][]byte{nil, nil})
}

func refusalsHere(s *Session, _ [][]byte) {
	s.Bulk(security.Encode(s.srv.users.Log.Entries(-1)))
}

func forgetRefusalsHere(s *Session, _ [][]byte) {
	s.srv.users.Log.Reset()
	s.OK()
}

// loginsKept limits the pairs of user and address in CLIENT OPERATOR-LOG LOGINS.
const loginsKept = 512

// clientOperatorLog implements CLIENT OPERATOR-LOG REFUSED|LOGINS, with which the manager collects
// one node's denied requests or logins.
func clientOperatorLog(s *Session, args [][]byte) {
	users := s.srv.users
	switch {
	case !s.auth.operator || s.User() != users.Operator():
		s.Error("NOPERM only connections to quorate-operator-socket can read this node's part of the log")
	case equalFold(args[2], "REFUSED"):
		refusalsHere(s, nil)
	case equalFold(args[2], "LOGINS"):
		users.Logins.Limit(loginsKept)
		s.Bulk(security.Encode(users.Logins.Entries(-1)))
	default:
		s.Error(errSyntax)
	}
}
