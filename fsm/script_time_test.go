package fsm

import (
	"strconv"
	"strings"
	"testing"
)

// loggedTime runs a script that writes, and returns what TIME replied to it in microseconds.
func loggedTime(t *testing.T, p *pair) int64 {
	t.Helper()
	reply := string(p.apply(0, evalOp(`local first = redis.call('TIME')
		redis.call('INCR', KEYS[1])
		local second = redis.call('TIME')
		if first[1] ~= second[1] or first[2] ~= second[2] then return redis.error_reply('TIME moved') end
		return redis.status_reply(first[1] .. string.format('%06d', first[2]))`)))
	micros, err := strconv.ParseInt(strings.Trim(reply, "+\r\n"), 10, 64)
	if err != nil {
		t.Fatalf("the script replied %q", reply)
	}
	return micros
}

// The wall clock stands still here, so only the replicated script time can make TIME rise.
func TestScriptTimeSurvivesSnapshotsAndMigration(t *testing.T) {
	x := newMover(t, 1)
	ahead := (x.from.now + 3_600_000) * 1000
	x.from.doWords("SET volatile v PX 600000")
	x.from.apply(0, ScriptTime(ahead))
	last := ahead
	rises := func(when string, p *pair) {
		t.Helper()
		now := loggedTime(t, p)
		if now <= last {
			t.Errorf("%s: TIME is %d after %d", when, now, last)
		}
		last = now
		p.compare()
	}
	rises("first call", x.from)
	rises("second call", x.from)
	x.from.want("EXISTS volatile", ":1\r\n") // expiry ignores the script time

	x.from.apply(0, ScriptTime(1))
	rises("after a primary with a slow clock", x.from)

	x.rejoin(x.from)
	x.from.leader, x.from.follower = x.from.follower, x.from.leader
	rises("after a snapshot", x.from)

	x.move()
	var slot SlotSet
	slot.Add(3300, 3300) // the slot of the script's key
	x.to.apply(0, Own(&slot, 2)...)
	rises("after a migration", x.to)
}
