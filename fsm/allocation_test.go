package fsm

import (
	"math"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// TestNeeds: what commands need beyond their arguments, in MiB.
func TestNeeds(t *testing.T) {
	p := newPair(t, Options{})
	p.doWords("SETRANGE old 3145727 x") // 3 MiB
	dump := p.doWords("DUMP old")
	dump = dump[strings.Index(dump, "\n")+1 : len(dump)-2]
	for words, want := range map[string]int64{
		"SETBIT new 4294967295 1":       512,
		"SETBIT old 25165823 1":         0, // its last bit
		"SETBIT old 33554431 1":         4,
		"SETBIT new 4294967296 1":       0, // an error
		"SETRANGE new 1048575 x":        1,
		"SETRANGE new 1048575 ":         0,
		"BITFIELD new GET u8 8388600":   0,
		"BITFIELD new SET u8 8388600 1": 1,
		"BITFIELD new SET u8 x 1":       0,
		"BITOP NOT new old":             3,
		"BITOP OR new old old":          6,
		"APPEND old x":                  3,
		"APPEND new x":                  0,
		"COPY old new":                  3,
		"SET new x":                     0,
		"RESTORE new 0 ":                3,
	} {
		args := strings.Split(words, " ")
		if args[0] == "RESTORE" {
			args[3] = dump
		}
		op := p.op(args...)
		if got := p.leader.Needs(&op) >> 20; got != want {
			t.Errorf("%.60s: %d MiB, want %d", words, got, want)
		}
	}
	for _, payload := range []string{"", "\x00\xc3", "\x00\xc3" + strings.Repeat("\xff", 14), strings.Repeat("\xc3", 99)} {
		op := p.op("RESTORE", "k", "0", payload)
		if got := p.leader.Needs(&op); got < 0 || got > keyspace.MaxString {
			t.Errorf("%q: %d", payload, got)
		}
	}
}

// TestScriptPaysForNeeds: the budget of a script has room for what its commands make, or the script fails before.
func TestScriptPaysForNeeds(t *testing.T) {
	p := newPair(t, Options{Memory: &Memory{}})
	p.level = rules.Newest
	p.leader.memory.Store(MemoryLimit{ScriptSteps: 1 << 20, ScriptBytes: 4 << 20})
	run := func(script string) string {
		return string(p.apply(0, append(p.leader.Scripting.Budget(math.MaxInt64), p.script(script, "0"))...))
	}
	if got := run("return redis.call('setbit', 'a', 2^24, 1)"); got != ":0\r\n" {
		t.Errorf("a string of 2 MiB: %q", got)
	}
	if got := run("return redis.pcall('setbit', 'b', 2^26, 1)"); !strings.Contains(got, "more memory") {
		t.Errorf("a string of 8 MiB: %q", got)
	}
	if got := p.doWords("EXISTS b"); got != ":0\r\n" {
		t.Errorf("it is there: %q", got)
	}
}

// TestRefusedReply: a reply for which there is no room becomes an error, and those beside it stay.
func TestRefusedReply(t *testing.T) {
	p := newPair(t, Options{})
	p.doWords("SETRANGE large 3145727 x")
	p.doWords("RPUSH list a b")
	asked := int64(0)
	u := &Unit{Ops: []Op{p.op("LLEN", "list"), p.op("MGET", "large", "large", "large"), p.op("LRANGE", "list", "0", "-1")},
		Reply: &resp.Writer{Proto: 2, Room: func(n int64) bool { asked = n; return false }}}
	const rest = "*2\r\n$1\r\na\r\n$1\r\nb\r\n"
	if !p.leader.Read(u, p.now, 1) || string(u.Reply.Buf) != ":2\r\n-"+errNoReply+"\r\n"+rest {
		t.Errorf("%.200q", u.Reply.Buf)
	}
	if asked < 6<<20 {
		t.Errorf("room for %d bytes was asked for", asked)
	}
	p.index++
	tx := Op{Tx: []Op{p.op("GET", "large"), p.op("GET", "large"), p.op("DEL", "large")}, Slot: -1}
	u = &Unit{Ops: []Op{tx, p.op("LLEN", "list")}, Reply: &resp.Writer{Proto: 2, Room: func(int64) bool { return false }}}
	data, _ := AppendUnit(AppendHeader(nil, Header{Time: p.now, Origin: 1, Seq: p.index}), u, 0, p.now, p.index-1)
	if err := p.leader.Apply(p.index, data, []*Unit{u}); err != nil {
		t.Fatal(err)
	}
	if got := string(u.Reply.Buf); got != "-"+errNoReplyToWrite+"\r\n:2\r\n" {
		t.Errorf("%.200q", got)
	}
}
