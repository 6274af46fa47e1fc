package fsm

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// This file compares a shard that rolls back and retries operations with one that never runs the
// failed attempts. Comparing a shard's keys before and after a rollback would be simpler, but would
// miss what an attempt leaves elsewhere, and operations that overtake the retry.

// foreignKey is in the only slot that the shards of this file do not serve.
const foreignKey = "{foreign}"

// commandsScript runs the commands in ARGV, each preceded by its number of words.
const commandsScript = `local out, at = {}, 1
while at <= #ARGV do
  local n = tonumber(ARGV[at])
  out[#out + 1] = redis.pcall(unpack(ARGV, at + 1, at + n))
  at = at + n + 1
end
return out`

// TestRetriedOrNot sends random pipelines in which some scripts first need a key of another shard.
// The failed attempts must not show in the replies, the data, the keyspace events, the command feed
// or a secondary region.
func TestRetriedOrNot(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	x, clean, retried := newGenerator(r), newObservedShard(t), newObservedShard(t)
	regions := newTwoRegions(t)
	regions.home, regions.after = retried.pair, retried.index
	failures := 0
	for n := range 400 {
		x.now += r.Int64N(200)
		clean.now, retried.now, regions.copy.now = x.now, x.now, x.now
		// Known fault: if a write finds an expired key that it only reads, such as the source of
		// COPY, a rollback discards the event and the effect of the deletion, but does not restore
		// the key. Delete these two lines with the fix.
		clean.expire()
		retried.expire()
		var once []Op
		var attempts [][]Op
		for range 1 + r.IntN(5) {
			all := drawAttempts(x)
			once, attempts, failures = append(once, all[len(all)-1]), append(attempts, all), failures+len(all)-1
		}
		clean.observed, retried.observed = observed{}, observed{}
		clean.replies = clean.send(once)
		retried.pipeline([]Order{StopOnWants, StopOnRetry}[r.IntN(2)], attempts)
		if got, want := fmt.Sprintf("%q", retried.observed), fmt.Sprintf("%q", clean.observed); got != want {
			t.Fatalf("pipeline %d gives\n%s\nwith retries, and\n%s\nwithout", n, got, want)
		}
		if lacks := regions.takePieces(regions.pieces()...); len(lacks) > 0 {
			t.Fatalf("pipeline %d: the secondary region has rejected deltas of the slots %v", n, lacks)
		}
		if n%10 != 9 { // The comparisons below read all slots.
			continue
		}
		// A rollback may change the order of the keys in a slot, which a digest ignores.
		if got, want := retried.leader, clean.leader; got.Digest() != want.Digest() || !maps.Equal(expiries(got), expiries(want)) {
			t.Fatalf("after pipeline %d, the data is\n%s\nwith retries, and\n%s\nwithout", n, dump(got.ks), dump(want.ks))
		}
		regions.mustBeEqual(fmt.Sprint("after pipeline ", n))
		if got, want := expiries(regions.copy.leader), expiries(retried.leader); !maps.Equal(got, want) {
			t.Fatalf("after pipeline %d, the secondary region has the expiry times %v instead of %v", n, got, want)
		}
	}
	if retried.compare(); failures < 300 {
		t.Errorf("only %d attempts have failed", failures)
	}
}

