package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/test/seeds"
)

var smallCapture = catalog.Capture{Name: "s", Prefixes: []string{"k"}, Values: 16, Keep: catalog.MinKeep}

var entryPattern = regexp.MustCompile(`-(\d+) \S+ \S+ op \S+ (\w+) \S+ key \S+ (\S*) \S+ event \S+ (\S+)`)

// entriesIn returns the number, op, key and event of each entry in a reply.
func entriesIn(reply string) string {
	var found []string
	for _, m := range entryPattern.FindAllStringSubmatch(strings.ReplaceAll(reply, "\r\n", " "), -1) {
		found = append(found, strings.Join(strings.Fields(strings.Join(m[1:], " ")), " "))
	}
	return strings.Join(found, ", ")
}

func (p *pair) wantEntries(line, want string) {
	p.t.Helper()
	if reply := p.doWords(line); entriesIn(reply) != want || reply[0] == '-' {
		p.t.Errorf("%s: got %q (%.80q), want %q", line, entriesIn(reply), reply, want)
	}
}

func summarize(entries []map[string]string) string {
	var lines []string
	for _, e := range entries {
		lines = append(lines, strings.Join(strings.Fields(fmt.Sprintln(e["op"], e["key"], e["event"], e["type"], e["left"], e["value"])), " "))
	}
	return strings.Join(lines, ", ")
}

