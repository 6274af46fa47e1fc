package fsm

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// TestTimedEffects: that fields expire is told in commands that Redis 7.4 and Valkey 9 both have, and the rest in those of Redis 7.0.
func TestTimedEffects(t *testing.T) {
	p := newPair(t, Options{})
	p.level, p.now = rules.Newest, 1000
	p.leader.Record(true, 0)
	check := func(line, want string, timed string) {
		t.Helper()
		p.doWords(line)
		e := p.leader.TakeEffects()
		if got := shown(e); got != want || string(e.Timed) != timed {
			t.Errorf("%s: effects %q and key %q, want %q and %q", line, got, e.Timed, want, timed)
		}
	}
	check("HSETEX h FIELDS 2 a 1 b 2", "HSET h a 1 b 2", "")
	check("HSETEX h PX 500 FIELDS 2 a 1 b 2", "MULTI HSET h a 1 b 2 HPEXPIREAT h 1500 FIELDS 2 a b EXEC", "h")
	check("HSETEX h KEEPTTL FIELDS 3 c 1 a 3 d 4", "MULTI HSET h c 1 a 3 d 4 HPEXPIREAT h 1500 FIELDS 1 a EXEC", "h")
	check("HSETEX h PXAT 1 FIELDS 1 d 1", "HDEL h d", "")
	check("SET k v", "SET k v", "")

	limits := keyspace.DefaultLimits()
	h := &keyspace.Hash{}
	h.SetExpiring([]byte("x"), []byte("1"), 5000, &limits)
	h.SetExpiring([]byte("y"), []byte("2"), 0, &limits)
	v := keyspace.NewHashValue(h)
	for _, form := range []rdb.Form{rdb.ForValkey, rdb.ForRedis} {
		p.do(0, [][]byte{[]byte("RESTORE"), []byte("r"), []byte("0"), rdb.AppendDumpAs(nil, &v, rdb.Payload{Form: form}), []byte("REPLACE")})
		e := p.leader.TakeEffects()
		if got := shown(e); !strings.HasPrefix(got, "MULTI RESTORE r 0 ") || !strings.HasSuffix(got, " REPLACE ABSTTL HPEXPIREAT r 5000 FIELDS 1 x EXEC") || string(e.Timed) != "r" {
			t.Errorf("form %d: effects %q and key %q", form, got, e.Timed)
		}
		follower := New(Options{Databases: 1})
		replay := NewReplay(follower, 1, rules.First, func(command, reply string) {
			if command != "HPEXPIREAT" {
				t.Errorf("Redis 7.0 would refuse %s: %s", command, reply)
			}
		})
		var args [][]byte
		effect, _ := parseOne(e.Commands[bytes.Index(e.Commands, []byte("*6")):])
		for _, w := range words(effect) {
			args = append(args, []byte(w))
		}
		if err := replay.Command(args); err != nil {
			t.Fatal(err)
		}
		if _, err := replay.End(); err != nil || follower.ks.Len() != 1 {
			t.Errorf("%v, %d keys", err, follower.ks.Len())
		}
		// The rewritten command keeps the options that determine when a replica evicts the key.
		for _, option := range []string{"IDLETIME 0", "IDLETIME 70", "FREQ 0", "FREQ 9"} {
			payload := rdb.AppendDumpAs(nil, &v, rdb.Payload{Form: form})
			p.do(0, append(append(arguments("RESTORE r 0"), payload), arguments(option+" REPLACE")...))
			if got := shown(p.leader.TakeEffects()); !strings.Contains(got, " ABSTTL "+option+" HPEXPIREAT ") {
				t.Errorf("form %d with %s: effects %q", form, option, got)
			}
		}
	}
}

// TestFileForms: a file has the form of whom it is for, who asks for it hears which key needs one, and may end it.
func TestFileForms(t *testing.T) {
	p := newPair(t, Options{Databases: 2})
	p.level, p.now = rules.Newest, 1000
	p.doWords("HSET plain f v")
	write := func(f File) ([]byte, error) {
		s := p.leader.BeginFile(f)
		defer s.Release()
		var b bytes.Buffer
		err := WriteFile(&b, f, []SnapshotPart{{Snapshot: s, Lock: alone{}}})
		return b.Bytes(), err
	}
	heard := []string{}
	notice := func(key string) error { heard = append(heard, key); return nil }
	for _, form := range []rdb.Form{rdb.ForValkey, rdb.ForRedis, rdb.ForOldServer} {
		if b, err := write(File{Form: form, Notice: notice}); err != nil || !bytes.HasPrefix(b, []byte("REDIS0010")) {
			t.Errorf("without such a field: %.9q, %v", b, err)
		}
	}
	if len(heard) > 0 {
		t.Errorf("heard %q", heard)
	}
	p.doWords("HSETEX h PXAT 50000 FIELDS 1 f v")
	for form, begins := range map[rdb.Form]string{rdb.ForValkey: "VALKEY080", rdb.ForRedis: "REDIS0012", rdb.ForOldServer: "REDIS0010"} {
		b, err := write(File{Form: form, Notice: notice})
		if err != nil || !bytes.HasPrefix(b, []byte(begins)) {
			t.Errorf("form %d: %.9q, %v", form, b, err)
		}
		m := New(Options{Databases: 2})
		if _, err := m.Load(bytes.NewReader(b), 1000, false, Options{}); err != nil {
			t.Fatal(err)
		}
		at := int64(50000)
		if form == rdb.ForOldServer {
			at = 0
		}
		if e := m.ks.DB(0).Find(hashslot.Of([]byte("h")), []byte("h")); e == nil || e.Hash().ExpireAt([]byte("f")) != at || !e.Hash().Has([]byte("f")) {
			t.Errorf("form %d: the field isn't there, or doesn't expire at %d", form, at)
		}
	}
	if len(heard) != 3 || heard[0] != "h" {
		t.Errorf("heard %q", heard)
	}
	if b, err := write(File{NoKeys: true, Notice: notice}); err != nil || !bytes.HasPrefix(b, []byte("REDIS0010")) || len(heard) != 3 {
		t.Errorf("functions alone: %.9q, %v, heard %q", b, err, heard)
	}
	ended := errors.New("no")
	if b, err := write(File{Notice: func(string) error { return ended }}); !errors.Is(err, ended) || len(b) > 0 {
		t.Errorf("%d bytes, %v", len(b), err)
	}
}
