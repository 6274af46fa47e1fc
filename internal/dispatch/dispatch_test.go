package dispatch

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/seeds"
)

// scripted is a server whose attempts end as a test decides. Each operation has its number as its key.
type scripted struct {
	t         *testing.T
	outcome   func() (fsm.Status, error)
	effects   []int // The operations that have taken effect, in order.
	paused    bool
	migrating bool // There is always a newer slot map.
}

var wants = map[fsm.Status]*fsm.Wants{
	fsm.NeedsKeys:    {Keys: []fsm.NeededKey{{Key: []byte("k")}}},
	fsm.NeedsAnswers: {Questions: []fsm.Question{{Args: [][]byte{[]byte("#query"), []byte("\x02\x06PUBSUB")}}}},
}

// replyOf returns the reply of an operation that has run. Half of them look like a request for a retry.
func replyOf(n int) string {
	return []string{fmt.Sprintf(":%d\r\n", n), "-" + fsm.Strayed + "\r\n"}[n%2]
}

// Run skips the operations after one that must run again, as a shard does.
func (s *scripted) Run(u *fsm.Unit) error {
	for i := range u.Ops {
		op := &u.Ops[i]
		status, err := s.outcome()
		if op.Result = (fsm.Result{Status: status, Wants: wants[status]}); status != fsm.Answered {
			u.Reply.Error("NOT RUN")
			fsm.Skip(u.Ops[i+1:], u.Reply)
			return nil
		}
		if op.Tx != nil {
			u.Reply.Array(len(op.Tx))
			for range op.Tx[1:] {
				u.Reply.OK()
			}
			op = &op.Tx[len(op.Tx)-1]
		}
		n, _ := strconv.Atoi(string(op.Args[1]))
		if s.effects = append(s.effects, n); err != nil && len(u.Ops) == 1 {
			u.Ops[0].Result.Status = fsm.Skipped // It has no meaning after an error.
			return err
		}
		u.Reply.Relay([]byte(replyOf(n)))
	}
	return nil
}

func (s *scripted) RunFlushing(u *fsm.Unit) error {
	if !s.paused {
		s.t.Error("a flush runs without a pause")
	}
	return s.Run(u)
}

func (s *scripted) AwaitMap() bool                                { time.Sleep(15 * time.Millisecond); return s.migrating }
func (s *scripted) ShareScripts(*fsm.Op) bool                     { return true }
func (s *scripted) Learn(*fsm.Op, []fsm.NeededKey)                {}
func (s *scripted) DryRun(fsm.Op, int64) ([]fsm.NeededKey, error) { return nil, nil }
func (s *scripted) Pause() error                                  { s.paused = true; return nil }
func (s *scripted) MayFlush(_ *fsm.Op, askedKeys bool) bool       { return !askedKeys }
func (s *scripted) LostPause(error) bool                          { return false }
func (s *scripted) Paused() bool                                  { return s.paused }
func (s *scripted) Pin() ([]fsm.Op, error)                        { return []fsm.Op{fsm.Pin(1, 1)}, nil }
func (s *scripted) Ask(*fsm.Question) ([]fsm.Answer, error)       { return nil, nil }
func (s *scripted) Close()                                        { s.paused = false }

// pipeline runs n writes as a session does, and returns their replies.
func (s *scripted) pipeline(n int) [][]byte {
	u := &fsm.Unit{Reply: &resp.Writer{Proto: 2}, AnswerQuery: func(*fsm.Query) []byte { return []byte(":0\r\n") }}
	for i := range n {
		u.Ops = append(u.Ops, fsm.Op{Cmd: fsm.CommandOf("INCR"), Args: [][]byte{[]byte("INCR"), []byte(strconv.Itoa(i))}})
	}
	target := Target{Shards: func() Shards { return s }, Refusal: func(_ *fsm.Op, err error) string { return err.Error() }}
	for ; len(u.Ops) > 0; u.Ops, u.Ran = u.Ops[len(u.Attempted()):], 0 {
		mark := len(u.Reply.Buf)
		if err := s.Run(u); err != nil {
			u.Fail(u.Ops, err.Error())
		}
		Complete(u, mark, target)
	}
	replies := resp.Split(u.Reply.Buf)
	failed := slices.DeleteFunc(slices.Clone(replies), func(r []byte) bool { return r[0] != '-' })
	if len(replies) != n || len(failed) != u.Reply.Errors || s.paused {
		s.t.Fatalf("%d operations have the replies %q with %d errors; paused: %v", n, replies, u.Reply.Errors, s.paused)
	}
	return replies
}

var reasons = []fsm.Status{fsm.Skipped, fsm.NeedsScript, fsm.NeedsKeys, fsm.NeedsAnswers, fsm.NeedsAllShards}

// TestAnyOutcomes checks that each operation takes effect once and in order, and gets its own reply.
func TestAnyOutcomes(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	synctest.Test(t, func(t *testing.T) {
		for range 1000 {
			s := &scripted{t: t, outcome: func() (fsm.Status, error) {
				switch n := r.IntN(10); {
				case n < len(reasons):
					return reasons[n], nil
				case n == 9:
					return fsm.Answered, store.ErrUncertain
				}
				return fsm.Answered, nil
			}}
			replies := s.pipeline(1 + r.IntN(8))
			for i, reply := range replies {
				known := string(reply) == replyOf(i) || string(reply) == "-"+store.ErrUncertain.Error()+"\r\n"
				if !known || len(s.effects) != len(replies) || s.effects[i] != i {
					t.Fatalf("effects %v, replies %q", s.effects, replies)
				}
			}
		}
	})
}

// TestEveryReasonEnds covers a shard that never changes its answer.
func TestEveryReasonEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, status := range reasons {
			s, began := &scripted{t: t, outcome: func() (fsm.Status, error) { return status, nil }}, time.Now()
			if reply := s.pipeline(1)[0]; reply[0] != '-' || time.Since(began) > retry.BudgetTime+time.Second {
				t.Errorf("status %d: %q after %v", status, reply, time.Since(began))
			}
		}
	})
}

// TestSlowAttempts covers attempts that wait, and then find that their slot has left. They are free for
// as long as the migration advances.
func TestSlowAttempts(t *testing.T) {
	for migrating, want := range map[bool]string{true: replyOf(0), false: "-NOT RUN\r\n"} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			s := &scripted{t: t, migrating: migrating, outcome: func() (fsm.Status, error) {
				if time.Sleep(retry.BudgetTime); time.Since(began) < time.Minute {
					return fsm.Skipped, nil
				}
				return fsm.Answered, nil
			}}
			if reply := s.pipeline(1)[0]; string(reply) != want {
				t.Errorf("migrating=%v: the reply is %q", migrating, reply)
			}
		})
	}
}
