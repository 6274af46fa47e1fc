package transport

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store"
)

const (
	outageReply   = "-" + errOutage + "\r\n"
	tryAgainReply = "-" + errNoLeader + "\r\n"
)

// patchyGroup has no primary for the batches that begin with the key "down". It refuses them after a delay.
type patchyGroup struct {
	*fakeGroup
	refusing atomic.Int64
}

func (g *patchyGroup) Do(u *fsm.Unit) error {
	if args := u.Ops[0].Args; len(args) > 1 && string(args[1]) == "down" {
		g.refusing.Add(1)
		time.Sleep(2 * pipelineGap)
		return store.ErrNotLeader
	}
	return g.fakeGroup.Do(u)
}

func patchyServer(t *testing.T) (g *patchyGroup, addr string) {
	g = &patchyGroup{fakeGroup: newFakeGroup(fsm.Options{})}
	_, addr = startServer(t, Options{Router: plainRouter{g}})
	return g, addr
}

// In these tests, UNSUBSCRIBE ends a batch.
const noChannel = "*3\r\n$11\r\nunsubscribe\r\n$-1\r\n:0\r\n"

func TestOutageRefusesWholePipeline(t *testing.T) {
	g, addr := patchyServer(t)
	c := dial(t, addr)
	c.send("GET n", "UNSUBSCRIBE", "INCR down", "PUBLISH channel message", "INCR n")
	eventually(t, "the write is being refused", func() bool { return g.refusing.Load() == 1 })
	c.send("INCR n")
	c.want("$-1\r\n" + noChannel + outageReply + outageReply + outageReply + outageReply)
	c.closed()
	dial(t, addr).do("GET n", "$-1\r\n")
}

func TestOutageAfterWriteOfSamePipeline(t *testing.T) {
	for first, reply := range map[string]string{"INCR n": ":1\r\n", "PUBLISH channel message": ":0\r\n"} {
		g, addr := patchyServer(t)
		c := dial(t, addr)
		c.send(first, "UNSUBSCRIBE", "INCR down")
		eventually(t, "the write is being refused", func() bool { return g.refusing.Load() == 1 })
		c.send("INCR down") // It is read long after the first write, but was sent before the last reply.
		c.want(reply + noChannel + tryAgainReply + tryAgainReply)
		time.Sleep(10 * pipelineGap) // The pause is the input.
		c.do("INCR n", outageReply)
		c.closed()
	}
}

func TestOutageClosesAfterLastReply(t *testing.T) {
	_, addr := patchyServer(t)
	c := dial(t, addr)
	c.send("INCR n", "UNSUBSCRIBE", "INCR down")
	c.want(":1\r\n" + noChannel + tryAgainReply)
	c.closed()
}

func TestOutageAfterPause(t *testing.T) {
	_, addr := patchyServer(t)
	c := dial(t, addr)
	c.do("INCR n", ":1\r\n")
	time.Sleep(10 * pipelineGap) // The pause is the input.
	c.do("INCR down", outageReply)
	c.closed()
}

// TestOutageAfterSeparateWrite sends two rounds without a pause, and reads the replies in between.
func TestOutageAfterSeparateWrite(t *testing.T) {
	large := strings.Repeat("x", 6001)
	for name, c := range map[string]struct {
		first         []string
		reply, second string
	}{
		"small commands":    {[]string{"INCR n"}, ":1\r\n", "INCR down"},
		"a message":         {[]string{"PUBLISH channel message"}, ":0\r\n", "INCR down"},
		"large transaction": {[]string{"MULTI", "SET k " + large, "EXEC"}, "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n", "SET down " + large},
	} {
		t.Run(name, func(t *testing.T) {
			_, addr := patchyServer(t)
			conn := dial(t, addr)
			conn.send(c.first...)
			conn.want(c.reply)
			conn.do(c.second, outageReply)
			conn.closed()
		})
	}
}

