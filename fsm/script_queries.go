package fsm

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
)

// This file lets scripts call PUBSUB and COMMAND. Such a call is a "query". Its reply depends on a
// node's clients and on its build, so replicas cannot compute it themselves. The client's session
// does. On its first run, the script continues with an empty reply and is then undone. Its result
// lists its queries, in the same way as it lists keys that it needs from other shards
// (undeclared_keys.go). The session sends the script again, in a transaction that first logs each
// reply:
//
//	#answer <query> <reply>
//
// Undoing a logged script takes a savepoint, which most scripts should not pay for. A script
// therefore gets one for its queries only if its text contains one of the two names in quotes, and
// without one, its queries fail. A script that runs as a read changes nothing, and needs none.

// Query is a call of PUBSUB or COMMAND by a script.
type Query struct {
	Proto int // in which the script wants the reply
	Args  [][]byte
}

// key identifies the query.
func (q *Query) key() []byte {
	key := []byte{byte(q.Proto)}
	for _, a := range q.Args {
		key = wire.AppendBytes(key, a)
	}
	return key
}

// queryWord marks a Query in the list that also holds the questions about all keys
// (script_listing.go). Such a Question has two words: queryWord and the result of Query.key.
const queryWord = "#query"

// Queries returns the calls of PUBSUB and COMMAND that an operation wants answered.
func (w *Wants) Queries() (queries []Query) {
	if w == nil {
		return nil
	}
	for _, question := range w.Questions {
		if len(question.Args) != 2 || string(question.Args[0]) != queryWord {
			continue
		}
		r := wire.Reader{Rest: question.Args[1]}
		q := Query{Proto: int(r.Byte())}
		for len(r.Rest) > 0 && !r.Bad {
			q.Args = append(q.Args, r.Bytes())
		}
		if !r.Bad && len(q.Args) > 0 && (q.Proto == 2 || q.Proto == 3) {
			queries = append(queries, q)
		}
	}
	return queries
}

// The two forms of #answer: for an operation that may write, and for one that must stay a read.
var (
	answerCommand = &Command{Write: onWrite(takeAnswer), Binary: true, Level: rules.ServerQueries,
		Forwardable: true, Spec: command.Spec{Name: "#ANSWER", Arity: 3}}
	readAnswerCommand = &Command{Read: onRead(takeAnswer), Level: rules.ServerQueries, Forwardable: true, Spec: command.Spec{Name: "#READANSWER", Arity: 3}}
)

// Answer returns the operation that gives the query's reply to the later operations of a
// transaction. writes says that those are logged.
func (q *Query) Answer(reply []byte, writes bool) Op {
	cmd := readAnswerCommand
	if writes {
		cmd = answerCommand
	}
	return Op{Cmd: cmd, Slot: -1, Args: [][]byte{[]byte(cmd.Name), q.key(), reply}}
}

// AnswersQuery reports whether the operation is a result of Query.Answer.
func (o *Op) AnswersQuery() bool { return o.Cmd == answerCommand || o.Cmd == readAnswerCommand }

// takeAnswer implements #answer.
func takeAnswer(c *frame) {
	answers := answersOf(c)
	if *answers == nil {
		*answers = map[string][]byte{}
	}
	(*answers)[string(c.Args[1])] = c.Args[2]
	c.OK()
}

// answersOf returns where the answers for a call's transaction are. Reads run beside each other, so
// each has its own.
func answersOf(c *frame) *map[string][]byte {
	if c.m.inTx {
		return &c.m.tx.answers
	}
	return &c.answers
}

// mayQuery reports whether a logged operation runs a script that may call PUBSUB or COMMAND, and
// therefore needs a savepoint.
func (sc *Scripting) mayQuery(op *Op) bool {
	if op.Cmd == nil || !sc.m.runs.Has(rules.ServerQueries) {
		return false
	}
	switch op.Cmd.Name {
	case "EVAL":
		if s := sc.scripts.byBody[string(op.Args[1])]; s != nil {
			return s.Queries
		}
		return script.NamesQuery(string(op.Args[1]))
	case "EVALSHA":
		s := sc.scripts.find(op.Args[1])
		return s != nil && s.Queries
	case "FCALL":
		f := sc.m.libraries.byName(op.Args[1])
		return f != nil && f.Library.Queries
	}
	return false
}

// mostQueries is how many unanswered queries one run may collect.
const mostQueries = 10_000

const errScriptQuery = "ERR This Redis command cannot be called from this script: " +
	"write its name as a string literal, and do not combine it with FLUSHALL, FLUSHDB, SWAPDB, ONCE, " +
	"or a read-only script in a transaction that writes"

// query implements PUBSUB and COMMAND in a script. It returns the reply that #answer has supplied.
// If there is none, it records the query for the next run and returns a placeholder, or fails if
// the script cannot run again.
func query(h *scriptHost, args [][]byte) {
	q := Query{Proto: h.reply.Proto, Args: args}
	key := q.key()
	if reply, ok := (*answersOf(h.read))[string(key)]; ok {
		h.reply.Raw(reply)
		return
	}
	w := h.queried()
	if w == nil || w.final || len(w.questions) >= mostQueries {
		h.reply.Error(errScriptQuery)
		return
	}
	if !slices.ContainsFunc(w.questions, func(other Question) bool { return len(other.Args) == 2 && string(other.Args[1]) == string(key) }) {
		w.questions = append(w.questions, Question{Args: [][]byte{[]byte(queryWord), key}})
	}
	// A plausible reply lets the script reach its other queries in the same run.
	if len(args) < 2 || !call.IsWord(args[1], "NUMSUB") && !call.IsWord(args[1], "SHARDNUMSUB") {
		h.reply.Array(0)
		return
	}
	h.reply.Array(2 * len(args[2:]))
	for _, channel := range args[2:] {
		h.reply.Bulk(channel)
		h.reply.Int(0)
	}
}

// queried returns where the script's unanswered queries are recorded, or nil if it cannot run
// again. A script that may write can run again only if a savepoint undoes it, and a read-only
// script in a logged transaction only if the whole transaction just reads. Any other read can
// always run again, so its collector is created on demand.
func (h *scriptHost) queried() *wantedKeys {
	m := h.read.m
	switch {
	case h.write != nil && m.savepoint != nil:
		return &m.savepoint.wanted
	case h.write != nil:
		return nil
	case m.inTx:
		return m.tx.wanted
	case h.wanted() == nil && h.read.wanted == nil:
		h.read.wanted = &wantedKeys{queriesOnly: true}
	}
	return h.read.wanted
}

// irreversible reports whether a savepoint cannot undo a write: one without keys, such as FLUSHALL.
func irreversible(cmd *Command) bool {
	return cmd != nil && cmd.Write != nil && len(cmd.Keys) == 0 && cmd.Extract == nil && cmd.Name[0] != '#'
}

// allows is called before each command of a transaction or of a script that may write. If it
// returns false, the run ends there and is undone. s may be nil.
//
// It keeps an irreversible command out of a run that must be undone, because the run has already
// recorded something that it lacks, such as the reply to a query. If the run lacks nothing so far,
// the command is allowed and the run becomes final: it can no longer be undone, so later queries
// fail with errScriptQuery.
//
// The check applies if all keys are available in this shard (queriesOnly), or if the operation has
// locked the keys of all shards (everywhere). Otherwise, such a command must first request that
// lock; see script_flush.go.
func (s *savepoint) allows(cmd *Command) bool {
	if s == nil || !s.wanted.queriesOnly && !s.everywhere || !irreversible(cmd) {
		return true
	}
	s.wanted.final = !s.wanted.any()
	return s.wanted.final
}