// drawAttempts returns the attempts of one operation. All but the last use foreignKey. They may
// also run other commands than the last, as a script does that has continued without a key.
func drawAttempts(x *generator) []Op {
	command := func() Op {
		for {
			// The two shards have different random numbers, and this command lacks the tip for
			// random output.
			if op := drawComparable(x); op.Cmd.Name != "VRANDMEMBER" {
				return op
			}
		}
	}
	commands := func(most int) []Op {
		ops := make([]Op, x.r.IntN(most+1))
		for i := range ops {
			ops[i] = command()
		}
		return ops
	}
	if x.r.IntN(2) == 0 {
		return []Op{command()}
	}
	calls, neighbors := commands(4), commands(2)
	for i := range neighbors {
		if x.r.IntN(2) == 0 { // The stored reply must be rolled back too.
			neighbors[i] = onceOf(x, neighbors[i])
		}
	}
	place := x.r.IntN(len(neighbors) + 1)
	once, wrapped := onceOf(x, Op{}), x.r.IntN(2) == 0 // All attempts have the same ID.
	attempt := func(calls []Op) Op {
		if len(neighbors) == 0 && wrapped {
			return Op{Cmd: once.Cmd, Args: slices.Concat(once.Args, scriptOf(calls).Args), Slot: -1}
		}
		if len(neighbors) == 0 {
			return scriptOf(calls)
		}
		return Op{Tx: slices.Insert(slices.Clone(neighbors), place, scriptOf(calls)), Slot: -1}
	}
	var all []Op
	for range x.r.IntN(3) {
		failing := slices.Concat(calls, commands(1))
		all = append(all, attempt(slices.Insert(failing, x.r.IntN(len(failing)+1), opOf("GET "+foreignKey, 0))))
	}
	return append(all, attempt(calls))
}

// onceOf wraps a command in ONCE, with a new ID.
func onceOf(x *generator, op Op) Op {
	args := [][]byte{[]byte("ONCE"), fmt.Append(nil, x.r.Uint64()), OnceHead(2, 60_000, 1<<30, "")}
	return Op{Cmd: lookupCommand(args), Args: append(args, op.Args...), DB: op.DB, Slot: -1}
}

// scriptOf returns a script that runs the commands in database 0, and declares none of their keys.
func scriptOf(commands []Op) Op {
	op := evalOp(commandsScript)
	for _, c := range commands {
		op.Args = append(append(op.Args, []byte(strconv.Itoa(len(c.Args)))), c.Args...)
	}
	return op
}

// observed is what clients and Redis replicas have received from a shard.
type observed struct {
	replies [][]byte
	events  []string
	feed    []byte
}

// observedShard is a shard of a primary region.
type observedShard struct {
	*pair
	observed
}

func newObservedShard(t *testing.T) *observedShard {
	s := &observedShard{pair: newPair(t, Options{Shard: true})}
	var slots SlotSet
	slots.Add(0, hashslot.Count-1)
	slots.Remove(hashslot.Of([]byte(foreignKey)))
	s.level = rules.Newest
	s.apply(0, append(Own(&slots, 1), Limit("proto-max-bulk-len", 8192), Stand(homeEU))...)
	s.leader.Record(true, -1)
	return s
}

// send applies one entry, and returns its replies.
func (s *observedShard) send(ops []Op) [][]byte {
	replies := s.apply(0, ops...)
	s.observed.events = append(s.observed.events, s.pair.events[0]...)
	s.feed = append(s.feed, s.leader.TakeEffects().Commands...)
	return resp.Split(replies)
}

// expire deletes all keys that have expired.
func (s *observedShard) expire() {
	s.apply(math.MaxInt16)
	s.leader.TakeEffects()
}

// pipeline sends an ordered batch as a node does, and repeats whatever has not run.
func (s *observedShard) pipeline(order Order, attempts [][]Op) {
	s.replies = make([][]byte, len(attempts))
	for {
		ops, pending := []Op{Ordered(order)}, []int(nil)
		for i := range attempts {
			if s.replies[i] == nil {
				ops, pending = append(ops, attempts[i][0]), append(pending, i)
			}
		}
		if pending == nil {
			return
		}
		ops = append(ops, Ordered(Unordered))
		replies := s.send(ops)
		for k, i := range pending {
			switch status := ops[1+k].Result.Status; {
			case status == NeedsKeys && len(attempts[i]) > 1:
				attempts[i] = attempts[i][1:]
			case status != Skipped || k == 0:
				s.replies[i] = replies[k]
			}
		}
	}
}

// expiries returns the expiry times of all keys that have one. Machine.Digest omits them.
func expiries(m *Machine) map[watchedKey]int64 {
	times := map[watchedKey]int64{}
	for db := range m.ks.Databases() {
		m.ks.DB(db).Scan(0, math.MaxInt, func(e *keyspace.Entry) {
			if e.ExpireAt() != 0 {
				times[watchedKey{db, e.Key()}] = e.ExpireAt()
			}
		})
	}
	return times
}
