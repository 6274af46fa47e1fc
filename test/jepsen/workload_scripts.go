package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

// A turn is a script that makes up the names of its keys: it counts, and appends a number to the one of three lists that is next. Which one that is
// follows from the counter, so that nobody can say beforehand which keys it needs. A look reads the counter and all three lists.
//
// A turn also leaves a mark, and takes away the one before if it finds it, as queues do with locks: so it changes a key that it only reads as long as it
// doesn't have it. Both scripts say so if any other mark is there than that of the last turn.

// turnLists is how many lists a counter has.
const turnLists = 3

// wrongMark is what the scripts reply in place of values.
const wrongMark = "wrong mark"

const turnScript = `local n = redis.call('INCR', KEYS[1] .. ':turns')
local list = KEYS[1] .. ':list' .. n % 3
redis.call('RPUSH', list, ARGV[1])
local mark, found = KEYS[1] .. ':mark' .. (n - 1) % 3, false
if redis.call('GET', mark) then found = redis.call('DEL', mark) == 1 end
redis.call('SET', KEYS[1] .. ':mark' .. n % 3, n)
if found ~= (n > 1) then return {n, '` + wrongMark + `'} end
return {n, redis.call('LRANGE', list, 0, -1)}`

const lookScript = `local seen = {tonumber(redis.call('GET', KEYS[1] .. ':turns') or 0)}
for i = 1, seen[1] do seen[i + 1] = 'none' end
for list = 0, 2 do
  if (redis.call('EXISTS', KEYS[1] .. ':mark' .. list) == 1) ~= (seen[1] > 0 and seen[1] % 3 == list) then return {seen[1], '` + wrongMark + `'} end
  for i, v in ipairs(redis.call('LRANGE', KEYS[1] .. ':list' .. list, 0, -1)) do
    seen[1 + (list == 0 and 3 * i or 3 * (i - 1) + list)] = v
  end
end
return seen`

// scripts take turns. A counter is used for some hundred of them, as each returns what a list has.
func scripts() Workload {
	var u unique
	return Workload{
		Next: func(r *rand.Rand) []Step {
			n, v := u.next()
			s := Step{Do: "turn", Key: fmt.Sprintf("{turn%d-%d}", r.IntN(4), n/1000), Value: v}
			if r.IntN(4) == 0 {
				s.Do, s.Value = "look", ""
			}
			return []Step{s}
		},
		Last:      readAll("look"),
		NoUpgrade: true,
		Check:     checkTurns,
	}
}

// checkTurns: each turn has a number of its own, which is higher than those of all that ended before it began, and the lists have the values of all
// turns up to it at their places: none is missing, doubled or half done.
func checkTurns(ops []Op) error {
	byKey := map[string][]Op{}
	values := map[string]Op{}
	for _, o := range ops {
		s := o.Steps[0]
		if s.Do == "turn" {
			values[s.Value] = o
		}
		if o.Outcome == OK {
			byKey[s.Key] = append(byKey[s.Key], o)
		}
	}
	for key, all := range byKey {
		if err := checkTurnsOf(all, values); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return nil
}

func checkTurnsOf(ops []Op, values map[string]Op) error {
	taken := map[int]string{} // the value of each turn
	note := func(turn int, value string, o Op) error {
		of, known := values[value]
		switch was, seen := taken[turn]; {
		case seen && was != value:
			return fmt.Errorf("turn %d is that of %s, and at %s of %s", turn, was, time.Duration(o.Return), value)
		case seen:
			return nil
		case !known || of.Steps[0].Key != o.Steps[0].Key:
			return fmt.Errorf("nobody has written %s, which turn %d has at %s", value, turn, time.Duration(o.Return))
		case of.Outcome == Failed:
			return fmt.Errorf("%s wasn't executed, and has turn %d", value, turn)
		}
		taken[turn] = value
		return nil
	}
	type moment struct {
		Op
		turn int
	}
	var moments []moment
	for _, o := range ops {
		s := o.Steps[0]
		if len(s.Got) == 0 {
			return fmt.Errorf("no reply at %s", time.Duration(o.Return))
		}
		n, err := strconv.Atoi(s.Got[0])
		if err != nil {
			return err
		}
		seen := s.Got[1:]
		if slices.Contains(seen, wrongMark) {
			return fmt.Errorf("at turn %d a mark is missing or left over, at %s", n, time.Duration(o.Return))
		}
		turnOf := func(i int) int { return i + 1 }
		want := n
		if s.Do == "turn" {
			want = (n-1)/turnLists + 1
			turnOf = func(i int) int { return n - turnLists*(len(seen)-1-i) }
		}
		if len(seen) != want {
			return fmt.Errorf("after %d turns there are %d values at %s, and not %d", n, len(seen), time.Duration(o.Return), want)
		}
		for i, v := range seen {
			if err := note(turnOf(i), v, o); err != nil {
				return err
			}
		}
		if s.Do == "turn" && seen[len(seen)-1] != s.Value {
			return fmt.Errorf("turn %d is that of %s, and %s had it", n, s.Value, seen[len(seen)-1])
		}
		moments = append(moments, moment{o, n})
	}
	// The highest turn that was seen by somebody who had his answer before another one asked.
	slices.SortFunc(moments, func(a, b moment) int { return int(a.Call - b.Call) })
	ended := slices.Clone(moments)
	slices.SortFunc(ended, func(a, b moment) int { return int(a.Return - b.Return) })
	highest := moment{}
	for _, m := range moments {
		for len(ended) > 0 && ended[0].Return < m.Call {
			if ended[0].turn > highest.turn {
				highest = ended[0]
			}
			ended = ended[1:]
		}
		if m.turn < highest.turn || m.turn == highest.turn && m.Steps[0].Do == "turn" && m.turn > 0 {
			return fmt.Errorf("turn %d was over at %s, and who asked at %s came to %d", highest.turn, time.Duration(highest.Return), time.Duration(m.Call), m.turn)
		}
	}
	return nil
}
