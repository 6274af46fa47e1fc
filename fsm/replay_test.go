package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/aof"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// replay runs what an append-only file says, up to what is no command.
func replay(m *Machine, now int64, file string) (unfinished bool, err error) {
	r := NewReplay(m, now, rules.Newest, nil)
	for in := aof.NewReader(strings.NewReader(file)); ; {
		args, err := in.Next()
		if err != nil {
			return r.End()
		}
		if err := r.Command(args); err != nil {
			return false, err
		}
	}
}

// file writes commands, one a line with words between spaces, as an append-only file.
func file(lines ...string) string {
	var b []byte
	for _, l := range lines {
		var args [][]byte
		for _, w := range strings.Fields(l) {
			args = append(args, []byte(w))
		}
		b, _ = AppendEffect(b, 0, 0, args...)
	}
	return string(b)
}

func TestReplay(t *testing.T) {
	const now = 1_000_000
	m := New(Options{Databases: 3})
	unfinished, err := replay(m, now, file("SELECT 1", "SET a 1", "SET b 2 PXAT 5", "EXPIRE a 100", "LPUSH a wrong", "GETEX a PERSIST", "EXPIRE a 100",
		"SELECT 0", "MULTI", "INCR n", "select 2", "INCR n", "EXEC", "SADD s x", "MULTI", "INCR n")+"*1\r\n$5\r\nINCR")
	if err != nil || !unfinished {
		t.Fatalf("unfinished %v, %v", unfinished, err)
	}
	get := func(db int, args ...string) string {
		var words [][]byte
		for _, a := range args {
			words = append(words, []byte(a))
		}
		var cmd *Command
		for _, c := range Commands() {
			if c.Name == args[0] {
				cmd = c
			}
		}
		reply := &resp.Writer{}
		if !m.Read(&Unit{Ops: []Op{{Cmd: cmd, Args: words, DB: db, Slot: -1}}, Reply: reply}, 1, 1) {
			t.Fatalf("%q isn't answered", args)
		}
		return string(reply.Buf)
	}
	for _, c := range []struct {
		db   int
		cmd  string
		want string
	}{
		{1, "GET a", "$1\r\n1\r\n"},
		{1, "GET b", "$1\r\n2\r\n"},          // nothing expires while it is loaded
		{1, "PEXPIRETIME b", ":5\r\n"},       //
		{1, "PEXPIRETIME a", ":1100000\r\n"}, // relative times count from the load
		{0, "GET n", "$1\r\n1\r\n"},          // the transaction, and the open one left out
		{2, "GET n", "$1\r\n1\r\n"},          // its SELECT
		{2, "SISMEMBER s x", ":1\r\n"},       // which holds
	} {
		if got := get(c.db, strings.Fields(c.cmd)...); got != c.want {
			t.Errorf("%s in %d: %q, want %q", c.cmd, c.db, got, c.want)
		}
	}
	if m.Index() != 0 {
		t.Errorf("index %d: entries of the log would be taken for older ones", m.Index())
	}
	for _, c := range []struct{ file, want string }{
		{file("WHAT x"), "Unknown command 'WHAT'"},
		{file("#PANIC"), "Unknown command '#PANIC'"},
		{"*1\r\n$6\r\n#PANIC\r\n", "Unknown command '#PANIC'"},
		{"*1\r\n$0\r\n\r\n", "Unknown command ''"},
		{file("EXEC"), "Unknown command 'EXEC'"},
		{file("MULTI", "MULTI"), "Unknown command 'MULTI'"},
		{file("SELECT 3"), `database "3" of 3`},
		{file("SELECT x"), `database "x" of 3`},
		{file("SET a"), "wrong number of arguments for 'SET'"},
	} {
		if _, err := replay(New(Options{Databases: 3}), now, c.file); err == nil || err.Error() != c.want {
			t.Errorf("%q: %v, want %s", c.file, err, c.want)
		}
	}
}

// TestReplayNewerOptions: what later servers write into their files as it came has its effect here, and what fails is heard.
func TestReplayNewerOptions(t *testing.T) {
	run := func(level rules.Level, lines ...string) (m *Machine, heard []string, err error) {
		m = New(Options{Databases: 1})
		r := NewReplay(m, 1_000_000, level, func(command, reply string) { heard = append(heard, command+": "+reply) })
		for _, l := range lines {
			var args [][]byte
			for _, w := range strings.Fields(l) {
				args = append(args, []byte(w))
			}
			if err = r.Command(args); err != nil {
				return m, heard, err
			}
		}
		_, err = r.End()
		return m, heard, err
	}
	m, heard, err := run(rules.Newest,
		"SET k 1", "SET k 2 IFEQ 1", "SET kept v", "SET kept w IFEQ x",
		"GEOADD g 13.361389 38.115556 Palermo", "GEOSEARCHSTORE found g BYPOLYGON 4 13 38 14 38 14 39 13 39",
		"SET b x", "BITOP ONE bits b", "XADD s KEEPREF MAXLEN 5 1-1 f v", "ZADD z 3 m", "ZUNIONSTORE zz 1 z AGGREGATE COUNT",
		"HSETEX h PXAT 99999999999999 FIELDS 1 f v")
	if err != nil || len(heard) > 0 {
		t.Fatalf("%v, heard %q", err, heard)
	}
	for key, want := range map[string]string{"k": "2", "kept": "v"} {
		if e := m.ks.DB(0).Find(hashslot.Of([]byte(key)), []byte(key)); string(e.Value.Str(nil)) != want {
			t.Errorf("%s is %q, want %q", key, e.Value.Str(nil), want)
		}
	}
	for _, key := range []string{"found", "bits", "s", "zz", "h"} {
		if m.ks.DB(0).Find(hashslot.Of([]byte(key)), []byte(key)) == nil {
			t.Errorf("there is no key %s", key)
		}
	}
	_, heard, err = run(rules.Newest, "SET k v", "LPUSH k x", "MULTI", "INCR k", "SET a b", "EXEC", "SET k v NONSENSE", "EVAL return{err='MY'} 0", "EVAL return{1,2} 0")
	want := []string{"LPUSH: WRONGTYPE Operation against a key holding the wrong kind of value", "INCR: ERR value is not an integer or out of range", "SET: ERR syntax error", "EVAL: MY"}
	if err != nil || !slices.Equal(heard, want) {
		t.Errorf("%v, heard %q", err, heard)
	}
	// Below its level an option can't be taken, and is no error of the file.
	for _, line := range []string{"SET k 2 IFEQ 1", "HSETEX h PXAT 99999999999999 FIELDS 1 f v"} {
		if _, _, err = run(rules.LaterCommands-1, line); !errors.As(err, new(*rules.NeededError)) {
			t.Errorf("%s below its level: %v", line, err)
		}
	}
}

