package transport

import (
	"bytes"
	"strings"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// A script that calls PUBSUB or COMMAND changes nothing and asks for the replies. The session runs
// those commands, and sends the script again with their replies: see fsm/script_queries.go.

const (
	queryRounds = 100      // how often a script runs whose queries depend on earlier answers
	queryBytes  = 16 << 20 // of all answers for one script
)

const errQueries = "ERR The script's calls of PUBSUB or COMMAND return too much data, or their arguments " +
	"change with each run (TIME, random values); nothing was executed"

// answerQueries completes the operations whose scripts have asked for such replies. The batch's
// replies begin at mark.
func (s *Session) answerQueries(mark int) {
	u, out := &s.batch.unit, &s.out
	if !bytes.Contains(out.Buf[mark:], []byte(fsm.WantsStart)) {
		return
	}
	replies := resp.Split(bytes.Clone(out.Buf[mark:]))
	out.Buf = out.Buf[:mark]
	for i, reply := range replies {
		queries := fsm.WantsOf(reply).Queries()
		if queries == nil || i >= len(u.Ops) {
			out.Raw(reply)
			continue
		}
		if reply = s.runAnswered(&u.Ops[i], queries); len(reply) == 0 || reply[0] != '-' {
			out.Errors--
		}
		out.Raw(reply)
		if i+1 < len(u.Ops) && u.EndsAfter(i, replies[i+1:]) {
			return
		}
	}
}

// runAnswered runs an operation until all its queries have answers, and returns its reply.
func (s *Session) runAnswered(op *fsm.Op, queries []fsm.Query) []byte {
	u := &s.batch.unit
	run := s.batch.group.Do
	if s.batch.stale {
		run = s.batch.group.DoStale
	}
	w := u.Reply.Derive()
	var answers []fsm.Op
	for round, size := 0, 0; round < queryRounds; round++ {
		for i := range queries {
			reply := s.srv.answerQuery(&queries[i])
			if size += len(reply); size > queryBytes {
				return []byte("-" + errQueries + "\r\n")
			}
			answers = append(answers, queries[i].Answer(reply, op.Writes() && !u.ReadOnly))
		}
		one := fsm.Unit{Ops: []fsm.Op{fsm.Prefixed(*op, answers)}, Reply: w, Client: u.Client, ReadOnly: u.ReadOnly, Nearby: u.Nearby,
			Flushed: u.Flushed, Abandoned: u.Abandoned}
		w.Buf = nil
		if err := run(&one); err != nil {
			router := s.router()
			w.Error(replyFor(err, router.Cluster(), func() string { return router.Redirect(op.Slot) }))
			return w.Buf
		}
		if one.Index > 0 {
			u.Index = one.Index
		}
		if queries = fsm.WantsOf(w.Buf).Queries(); queries == nil {
			return fsm.Unprefixed(w.Buf, op, len(answers))
		}
	}
	return []byte("-" + errQueries + "\r\n")
}

// answerQuery runs a script's call of PUBSUB or COMMAND. The script has checked the user's
// permissions.
func (s *Server) answerQuery(q *fsm.Query) []byte {
	d := s.detachedSession(q.Proto)
	name := strings.ToUpper(string(q.Args[0]))
	node := s.opts.Table.Find([]byte(name))
	if node != nil && len(q.Args) > 1 {
		node = node.Sub(q.Args[1])
	}
	switch {
	case node == nil || node.Item.Conn == nil || name != "PUBSUB" && name != "COMMAND":
		d.Error("ERR Unknown Redis command called from script")
	case !node.Spec.ArityOK(len(q.Args)):
		d.Error("ERR Wrong number of args calling Redis command from script")
	default:
		node.Item.Conn.Run(d, q.Args)
	}
	return d.out.Buf
}
