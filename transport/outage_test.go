package transport

import (
	"sync/atomic"
	"testing"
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
