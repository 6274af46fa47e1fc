package dispatch

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/store"
)

// scripted is a server whose attempts end as a test decides. Each operation has its number as its
// key.
//
// The server may lose a pause at any call that relies on it. Its answers and pins contain the
// number of their pause, so it can tell if an attempt carries those of an earlier one.
type scripted struct {
	t         *testing.T
	outcome   func() (fsm.Status, error)
	chance    func() bool // Makes all other decisions. Nil means never.
	migrating bool        // There is always a newer slot map.

	readOnly bool   // The client may not write.
	fixed    bool   // The target is a fixed shard.
	across   bool   // That target offers cross-shard transactions.
	remote   bool   // The client is in another region, so its queries cannot be answered here.
	blocks   bool   // The last operation may block.
	answer   []byte // Pads the answer to each query.

	budget     retry.Budget
	attempts   int
	dryRuns    []int64 // Their budgets.
	lostPause  bool    // A call has returned errLostPause, and LostPause has not been called yet.
	ops        []scriptedOp
	effects    []int // The operations that have taken effect, in order.
	paused     bool
	pauses     int // The number that have begun.
	lostPauses int
}

// scriptedOp is what the server knows about an operation.
type scriptedOp struct {
	shard     int
	needs     *fsm.Wants // What its next attempt must carry.
	askedKeys bool       // Its last attempt has carried the answers of the current pause.
	refusal   string     // Its reply if it must not run again.
	writes    bool
	flushes   bool // Its next attempt must use RunFlushing.
	crosses   bool // Its last attempt was a cross-shard transaction.
	learned   bool // Learn has been called since its last attempt.
	dryRun    bool // A dry run has found a second key.
}

var (
	wantsKey     = &fsm.Wants{Keys: []fsm.NeededKey{{Key: []byte("k")}}}
	wantsListing = &fsm.Wants{Questions: []fsm.Question{{Args: [][]byte{[]byte("DBSIZE")}}}}
	wantsQuery   = &fsm.Wants{Questions: []fsm.Question{{Args: [][]byte{[]byte("#query"), []byte("\x02\x06PUBSUB")}}}}

	errNoPause   = errors.New("the shards cannot be paused")
	errLostPause = errors.New("the pause was lost")
)

const notRun = "NOT RUN"

func (s *scripted) sometimes() bool { return s.chance != nil && s.chance() }

func (s *scripted) rarely() bool {
	first := s.sometimes()
	return first && s.sometimes()
}

// hasEffect reports whether operation n changes data. Others may run more than once.
func (s *scripted) hasEffect(n int) bool { return s.ops[n].writes && !s.readOnly }

// replyOf returns the reply of an operation that has run. Half of them look like a request for a
// retry.
func replyOf(n int) string {
	return []string{fmt.Sprintf(":%d\r\n", n), "-" + fsm.Strayed + "\r\n"}[n%2]
}

// numberOf returns the number of an operation, which may follow a prefix.
func numberOf(op *fsm.Op) int {
	if op.Tx != nil {
		op = &op.Tx[len(op.Tx)-1]
	}
	n, _ := strconv.Atoi(string(op.Args[1])) // pipeline has formatted it.
	return n
}

// Run skips the rest of a shard's operations after one that must run again. Other shards continue.
func (s *scripted) Run(u *fsm.Unit) error { return s.run(u, false) }

// run makes an attempt. crosses means that it is a cross-shard transaction, which is always logged.
func (s *scripted) run(u *fsm.Unit, crosses bool) error {
	if err := s.usePause(); err != nil {
		return err
	}
	stopped := map[int]bool{}
	for i := range u.Ops {
		op, n := &u.Ops[i], numberOf(&u.Ops[i])
		known := &s.ops[n]
		if u.BeginReply(i); stopped[known.shard] {
			fsm.Skip(u.Ops[i:i+1], u.Reply)
			continue
		}
		if u.ReadOnly != s.readOnly || s.readOnly && crosses && op.Writes() {
			s.t.Fatalf("a read-only client can write: ReadOnly is %v; across shards: %v", u.ReadOnly, crosses)
		}
		if known.refusal != "" || known.flushes {
			s.t.Fatalf("operation %d must not run like this: %+v", n, *known)
		}
		if i == len(u.Ops)-1 && (u.Waiter != nil) != (s.blocks && n == len(s.ops)-1) {
			s.t.Fatalf("operation %d of %d has the waiter %v", n, len(s.ops), u.Waiter)
		}
		s.checkAttempt(op, known, crosses)
		s.attempts++
		status, err := s.outcome()
		known.crosses, known.learned = crosses, false
		if known.needs, known.refusal = s.wants(status), s.refusal(status, known); status != fsm.Answered {
			op.Result, stopped[known.shard] = fsm.Result{Status: status, Wants: known.needs}, true
			u.Reply.Error(notRun)
			continue
		}
		if op.Result = (fsm.Result{}); op.Tx != nil {
			u.Reply.Array(len(op.Tx))
			for range op.Tx[1:] {
				u.Reply.OK()
			}
		}
		if s.hasEffect(n) {
			s.effects = append(s.effects, n)
		}
		if err != nil && len(u.Ops) == 1 {
			op.Result.Status = fsm.Skipped // It has no meaning after an error.
			return err
		}
		u.Reply.Relay([]byte(replyOf(n)))
	}
	return nil
}

