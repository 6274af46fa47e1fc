package fsm

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
)

// TestRenamedInScripts makes sure that scripts call commands by the names that the node of the
// proposer has for them, on every replica, and that no other entry has them. The replies are
// those of redis-server 7.0.15 with the same lines rename-command.
func TestRenamedInScripts(t *testing.T) {
	p := newPair(t, Options{Names: command.Names{"SET": "", "PUT É": "SET", "FLUSHALL": "", "DEL": "GETDEL", "GETDEL": ""}})
	p.follower.names = command.Names{"SET": ""} // another configuration
	const unknown = "-ERR Unknown Redis command called from script\r\n"
	run := func(script, want string) {
		t.Helper()
		step := p.script(script, "0")
		unit := Unit{Ops: []Op{step}}
		if !unit.RunsScript() {
			t.Fatal("EVAL runs no script")
		}
		if got := string(p.apply(0, append(append([]Op{}, p.leader.Scripting.Renamed()...), step)...)); got != want {
			t.Errorf("%s: %q, not %q", script, got, want)
		}
	}
	run("return redis.pcall('set', 'k', 1)", unknown)
	run("return redis.pcall('flushall')", unknown)
	run("return redis.pcall('put É', 'k', 1)", "+OK\r\n")
	run("return redis.pcall('get', 'k')", "$1\r\n1\r\n")
	run("return redis.pcall('del', 'k')", "$1\r\n1\r\n")
	run("return redis.acl_check_cmd('put É', 'k', 1)", ":1\r\n")
	run("return redis.pcall('getdel', 'k')", unknown)
	// An entry that says nothing about names, as all did once.
	if got := string(p.apply(0, p.script("return redis.pcall('set', 'k', 2)", "0"))); got != "+OK\r\n" {
		t.Errorf("an entry without names: %q", got)
	}
	if plain := (Unit{Ops: []Op{p.op("SET", "k", "1")}}); plain.RunsScript() {
		t.Error("SET runs a script")
	}
	if tx := (Unit{Ops: []Op{{Tx: []Op{p.op("SET", "k", "1"), p.script("return 1", "0")}}}}); !tx.RunsScript() {
		t.Error("a transaction with EVAL runs no script")
	}
}

// TestRenamedInFiles: append-only files have the names by which clients of redis-server called
// commands, and those of this server the commands' own.
func TestRenamedInFiles(t *testing.T) {
	m := New(Options{Databases: 1, Names: command.Names{"FLUSHALL": "", "WIPE-X": "FLUSHALL", "SET": ""}})
	r := NewReplay(m, scriptTime, rules.Newest, nil)
	for _, words := range []string{"SET a 1", "wipe-x", "SET b 1", "FLUSHALL", "SET c 1", "SET d 1"} {
		var args [][]byte
		for _, w := range strings.Fields(words) {
			args = append(args, []byte(w))
		}
		if err := r.Command(args); err != nil {
			t.Fatalf("%s: %v", words, err)
		}
	}
	if _, err := r.End(); err != nil {
		t.Fatal(err)
	}
	if n := m.ks.DB(0).Len(); n != 2 {
		t.Errorf("%d keys, not 2", n)
	}
}
