package amplify

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/slab"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

const (
	now = 1_700_000_000_000
	// freePerElement scales the free memory that a script is told of.
	freePerElement = 200
)

// A shard is a state machine that records what it asks of the meter.
type shard struct {
	*fsm.Machine
	index uint64
	free  int64
	asked int64 // The sum of what reads have asked for, or the most that a write has announced.
}

// replies is large enough for every reply that grows without asking.
var replies = make([]byte, 0, 4<<20)

// newShard returns a shard that records effects, as for append-only files. It has no memory for
// large ones, which it can drop.
func newShard() *shard {
	s, memory := &shard{}, &fsm.Memory{}
	memory.Store(fsm.MemoryLimit{ScriptSteps: 20_000_000, ScriptBytes: 1 << 30})
	s.Machine = fsm.New(fsm.Options{Databases: 2, Memory: memory, ScriptRoom: func() int64 { return s.free / 4 },
		Collect: func(bytes int64) { s.asked = max(s.asked, bytes) },
		Room:    func(bytes int64) bool { s.asked += bytes; return true },
		Spare:   func(int64) int64 { return -1 }})
	s.Record(true, 0)
	return s
}

// dumps caches the values of fixtures, because restoring them is faster.
var dumps = map[string]string{}

// reset replaces the data with the fixture of a recipe.
func (s *shard) reset(t *testing.T, c command, r recipe, elements int) {
	id, key := fmt.Sprint(r.fixture.name, r.long, elements), r.name("k")
	all := [][]string{{"FLUSHALL"}}
	if c.scripting {
		all = append(all, prepare...)
	}
	dump, cached := dumps[id]
	if cached {
		all = append(all, []string{"RESTORE", key, "0", dump})
	} else {
		all = append(all, r.fill(elements)...)
	}
	s.free = int64(elements)*freePerElement + 1<<20
	for batch := range slices.Chunk(all, 1000) {
		var ops []fsm.Op
		for _, args := range batch {
			ops = append(ops, s.op(t, args))
		}
		if reply := s.entry(ops...)(t); reply.Errors > 0 {
			t.Fatalf("cannot create %s: %.200s", r.fixture.name, reply.Buf)
		}
		s.TakeEffects()
	}
	if !cached && s.Keyspace().Len() == 1 {
		dumps[id] = s.dump(t, []string{"RESTORE", key})
	}
}

// op returns an operation, whose command is nil if it has the wrong number of arguments.
func (s *shard) op(t *testing.T, words []string) fsm.Op {
	op := fsm.Op{Slot: -1, Cmd: fsm.CommandOf(words[0])}
	for _, word := range words {
		switch word {
		case payload:
			word = s.dump(t, words)
		case header:
			word = s.header(t, words)
		}
		op.Args = append(op.Args, []byte(word))
	}
	if len(op.Cmd.Sub) > 0 {
		op.Cmd = fsm.CommandOf(words[0] + " " + words[1])
	}
	if !op.Cmd.ArityOK(len(words)) {
		return fsm.Op{}
	}
	op.Cmd = op.Cmd.For(op.Args)
	return op
}

func (s *shard) dump(t *testing.T, restore []string) string {
	dump := []string{"DUMP", restore[1]}
	if restore[0] == "FUNCTION" {
		dump = []string{"FUNCTION", "DUMP"}
	}
	return s.lastString(t, dump, 1)
}

// header returns the first chunk of the filter whose key the request names, and deletes that key.
func (s *shard) header(t *testing.T, load []string) string {
	scan := strings.Replace(load[0], "LOADCHUNK", "SCANDUMP", 1)
	if scan == load[0] || fsm.CommandOf(scan) == nil {
		return ""
	}
	chunk := s.lastString(t, []string{scan, load[1], "0"}, 3)
	s.entry(s.op(t, []string{"DEL", load[1]}))(t)
	return chunk
}

// lastString returns the bulk string that follows that many lines in the reply to a read.
func (s *shard) lastString(t *testing.T, read []string, lines int) string {
	u := &fsm.Unit{Ops: []fsm.Op{s.op(t, read)}, Reply: &resp.Writer{Proto: 2}}
	s.Read(u, now, 1)
	parts := strings.SplitN(string(u.Reply.Buf), "\n", lines+1)
	return strings.TrimSuffix(parts[len(parts)-1], "\r\n")
}

// entry builds a log entry, and returns the function that applies it. A reply that would grow large
// is refused, because the writer asks for that memory itself.
func (s *shard) entry(ops ...fsm.Op) func(*testing.T) *resp.Writer {
	if slices.ContainsFunc(ops, runsScript) {
		ops = slices.Concat(s.Scripting.Budget(s.free/4), []fsm.Op{fsm.Allowance(s.free)}, ops)
	}
	u := &fsm.Unit{Ops: ops, Reply: &resp.Writer{Proto: 3, Buf: replies, Room: func(int64) bool { return false }}}
	s.index++
	header := fsm.Header{Rules: rules.Newest, Time: now, Origin: 1, Seq: s.index, Applied: s.Index(), Chain: s.Chain()}
	data, _ := fsm.AppendUnit(fsm.AppendHeader(nil, header), u, 0, now, s.index-1)
	return func(t *testing.T) *resp.Writer {
		if err := s.Apply(s.index, data, []*fsm.Unit{u}); err != nil {
			t.Fatal(err)
		}
		return u.Reply
	}
}

func runsScript(op fsm.Op) bool { return op.Cmd.Group == "scripting" }

func heap(name string) int64 {
	sample := []metrics.Sample{{Name: "/gc/heap/" + name + ":bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

// allocated returns the bytes that run allocates, which bound its peak.
func allocated(run func()) int64 {
	before := heap("allocs") + slab.Held()
	run()
	return heap("allocs") + slab.Held() - before
}

// peak returns the most memory that is in use at one time during run, beyond what was before. It
// samples frequent collections, so it can miss a brief peak, but exceeds the true one only by what
// is allocated during a collection.
func peak(run func()) (most int64) {
	live := func() int64 { return heap("live") + slab.Held() }
	runtime.GC()
	runtime.GC() // The first leaves the contents of pools.
	before, done := live(), make(chan struct{})
	defer debug.SetGCPercent(debug.SetGCPercent(int(100*slack/3/heap("live")) + 1))
	var sampler sync.WaitGroup
	sampler.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(200 * time.Microsecond):
				most = max(most, live()-before)
			}
		}
	})
	run()
	close(done)
	sampler.Wait()
	runtime.GC()
	return max(most, live()-before)
}