// TestPartsOfLargePipeline gives the sizes of parts that arrive without a pause. The first has a write.
func TestPartsOfLargePipeline(t *testing.T) {
	for _, c := range []struct {
		parts []int
		same  bool
	}{
		{[]int{30}, true}, {[]int{30, 30}, false}, {[]int{6001, 30}, true}, {[]int{30, 6001}, true},
		{[]int{30, 6001, 30}, true}, {[]int{6001, 30, 30}, false}, {[]int{30, 30, 6001}, false},
	} {
		synctest.Test(t, func(t *testing.T) { // No time passes.
			s := &Session{used: time.Now()}
			for i, n := range c.parts {
				s.in.buf, s.in.received = make([]byte, n), s.in.received+int64(n)
				if s.beginPart(n); i == 0 {
					s.noteEffect(time.Now())
				}
			}
			if s.pipeline.endPart(s.in.received); s.pipeline.wrote.IsZero() == c.same {
				t.Errorf("parts of %v bytes: one pipeline is %v, want %v", c.parts, !c.same, c.same)
			}
		})
	}
}

// TestStopAnswersWholePipeline closes the server while the last command of a pipeline is blocked.
func TestStopAnswersWholePipeline(t *testing.T) {
	s, addr := startServer(t, Options{Router: plainRouter{lastingFake{newFakeGroup(fsm.Options{})}}})
	writer, reader := dial(t, addr), dial(t, addr)
	writer.send("INCR n", "BRPOP q 0")
	reader.do("INCR other", ":1\r\n")
	reader.send("BRPOP q 0")
	waiting(t, s, 2)
	if err := s.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	writer.want(":1\r\n*-1\r\n")
	writer.closed()
	reader.closed()
}

func TestBlockedCommandOutlastsOutage(t *testing.T) {
	g := lastingFake{newFakeGroup(fsm.Options{})}
	s, addr := startServer(t, Options{Router: plainRouter{g}})
	patient, hurried := dial(t, addr), dial(t, addr)
	patient.send("BLPOP k 0")
	hurried.send("BLPOP other 2")
	waiting(t, s, 2)
	g.failWith(store.ErrNotLeader)
	g.m.Waiting.Waiters().Drop(fsm.Deposed)
	hurried.want("*-1\r\n")
	g.failWith(nil)
	hurried.do("RPUSH k v", ":1\r\n")
	patient.want("*2\r\n$1\r\nk\r\n$1\r\nv\r\n")
}

// lastingFake is a fakeGroup whose blocked commands survive a change of primary.
type lastingFake struct{ *fakeGroup }

func (lastingFake) OutlivesLeader() bool { return true }

// TestResumedReadKeepsItsPosition adds an entry while a reader is between two primaries.
func TestResumedReadKeepsItsPosition(t *testing.T) {
	g := &gapGroup{lastingFake: lastingFake{newFakeGroup(fsm.Options{})}}
	s, addr := startServer(t, Options{Router: plainRouter{g}})
	reader := dial(t, addr)
	reader.send("XREAD BLOCK 0 STREAMS s $")
	waiting(t, s, 1)
	g.gap.Store(true)
	g.m.Waiting.Waiters().Drop(fsm.Deposed)
	dial(t, addr).do("XADD s 1-1 f v", "$3\r\n1-1\r\n")
	g.gap.Store(false)
	if got := reader.value(); got != "*[*[$s *[*[$1-1 *[$f $v]]]]]" {
		t.Errorf("the reader got %s", got)
	}
}

// gapGroup has no primary for blocking commands while gap is set.
type gapGroup struct {
	lastingFake
	gap atomic.Bool
}

func (g *gapGroup) Do(u *fsm.Unit) error {
	if u.Waiter != nil && g.gap.Load() {
		return store.ErrNotLeader
	}
	return g.lastingFake.Do(u)
}

// TestLoadEndsWithinPipeline checks that no command runs behind one that got -LOADING, since libraries send
// both again.
func TestLoadEndsWithinPipeline(t *testing.T) {
	var loading atomic.Bool
	_, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Loading: func(int) bool { return loading.Swap(false) }})
	c := dial(t, addr)
	loading.Store(true)
	c.send("INCR n", "INCR n", "GET n")
	c.want(strings.Repeat("-"+errLoading+"\r\n", 3))
	c.do("INCR n", ":1\r\n")
}
