package fsm

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/resp"
)

// holds counts how often the lock is taken, and has something written in between.
type holds struct {
	n     int
	write func()
}

func (h *holds) Lock()   { h.n++ }
func (h *holds) Unlock() { h.write() }

// TestReadsInSteps: what is read in steps replies what it would at once, whatever is written meanwhile, and the steps
// behind it in the unit wait.
func TestReadsInSteps(t *testing.T) {
	x := &writeBench{m: New(plain)}
	run := func(line string) {
		x.units = nil
		x.unit(line, "", 0)
		x.apply(true)
	}
	for i := 0; i < 30000; i += 1000 {
		list, set, zset := "RPUSH l", "SADD s", "ZADD z"
		for n := i; n < i+1000; n++ {
			list += fmt.Sprintf(" %d.0000000", n*7919%30011)
			set += fmt.Sprintf(" %d", n*7919%30011)
			zset += fmt.Sprintf(" %d %d", n%100, n*7919%30011)
		}
		run(list)
		run(set)
		run(zset)
	}
	run("RPUSH l " + strings.Repeat("1", 9000) + ".5") // a node of its own
	read := func(line string, lock sync.Locker) string {
		u := &Unit{Reply: &resp.Writer{Proto: 2}, InSteps: lock != nil}
		var args [][]byte
		for word := range strings.FieldsSeq(line) {
			args = append(args, []byte(word))
		}
		for _, c := range Commands() {
			if c.Name == string(args[0]) {
				u.Ops = append(u.Ops, Op{Cmd: c.For(args), Args: args})
			}
		}
		u.Ops = append(u.Ops, Op{Raw: []byte("+behind\r\n"), Slot: -1})
		u.Room = 1 << 30
		if !x.m.Read(u, 0, 1) {
			t.Fatalf("%s wasn't read", line)
		}
		if lock == nil {
			return strings.TrimSuffix(string(u.Reply.Buf), "+behind\r\n")
		}
		if len(u.Reply.Buf) != 0 || u.Ran != 1 {
			t.Fatalf("%s has replied %d bytes at once, and %d steps have run", line, len(u.Reply.Buf), u.Ran)
		}
		u.Finish(lock)
		return string(u.Reply.Buf)
	}
	for _, key := range []string{"l", "s", "z"} {
		for _, how := range []string{"", "DESC", "ALPHA", "ALPHA DESC LIMIT 100 7", "LIMIT 5 20000", "BY nothing", "BY nothing DESC LIMIT 9 12000", "GET # GET none", "BY # DESC"} {
			for _, name := range []string{"SORT", "SORT_RO"}[:1+len(key+how)%2] {
				line := name + " " + key + " " + how
				want := read(line, nil)
				h := &holds{}
				h.write = func() {
					run(fmt.Sprintf("RPUSH l 7%d", h.n))
					run("LPOP l")
					run(fmt.Sprintf("SADD s %d", 40000+h.n))
					run("SPOP s 5")
					run(fmt.Sprintf("ZADD z %d %d", h.n, h.n))
					run("ZPOPMAX z 3")
				}
				if got := read(line, h); got != want {
					t.Errorf("%s: %d bytes in steps, %d at once: %.60q, %.60q", line, len(got), len(want), got, want)
				}
				if h.n < 4 || len(want) < 50 && !strings.HasPrefix(want, "-") {
					t.Errorf("%s: %d holds of the lock, %d bytes", line, h.n, len(want))
				}
			}
		}
	}
	if got := read("SORT s BY nothing LIMIT 0 10", nil); !strings.HasPrefix(got, "*10\r\n") {
		t.Errorf("%.60q", got)
	}
}