// refusal returns the error reply of an operation whose attempt has ended with status, or "" if
// that is no reason to give up.
func (s *scripted) refusal(status fsm.Status, known *scriptedOp) string {
	switch {
	case status == fsm.Answered:
	case status == fsm.NeedsAnswers:
		if s.remote {
			return notRun
		}
	case !s.fixed:
	case status != fsm.NeedsKeys:
		return notRun
	case !s.across || known.crosses || s.readOnly && known.writes:
		return string(errOutOfReach)
	}
	return ""
}

func (s *scripted) wants(status fsm.Status) *fsm.Wants {
	switch {
	case status == fsm.NeedsAnswers:
		return wantsQuery
	case status != fsm.NeedsKeys:
		return nil
	case s.sometimes():
		return wantsListing
	}
	return wantsKey
}

// checkAttempt requires that an attempt has what the last one lacked, and nothing from an earlier
// pause.
func (s *scripted) checkAttempt(op *fsm.Op, known *scriptedOp, crosses bool) {
	steps := map[string]bool{}
	for _, step := range op.Tx[:max(len(op.Tx)-1, 0)] {
		name, pause := step.Cmd.Name, string(step.Args[len(step.Args)-1])
		if steps[name] = true; (name == "#SEEN" || name == "#PIN") && (!s.paused || pause != strconv.Itoa(s.pauses)) {
			s.t.Fatalf("%s is from pause %s, but the last one is %d; paused: %v", name, pause, s.pauses, s.paused)
		}
		if step.AnswersQuery() && step.Writes() != s.hasEffect(numberOf(op)) {
			s.t.Fatalf("an answer writes: %v; its operation: %v; read-only: %v", step.Writes(), known.writes, s.readOnly)
		}
	}
	known.askedKeys = steps["#SEEN"]
	keys := 1
	if known.dryRun {
		keys++
	}
	switch {
	case slices.ContainsFunc(op.Also, func(k fsm.NeededKey) bool { return k.Writes != known.writes }):
		s.t.Fatalf("an operation that writes (%v) has the keys %v", known.writes, op.Also)
	case s.fixed && known.needs != wantsQuery:
		if crosses != (known.needs != nil) {
			s.t.Fatalf("an attempt needs %v; across shards: %v", known.needs, crosses)
		}
	case known.needs == wantsKey && (len(op.Also) != keys || !s.paused && !known.learned), known.needs == wantsListing && !(steps["#SEEN"] && steps["#PIN"]),
		known.needs == wantsQuery && !slices.ContainsFunc(op.Tx, func(o fsm.Op) bool { return o.AnswersQuery() }):
		s.t.Fatalf("an attempt needs %+v, but has the keys %v and the steps %v", *known.needs, op.Also, steps)
	}
}

// usePause returns errLostPause if the pause has ended early.
func (s *scripted) usePause() error {
	if s.lostPause {
		s.t.Fatal("the loss of the pause was ignored")
	}
	if s.lostPause = s.paused && s.sometimes(); !s.lostPause {
		return nil
	}
	return errLostPause
}

func (s *scripted) requirePause(what string) {
	if !s.paused {
		s.t.Fatalf("%s runs without a pause", what)
	}
}

func (s *scripted) RunFlushing(u *fsm.Unit) error {
	s.requirePause("a flush")
	s.ops[numberOf(&u.Ops[0])].flushes = false
	return s.Run(u)
}

func (s *scripted) Pin() ([]fsm.Op, error) {
	s.requirePause("Pin")
	return []fsm.Op{fsm.Pin(1, int64(s.pauses))}, s.usePause()
}

func (s *scripted) Ask(*fsm.Question) ([]fsm.Answer, error) {
	s.requirePause("Ask")
	return []fsm.Answer{{Keys: s.pauses}}, s.usePause()
}

func (s *scripted) Pause() error {
	if !s.paused {
		if s.rarely() {
			return errNoPause
		}
		s.paused = true
		s.pauses++
	}
	return nil
}

// LostPause also excuses the next attempt, which starts again without what the lost pause has
// supplied.
func (s *scripted) LostPause(err error) bool {
	if !errors.Is(err, errLostPause) {
		return false
	}
	s.paused, s.lostPause = false, false
	s.lostPauses++
	for i := range s.ops {
		s.ops[i].needs, s.ops[i].flushes = nil, false
	}
	return true
}

func (s *scripted) MayFlush(op *fsm.Op, askedKeys bool) bool {
	known := &s.ops[numberOf(op)]
	if askedKeys != known.askedKeys {
		s.t.Fatalf("askedKeys is %v, which does not describe the last attempt", askedKeys)
	}
	if known.flushes = !askedKeys; askedKeys {
		known.refusal = notRun
	}
	return !askedKeys
}

