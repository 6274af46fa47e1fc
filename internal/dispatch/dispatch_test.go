package dispatch

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/seeds"
)

var reasons = []fsm.Status{fsm.Skipped, fsm.NeedsScript, fsm.NeedsKeys, fsm.NeedsAnswers, fsm.NeedsAllShards}

// TestAnyOutcomes checks that each operation takes effect once, in order within its shard, and gets
// its own reply. The fake server checks what each attempt carries, and that a read-only client
// cannot write.
func TestAnyOutcomes(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	var lostPauses, overtakes int
	synctest.Test(t, func(t *testing.T) {
		for range 7500 {
			s := &scripted{t: t, chance: func() bool { return r.IntN(4) == 0 }, outcome: func() (fsm.Status, error) {
				switch n := r.IntN(10); {
				case n < len(reasons):
					return reasons[n], nil
				case n == 9:
					return fsm.Answered, store.ErrUncertain
				}
				return fsm.Answered, nil
			}}
			s.readOnly, s.remote, s.fixed, s.across = s.sometimes(), r.IntN(8) == 0, s.sometimes(), !s.sometimes()
			s.blocks = s.sometimes()
			shards, count := make([]int, 1+r.IntN(8)), 1+r.IntN(3)
			for i := range shards {
				if shards[i] = r.IntN(count); s.fixed {
					shards[i] = i // A fixed shard skips nothing after an operation that must run again.
				}
			}
			s.check(s.pipeline(shards...))
			if lostPauses += s.lostPauses; !slices.IsSorted(s.effects) {
				overtakes++
			}
		}
	})
	if lostPauses < 300 || overtakes < 300 {
		t.Errorf("only %d pauses were lost, and only %d pipelines ran out of order", lostPauses, overtakes)
	}
}

// TestEveryReasonEnds covers a shard that never changes its answer.
func TestEveryReasonEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, status := range reasons {
			s, began := &scripted{t: t, outcome: func() (fsm.Status, error) { return status, nil }}, time.Now()
			if reply := s.pipeline(0)[0]; reply[0] != '-' || time.Since(began) > retry.BudgetTime+time.Second {
				t.Errorf("status %d: %q after %v", status, reply, time.Since(began))
			}
			if status == fsm.Skipped && s.budget.Charge(time.Now()) {
				t.Error("the retries were not charged to the budget of the batch")
			}
		}
	})
}

// TestDiscoveryIsBounded covers scripts that never stop requesting keys or answers.
func TestDiscoveryIsBounded(t *testing.T) {
	var budgets []int64
	for i := range maxFreeTurns / dryRunEvery {
		budgets = append(budgets, min(int64(firstBudget)<<i, MaxDryRunBytes))
	}
	budgets = append(budgets, slices.Repeat([]int64{MaxDryRunBytes}, (maxPausedTurns+1)/dryRunEvery)...)
	for _, c := range []struct {
		status               fsm.Status
		answerBytes, retries int
		dryRuns              []int64
		want                 errorReply
	}{
		{fsm.NeedsKeys, 0, maxFreeTurns + maxPausedTurns, budgets, errUndeclared},
		{fsm.NeedsAnswers, 0, maxQueryTurns, nil, errQueries},
		{fsm.NeedsAnswers, maxQueryBytes / 3, 2, nil, errQueries},
	} {
		s := &scripted{t: t, answer: make([]byte, c.answerBytes), outcome: func() (fsm.Status, error) { return c.status, nil }}
		reply := string(s.pipeline(0)[0])
		if reply != "-"+string(c.want)+"\r\n" || s.attempts != 1+c.retries || !slices.Equal(s.dryRuns, c.dryRuns) {
			t.Errorf("status %d: %q after %d attempts and the dry runs %v", c.status, reply, s.attempts, s.dryRuns)
		}
	}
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
			if reply := s.pipeline(0)[0]; string(reply) != want {
				t.Errorf("migrating=%v: the reply is %q", migrating, reply)
			}
		})
	}
}
