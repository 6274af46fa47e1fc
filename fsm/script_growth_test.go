package fsm

import (
	"errors"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// growingScript holds about 16 MiB in one table.
const growingScript = "local t = {} for i = 1, 1e6 do t[i] = i end return #t"

// A fakeMeter is a process with a fixed amount of free memory.
type fakeMeter struct{ free, claimed, mostClaimed, mostCollected int64 }

func (f *fakeMeter) newPair(t *testing.T) *pair {
	p := newPair(t, Options{
		Spare:      func(bytes int64) int64 { return f.free - bytes },
		ScriptRoom: func() int64 { return 64 << 20 },
		Collect:    func(bytes int64) { f.mostCollected = max(f.mostCollected, bytes) },
		Claim: func(bytes int64) func() {
			f.claimed += bytes
			f.mostClaimed = max(f.mostClaimed, f.claimed)
			return func() { f.claimed -= bytes }
		},
	})
	p.level = rules.Newest
	return p
}

// TestScriptMakesRoom checks that a logged script runs whatever the free memory is, and that only a
// large one takes memory from other work.
func TestScriptMakesRoom(t *testing.T) {
	f := &fakeMeter{free: 4 << 20}
	p := f.newPair(t)
	p.doWords("SET k v")
	s := p.follower.BeginSnapshot()
	defer s.Release()
	p.doWords("FLUSHALL")

	p.apply(0, p.script("return redis.call('incr', 'n')", "0"))
	if s.err != nil || f.mostClaimed != 0 {
		t.Fatalf("after a small script: snapshot: %v, claimed %d", s.err, f.mostClaimed)
	}
	if got := string(p.apply(0, p.script("redis.call('incr', 'n') "+growingScript, "0"))); got != ":1000000\r\n" {
		t.Fatalf("the large script replied %q", got)
	}
	if f.mostCollected < 8<<20 || f.mostClaimed == 0 || f.mostClaimed > f.mostCollected || f.claimed != 0 {
		t.Errorf("the meter after the large script: %+v", *f)
	}
	if p.follower.ks.RetainsFlushed() {
		t.Error("the flushed database is still in memory")
	}
	if _, err := s.WriteTo(io.Discard, &sync.Mutex{}); !errors.Is(err, ErrSnapshotMemory) {
		t.Errorf("the snapshot ended with %v", err)
	}
}

// TestUnloggedScriptEndsWithoutMemory checks a script that is within its limit, but whose memory other
// work has taken.
func TestUnloggedScriptEndsWithoutMemory(t *testing.T) {
	for free, want := range map[int64]string{4 << 20: "more memory", 256 << 20: ":1000000"} {
		p := (&fakeMeter{free: free}).newPair(t)
		p.doWords("SET k v")
		u := &Unit{Ops: []Op{p.op("EVAL_RO", growingScript, "0")}, Reply: &resp.Writer{Proto: 2}}
		p.leader.Read(u, p.now, 1)
		if got := string(u.Reply.Buf); !strings.Contains(got, want) {
			t.Errorf("with %d bytes free: got %q, want %q", free, got, want)
		}
	}
}

// TestIdleSnapshotYields checks a snapshot whose shard gets no more writes, while other work uses up
// the memory.
func TestIdleSnapshotYields(t *testing.T) {
	for write, want := range map[string]error{"FLUSHALL": ErrSnapshotMemory, "DEL large": ErrSnapshotMemory, "DEL small": nil} {
		f := &fakeMeter{free: 256 << 20}
		p := f.newPair(t)
		p.doWords("SETRANGE large 2000000 x")
		p.doWords("SET small x")
		s := p.leader.BeginSnapshot()
		p.doWords(write)
		f.free = -1
		if _, err := s.WriteTo(io.Discard, &sync.Mutex{}); !errors.Is(err, want) {
			t.Errorf("after %s: got %v, want %v", write, err, want)
		}
		s.Release()
	}
}