// FuzzReplay: no append-only file makes the machine panic, and what was loaded has a
// snapshot that can be read.
func FuzzReplay(f *testing.F) {
	f.Add([]byte(file("SELECT 1", "SET a 1 PXAT 99999999999999", "MULTI", "LPUSH l a b c", "EXEC", "XADD s 1-1 f v", "ZADD z 1 m")))
	f.Add([]byte(file("EVAL return{redis.call('SET',KEYS[1],'v')} 1 k", "SPOP s", "MULTI", "SELECT 2", "EXEC")))
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) > fuzzInput {
			return
		}
		m := New(Options{Databases: 3})
		*m.Transfer.LimitNamed("proto-max-bulk-len") = fuzzBulk
		if _, err := replay(m, 1_000_000, string(data)); err != nil {
			if strings.Contains(err.Error(), "panic") {
				t.Fatal(err)
			}
			return
		}
		s := m.BeginSnapshot()
		defer s.Release()
		var b bytes.Buffer
		if _, err := s.WriteTo(&b, alone{}); err != nil {
			t.Fatal(err)
		}
		again, err := Restore(&b, Options{Databases: 3})
		if err != nil || again.Digest() != m.Digest() {
			t.Fatalf("%v", err)
		}
	})
}

// TestReplayTime: keys of append-only files were used when they were loaded.
func TestReplayTime(t *testing.T) {
	const now = 1_800_000_000_000
	m := New(Options{Databases: 2})
	r := NewReplay(m, now, rules.Newest, nil)
	if err := r.Command([][]byte{[]byte("SELECT"), []byte("1")}); err != nil {
		t.Fatal(err)
	}
	if err := r.Command([][]byte{[]byte("SET"), []byte("k"), []byte("v")}); err != nil {
		t.Fatal(err)
	}
	if _, err := r.End(); err != nil {
		t.Fatal(err)
	}
	key := func() *keyspace.Entry { return m.ks.DB(1).Find(hashslot.Of([]byte("k")), []byte("k")) }
	if before := m.access.Idle(key().Access()); before != 0 {
		t.Fatalf("idle for %d s on the machine's own clock", before)
	}
	r.Done()
	if m.now != now {
		t.Errorf("the time is %d", m.now)
	}
	if got := accessAt(now+5000, m.memory.Load()).Idle(key().Access()); got != 5 {
		t.Errorf("idle for %d s after 5", got)
	}
}

// TestReplayOfNewerServer: an append-only file has what its server has taken, and a group's log what was
// taken or refused here: payloads of newer versions, and a stream that counts its entries wrongly.
func TestReplayOfNewerServer(t *testing.T) {
	seal := func(version uint16, body string) string {
		b := binary.LittleEndian.AppendUint16([]byte(body), version)
		return string(binary.LittleEndian.AppendUint64(b, rdb.CRC64(0, b)))
	}
	id := "\x10" + strings.Repeat("\x00", 7) + "\x01" + strings.Repeat("\x00", 7) + "\x01"
	node := oldListpack(1, 0, 1, "f", 0, 2, 0, 0, "v", 4)
	payloads := map[string]string{
		"newer":  seal(12, "\x00\x01v"),
		"stream": seal(9, "\x0f\x01"+id+string(rune(len(node)))+node+"\x03\x01\x01\x00"),
	}
	for name, payload := range payloads {
		var b []byte
		b, _ = AppendEffect(b, 0, 0, []byte("RESTORE"), []byte(name), []byte("0"), []byte(payload))
		m := New(Options{Databases: 1})
		if _, err := replay(m, 1, string(b)); err != nil || m.ks.Len() != 1 {
			t.Errorf("%s: %v, %d keys", name, err, m.ks.Len())
		}
		m = New(Options{Databases: 1})
		entry := append(AppendHeader(nil, Header{Seed: 1}), b...)
		if err := m.Apply(1, entry, nil); err != nil || m.ks.Len() != 0 {
			t.Errorf("%s in the log: %v, %d keys", name, err, m.ks.Len())
		}
	}
}