func (s *scripted) DryRun(op fsm.Op, budget int64) ([]fsm.NeededKey, error) {
	if budget < firstBudget || budget > MaxDryRunBytes || s.paused && budget != MaxDryRunBytes {
		s.t.Fatalf("a dry run has the budget %d; paused: %v", budget, s.paused)
	}
	if s.dryRuns = append(s.dryRuns, budget); s.rarely() {
		s.ops[numberOf(&op)].refusal = fsm.ErrKilled.Error()
		return nil, fsm.ErrKilled
	}
	s.ops[numberOf(&op)].dryRun = true
	return []fsm.NeededKey{{Key: []byte("found")}}, nil
}

func (s *scripted) ShareScripts(op *fsm.Op) bool {
	if s.rarely() {
		s.ops[numberOf(op)].refusal = notRun
		return false
	}
	return true
}

// refuse implements Target.Refusal.
func (s *scripted) refuse(op *fsm.Op, err error) string {
	if _, ok := errors.AsType[errorReply](err); ok {
		s.t.Fatalf("a finished reply is converted again: %v", err)
	}
	if errors.Is(err, errNoPause) {
		s.ops[numberOf(op)].refusal = err.Error()
	}
	return err.Error()
}

func (s *scripted) AwaitMap() bool                      { time.Sleep(15 * time.Millisecond); return s.migrating }
func (s *scripted) Learn(op *fsm.Op, _ []fsm.NeededKey) { s.ops[numberOf(op)].learned = true }
func (s *scripted) Paused() bool                        { return s.paused }
func (s *scripted) Close()                              { s.paused = false }

// pipeline runs one operation in each of the given shards as a session does, and returns their
// replies.
func (s *scripted) pipeline(shards ...int) [][]byte {
	u := &fsm.Unit{Reply: &resp.Writer{Proto: 2}, ReadOnly: s.readOnly, Budget: &s.budget}
	if s.blocks {
		u.Waiter = &fsm.Waiter{}
	}
	if !s.remote {
		u.AnswerQuery = func(*fsm.Query) []byte { return append([]byte(":0\r\n"), s.answer...) }
	}
	for i, shard := range shards {
		name := "INCR"
		if s.sometimes() {
			name = "GET"
		}
		s.ops = append(s.ops, scriptedOp{shard: shard, writes: name == "INCR"})
		u.Ops = append(u.Ops, fsm.Op{Cmd: fsm.CommandOf(name), Args: [][]byte{[]byte(name), []byte(strconv.Itoa(i))}})
	}
	target := Target{Shards: func() Shards { return s }, Refusal: s.refuse}
	if s.fixed {
		target.Shards, target.Run = nil, s.Run
	}
	if s.across {
		target.Across = func(u *fsm.Unit) error { return s.run(u, true) }
	}
	for ; len(u.Ops) > 0; u.Ops, u.Ran = u.Ops[len(u.Attempted()):], 0 {
		mark := len(u.Reply.Buf)
		for i := range s.ops { // The session has dropped the results of those that it sends again.
			if s.ops[i].needs = nil; i >= numberOf(&u.Ops[0]) {
				s.ops[i].refusal = ""
			}
		}
		if err := s.Run(u); err != nil {
			u.Fail(u.Ops, err.Error())
		}
		if cut := Complete(u, mark, target); cut != (u.Ran > 0) {
			s.t.Fatalf("Complete returns %v, but Ran is %d", cut, u.Ran)
		}
	}
	replies := resp.Split(u.Reply.Buf)
	failed := slices.DeleteFunc(slices.Clone(replies), func(r []byte) bool { return r[0] != '-' })
	if len(replies) != len(shards) || len(failed) != u.Reply.Errors || s.paused {
		s.t.Fatalf("%d operations have the replies %q with %d errors; paused: %v", len(shards), replies, u.Reply.Errors, s.paused)
	}
	return replies
}

// check compares the replies of a pipeline with its effects.
func (s *scripted) check(replies [][]byte) {
	got, want := map[int][]int{}, map[int][]int{} // The effects by shard.
	for _, n := range s.effects {
		got[s.ops[n].shard] = append(got[s.ops[n].shard], n)
	}
	for n, op := range s.ops {
		allowed := []string{"-" + op.refusal + "\r\n"}
		if op.refusal == "" {
			allowed = []string{replyOf(n), "-" + store.ErrUncertain.Error() + "\r\n"}
		}
		if op.refusal == "" && s.hasEffect(n) {
			want[op.shard] = append(want[op.shard], n)
		}
		if !slices.Contains(allowed, string(replies[n])) {
			s.t.Fatalf("the reply of operation %d is not one of %q: %q", n, allowed, replies)
		}
	}
	if !maps.EqualFunc(got, want, slices.Equal) {
		s.t.Fatalf("the effects by shard are %v instead of %v; replies %q", got, want, replies)
	}
}
