package fsm

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/quorate/quorate/resp"
)

func op(name string, args ...string) Op {
	o := Op{Cmd: CommandOf(name), Slot: -1}
	for _, a := range args {
		o.Args = append(o.Args, []byte(a))
	}
	return o
}

// TestForward sends a unit of all kinds of steps to another node: it must be the same there.
func TestForward(t *testing.T) {
	watch, broken := &Watch{}, &Watch{dirty: true}
	with := op("SET", "set", "k", "\r\n\x00")
	with.DB, with.NoTouch, with.RunAs = 3, true, &RunAs{Rules: "~a* +@read"}
	wait := op("BLPOP", "BLPOP", "k", "0")
	u := &Unit{Client: 7, Reply: &resp.Writer{Proto: 3}, Waiter: &Waiter{}, Ops: []Op{
		with, op("OBJECT FREQ", "object", "freq", "k"), {Raw: []byte("+OK\r\n"), Slot: -1},
		{Tx: []Op{op("GET", "GET", "k"), {Raw: []byte(":1\r\n"), Slot: -1}}, Watch: watch, Slot: -1},
		{Tx: []Op{op("INCR", "INCR", "k")}, Watch: broken, Slot: -1}, wait,
	}}
	b := AppendForward(nil, u, func(w *Watch) (uint64, bool) { return 5, w == watch })
	held := &Watch{}
	got, err := ParseForward(b, 4, func(number uint64) *Watch {
		if number == 5 {
			return held
		}
		return nil
	}, &Notification{})
	if err != nil {
		t.Fatal(err)
	}
	if got.Client != 7 || got.Reply.Proto != 3 || got.Waiter == nil || len(got.Ops) != len(u.Ops) {
		t.Fatalf("%+v", got)
	}
	if got.Ops[3].Watch != held || !got.Ops[4].Watch.Dirty() {
		t.Error("the watches are others")
	}
	got.Ops[3].Watch, got.Ops[4].Watch = watch, broken
	for i := range u.Ops {
		if !reflect.DeepEqual(names(got.Ops[i:i+1]), names(u.Ops[i:i+1])) {
			t.Errorf("step %d is %+v, want %+v", i, names(got.Ops[i:i+1]), names(u.Ops[i:i+1]))
		}
	}
	if _, err := ParseForward(b, 3, func(uint64) *Watch { return nil }, &Notification{}); err == nil {
		t.Error("a database that isn't there was taken")
	}
	for n := range b {
		if _, err := ParseForward(b[:n], 4, func(uint64) *Watch { return nil }, &Notification{}); err == nil {
			t.Fatalf("the first %d bytes were taken", n)
		}
	}
}

// names returns steps in a form that can be compared: functions can't.
func names(ops []Op) (out []any) {
	for _, o := range ops {
		name := ""
		if o.Cmd != nil {
			name = table.names[o.Cmd]
		}
		out = append(out, name, o.Args, o.DB, o.NoTouch, o.RunAs, o.Raw, names(o.Tx))
	}
	return out
}

// FuzzForward: whatever another node sends is refused, or is a unit that says the same when it is sent on.
func FuzzForward(f *testing.F) {
	f.Add(AppendForward(nil, ofThree(), nil))
	u := &Unit{Client: 7, Reply: &resp.Writer{Proto: 2}, Ops: []Op{op("SET", "SET", "k", "v"), {Tx: []Op{op("GET", "GET", "k")}, Slot: -1}}}
	f.Add(AppendForward(nil, u, nil))
	f.Add([]byte{2, 0, 0, 1, 0, 0, 0, 3, 'G', 'E', 'T', 0xff, 0xff, 0xff, 0xff, 0x0f})
	f.Fuzz(func(t *testing.T, b []byte) {
		none := func(uint64) *Watch { return nil }
		u, err := ParseForward(b, 16, none, &Notification{})
		if err != nil {
			return
		}
		first := AppendForward(nil, u, func(*Watch) (uint64, bool) { return 0, false })
		again, err := ParseForward(first, 16, none, &Notification{})
		if err != nil {
			t.Fatalf("%q is refused after a round: %v", b, err)
		}
		if second := AppendForward(nil, again, func(*Watch) (uint64, bool) { return 0, false }); !bytes.Equal(first, second) {
			t.Fatalf("%q becomes %q", first, second)
		}
	})
}

// TestNotification has another node run a script and a read that is tracked: the session's hooks hear the same as if it had run here.
func TestNotification(t *testing.T) {
	var heard []string
	note := func(what string, args ...any) { heard = append(heard, fmt.Sprintf(what, args...)) }
	read, script := op("GET", "GET", "k"), op("EVAL", "EVAL", "return redis.call('GET', KEYS[1])", "1", "k")
	read.Before = func() { note("read") }
	script.Nested = &Nested{Shown: true,
		Before: func(cmd *Command, args [][]byte, db int) { note("%s %q in %d", cmd.Name, args, db) },
		After:  func(args [][]byte, end NestedEnd, failure []byte) { note("%q ended: %d %s", args, end, failure) }}
	u := &Unit{Reply: &resp.Writer{Proto: 2}, Ops: []Op{read, {Tx: []Op{script}, Slot: -1}}}
	place := uint64(0)
	notes := &Notification{Place: func() uint64 { place++; return place }}
	there, err := ParseForward(AppendForward(nil, u, nil), 16, func(uint64) *Watch { return nil }, notes)
	if err != nil {
		t.Fatal(err)
	}
	there.Ops[0].Before()
	there.Ops[0].Before() // the unit is run again: only this counts
	nested := there.Ops[1].Tx[0].Nested
	nested.Before(CommandOf("GET"), [][]byte{[]byte("GET"), []byte("k")}, 3)
	nested.After([][]byte{[]byte("GET"), []byte("k")}, NestedRan, []byte("ERR x"))
	b := notes.Take()
	if err := u.Notify(b, func(at uint64) { note("at %d", at) }, func() { note("cut") }); err != nil {
		t.Fatal(err)
	}
	want := []string{"at 2", "read", "at 3", `GET ["GET" "k"] in 3`, `["GET" "k"] ended: 1 ERR x`}
	if !slices.Equal(heard, want) {
		t.Errorf("heard %q, want %q", heard, want)
	}
	for n := 1; n < len(b); n++ {
		_ = u.Notify(b[:n], func(uint64) {}, func() {}) // may be refused, must not panic
	}
}