func TestCapturedEntries(t *testing.T) {
	p := newPair(t, Options{})
	def, after := p.capture(smallCapture), keyspace.StreamID{}
	expect := func(want string, ops ...Op) {
		t.Helper()
		p.now++
		p.apply(10, ops...)
		if got := summarize(capturedSince(p.leader, def, &after)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	expect("reset created none 0", opOf("SET other 1", 0), opOf("SET k 1", 1), opOf("DEL k", 0))
	expect("put k1 incrby string 1 2, put k2 set string 0", Op{Slot: -1, Tx: []Op{
		opOf("INCR k1", 0), opOf("SET k2 seventeen-letters", 0), opOf("INCR k1", 0)}})
	expect(`put kh hset hash 0 {"a":"\"345678"}, put kh hset hash 0`, opOf(`HSET kh a "345678`, 0), opOf(`HSET kh a "3456789`, 0))
	expect("put k1 expire string 0 2", opOf("PEXPIRE k1 1", 0))
	expect("del k1 expired string 0 2")
	expect("put kx xgroup-create stream 0", opOf("XGROUP CREATE kx g 0 MKSTREAM", 0), opOf("XGROUP CREATE kx h 0", 0), opOf("XGROUP DESTROY kx g", 0))
	expect("reset flush none 2, del k1 del none 1, put k set string 0 v", Op{Slot: -1, Tx: []Op{
		opOf("SET k1 v", 0), opOf("FLUSHALL", 0), opOf("SET k v", 0)}})
	limit := &MemoryLimit{Max: 2, Policy: AllKeysRandom, Samples: 5, Tenacity: 10}
	expect("del k evicted string 0", NewEvictor(1).Evict(p.leader, limit, 0, p.now).Ops...)
	if p.leader.CanEvict(limit) {
		t.Error("the stream can be evicted")
	}
	expect("reset oversize none 0", opOf("SET k"+strings.Repeat("x", maxItemBytes)+" 1", 0))
}

// TestCaptureAnnouncesGaps checks guarantees C6 and C9.
func TestCaptureAnnouncesGaps(t *testing.T) {
	p := newPair(t, Options{})
	p.capture(smallCapture)
	id := func(n int) string { return fmt.Sprint(p.now, "-", n) }
	p.doWords("MSET k2 v k3 v k4 v")
	p.wantEntries("XREAD COUNT 1 STREAMS s "+id(9), "1 reset created")
	p.doWords("XGROUP CREATE s g " + id(1))
	p.wantEntries("XREADGROUP GROUP g a COUNT 1 STREAMS s >", "2 put k2 set")
	p.doWords("XGROUP CREATE s lost " + id(9))
	p.want("XTRIM s MAXLEN 1", ":3\r\n")
	for _, step := range [][2]string{
		{"XREAD STREAMS s 0", "3 reset trimmed, 4 put k4 set"},
		{"XREAD COUNT 1 STREAMS s " + id(2), "3 reset trimmed"},
		{"XREAD STREAMS s " + id(3), "4 put k4 set"},
		{"XREAD STREAMS s " + id(9), "3 reset unknown-id, 4 put k4 set"},
		{"XREAD STREAMS s " + fmt.Sprint(p.now+1), ""},
		{"XREADGROUP GROUP g a COUNT 1 STREAMS s >", "3 reset trimmed"},
		{"XREADGROUP GROUP g a STREAMS s 0", "2 reset trimmed, 3 reset trimmed"},
		{"XAUTOCLAIM s g b 0 0", "2 reset trimmed, 3 reset trimmed"},
		{"XCLAIM s g a 0 " + id(2), "2 reset trimmed"},
		{"XACK s g " + id(2), ""},
		{"XREADGROUP GROUP g a CLAIM 0 STREAMS s >", "3 reset trimmed, 4 put k4 set"},
		{"XREADGROUP GROUP lost a STREAMS s >", "3 reset unknown-id, 4 put k4 set"},
		{"XREADGROUP GROUP lost a STREAMS s >", ""},
	} {
		p.wantEntries(step[0], step[1])
	}
	stale := &Unit{Ops: []Op{opOf("XREAD STREAMS s "+id(9), 0)}, Reply: &resp.Writer{Proto: 2}, Stale: true}
	if p.leader.Read(stale, 0, 1); string(stale.Reply.Buf) != "*-1\r\n" {
		t.Errorf("a stale read beyond the end: %q", stale.Reply.Buf)
	}
	for _, line := range []string{"XTRIM s MAXLEN 0 ACKED", "XDEL s " + id(4), "XADD s * a b", "EXPIRE s 1"} {
		if reply := p.doWords(line); !strings.Contains(reply, "of a capture") {
			t.Errorf("%s: %q", line, reply)
		}
	}
	for range 500 {
		p.doWords("INCR k")
	}
	s := p.leader.ks.DB(0).Find(smallCapture.Slot(), []byte("s")).Stream()
	if s.Len() > 100 {
		t.Errorf("%d entries exceed KEEP", s.Len())
	}
	p.wantEntries("XREADGROUP GROUP g a COUNT 2 STREAMS s >", fmt.Sprintf("%d reset trimmed, %d put k incrby", 504-s.Len(), 505-s.Len()))
}

// TestCapturePermissions checks guarantee C8, also for a reader that blocks before the capture exists.
func TestCapturePermissions(t *testing.T) {
	p := newPair(t, Options{})
	blocked := &Unit{Ops: []Op{opOf("XREAD BLOCK 0 STREAMS s 0", 0)}, Reply: &resp.Writer{Proto: 2}, Waiter: &Waiter{Wake: func() {}}}
	blocked.Ops[0].RunAs = &RunAs{Rules: "+@all ~s"}
	p.leader.Read(blocked, p.now, 1)
	p.capture(smallCapture)
	woken := p.leader.Waiting.Claim(p.now, 1)[0]
	if p.leader.Read(woken, p.now, 1); !bytes.HasPrefix(woken.Reply.Buf, []byte("-NOPERM")) {
		t.Errorf("the blocked reader got %q", woken.Reply.Buf)
	}
	p.doWords("XGROUP CREATE s g 0")
	for patterns, allowed := range map[string]bool{
		"~*": true, "~s %R~*": true, "~s %R~k*": true, "~s ~?*": true, "~s (+@all ~s ~k*)": true,
		"~s": false, "~s ~k": false, "~s ~kk*": false, "~s ~*k": false, "~s %W~k*": false, "%W~s ~k*": false,
		"~s ~[k*": false, "~s (+@all ~k*)": false,
	} {
		op := opOf("XAUTOCLAIM s g a 0 0", 0)
		op.RunAs = &RunAs{Rules: "+@all " + patterns}
		if reply := p.apply(0, op); (reply[0] == '*') != allowed {
			t.Errorf("%s: %q", patterns, reply)
		}
	}
}

func TestCaptureInNewPrimaryRegion(t *testing.T) {
	x := newTwoRegions(t)
	x.home.capture(smallCapture)
	x.home.doWords("SET k1 v")
	x.takePieces(x.pieces()...)
	x.copy.wantEntries("XREAD STREAMS s 99999999999999-1", "")
	promoted := x.copy.leader.region.state.Standing
	promoted.Epoch, promoted.Writes = promoted.Epoch+1, true
	x.copy.apply(0, Stand(promoted), opOf("SET k2 v", 0))
	x.copy.wantEntries("XREAD STREAMS s 0", "1 reset created, 2 put k1 set, 3 reset region, 4 put k2 set")
}

// TestCaptureExcludesFollowing covers an external primary, whose writes could not be refused.
func TestCaptureExcludesFollowing(t *testing.T) {
	p := newPair(t, Options{})
	def := p.capture(smallCapture)
	follow, _ := Follow("localhost", 1)
	p.apply(0, follow)
	p.apply(0, Streamed(p.leader.following, p.leader.following, []Op{opOf("SET s v", 0), opOf("SWAPDB 0 1", 0)}))
	if got := string(p.apply(0, opOf("GET s", 1), AddCapture(def).Op())); !strings.HasPrefix(got, "$1\r\nv\r\n-ERR a server that replicates") {
		t.Errorf("got %q", got)
	}
}

func TestCaptureAfterLoad(t *testing.T) {
	p := newPair(t, Options{})
	def := p.capture(smallCapture)
	const want = "reset created none 0, reset load none 0"
	for _, merge := range []bool{false, true} {
		next, err := p.leader.Successor(Options{Databases: 16}, merge)
		if err == nil {
			_, err = next.Load(bytes.NewReader(fileOf(t, p.leader, File{})), p.now, merge, Options{})
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := summarize(capturedSince(next, def, &keyspace.StreamID{})); got != want {
			t.Errorf("merge %v: got %q, want %q", merge, got, want)
		}
	}
}

// TestDamagedCaptureMessages checks that no message makes a replica panic or diverge, or its snapshot
// unreadable.
func TestDamagedCaptureMessages(t *testing.T) {
	r, p := rand.New(rand.NewPCG(seeds.New(t), 1)), newPair(t, Options{})
	def := p.capture(smallCapture)
	batch := capture.Batch{Items: []capture.Item{{Changes: capture.ResetItem(capture.Flush)}, {After: capture.Vector{{Number: 1}}}}}
	for range 2000 {
		batch.Base.Source++
		op := []Op{
			AddCapture(def).Op(), HearCatalog(p.leader.Catalog()).Op(), DeliverItems(def, []capture.Batch{batch}),
			AcknowledgeItems(def.ID, &capture.Position{Cursors: capture.Vector{batch.Last()}}).Op(),
		}[r.IntN(4)]
		last := &op.Args[len(op.Args)-1]
		(*last)[r.IntN(len(*last))] = byte(r.Uint32())
		*last = (*last)[:len(*last)-r.IntN(2)]
		p.apply(0, op, opOf("INCR k", 0))
	}
	p.compare()
	restore(t, snapshot(t, p.leader))
}
