package transport

import (
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/security"
)

// Package regions replicates data between separate servers, called regions. This file tells it
// whether clients have access without a password, and carries its requests to the other nodes of
// the local server.

// Anonymous reports whether a client is connected without a password or a certificate.
func (s *Server) Anonymous(client int64) bool {
	standard := s.users.Default()
	if !standard.Rules().Open() {
		return false
	}
	c := s.sessions.find(client)
	if c == nil || c.User() != standard {
		return false
	}
	secured := c.Secured()
	return secured == nil || len(secured.PeerCertificates) == 0
}

// AnonymousMayWrite reports whether a client without a password may run SET on some key.
func (s *Server) AnonymousMayWrite() bool {
	rules, set := s.users.Default().Rules(), s.specs.byCommand[fsm.CommandOf("SET")]
	if !rules.Open() || set == nil {
		return rules.Open()
	}
	return rules.Check(set, [][]byte{[]byte("SET"), []byte("key"), []byte("value")}, 0).Reason != security.Command
}

// AskRegionNodes sends a request to Options.AnswerRegion of the other nodes, and returns the answers
// that arrive in time. Nodes of a release that does not know the request do not answer.
func (s *Server) AskRegionNodes(request []byte) (answers [][]byte) {
	for _, reply := range s.others.ask("REGION", [][]byte{request}) {
		if head := resp.HeadLen(reply); head > 0 && len(reply) >= head+2 {
			answers = append(answers, reply[head:len(reply)-2])
		}
	}
	return answers
}

// answerRegion handles such a request.
func answerRegion(s *Session, args [][]byte) {
	if s.srv.opts.AnswerRegion == nil {
		s.Error("ERR this node has no regions")
		return
	}
	s.Bulk(s.srv.opts.AnswerRegion(args[0]))
}
