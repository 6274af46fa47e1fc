package transport

import (
	"fmt"
	"strings"
	"testing"
)

// growth has the commands with which a client can make its session hold about 10 kB more.
var growth = map[string]struct {
	begin   []string
	command func(name string) string
}{
	"queue":         {[]string{"MULTI"}, func(name string) string { return "MSET" + strings.Repeat(" k "+name, 3) }},
	"watches":       {nil, func(name string) string { return "WATCH " + name }},
	"subscriptions": {nil, func(name string) string { return "SUBSCRIBE " + name }},
	"prefixes":      {nil, func(name string) string { return "CLIENT TRACKING ON BCAST PREFIX " + name }},
}

// growthInput returns the input of a client that grows to that many megabytes.
func growthInput(kind string, megabytes int, first ...string) string {
	lines := append(first, growth[kind].begin...)
	for i := range 100 * megabytes {
		lines = append(lines, growth[kind].command(fmt.Sprintf("%03300d", i)))
	}
	return strings.Join(lines, "\r\n") + "\r\n"
}

func TestClientStateIsRefused(t *testing.T) {
	for kind := range growth {
		s, _, addr := plainServer(t)
		s.Limits().TotalInput.Store(2 << 20)
		if out := everything(t, addr, growthInput(kind, 1)); strings.Contains(out, "-OOM") {
			t.Errorf("%s: 1 MB is refused", kind)
		}
		eventually(t, "the state is gone", func() bool { return s.memory.state.Load() == 0 })
		if out := everything(t, addr, growthInput(kind, 3)+"RESET\r\n"); !strings.Contains(out, "-"+errClientState) || !strings.HasSuffix(out, "+RESET\r\n") {
			t.Errorf("%s: the replies to 3 MB end with %q", kind, out[max(len(out)-80, 0):])
		}
		eventually(t, "the state is gone", func() bool { return s.memory.state.Load() == 0 })
	}
}

// TestRefusedStateStopsTransaction uses a client that pipelines EXEC without looking at the
// replies.
func TestRefusedStateStopsTransaction(t *testing.T) {
	s, _, addr := plainServer(t)
	s.Limits().TotalInput.Store(1 << 20)
	for input, want := range map[string]string{
		growthInput("queue", 2) + "EXEC\r\n":                       "-" + errExecAbort + "\r\n",
		growthInput("watches", 2) + "MULTI\r\nSET k v\r\nEXEC\r\n": "*-1\r\n",
	} {
		want += ":0\r\n+OK\r\n+QUEUED\r\n*1\r\n:0\r\n"
		if out := everything(t, addr, input+"EXISTS k\r\nMULTI\r\nDEL k\r\nEXEC\r\n"); !strings.HasSuffix(out, want) {
			t.Errorf("the replies end with %q, want %q", out[max(len(out)-120, 0):], want)
		}
	}
}

func TestLargestClientIsEvicted(t *testing.T) {
	for kind := range growth {
		s, _, addr := plainServer(t)
		s.Limits().ClientMemory.Store(2 << 20)
		small := dial(t, addr)
		small.do("WATCH k", "+OK\r\n")
		if out := everything(t, addr, growthInput(kind, 3, "CLIENT NO-EVICT ON")+"RESET\r\n"); !strings.HasSuffix(out, "+RESET\r\n") {
			t.Errorf("%s: a protected client was closed", kind)
		}
		large := dial(t, addr)
		go func() { _, _ = large.Write([]byte(growthInput(kind, 3))) }() // It ends when the connection is closed.
		eventually(t, kind+": the client is evicted", func() bool { return s.Stats().Evicted == 1 })
		small.do("PING", "+PONG\r\n")
	}
}

func TestBuffersCountTowardEviction(t *testing.T) {
	s, _, addr := plainServer(t)
	s.Limits().ClientMemory.Store(2 << 20)
	s.Limits().PubSubHard.Store(0)
	sender := dial(t, addr)
	_, _ = fmt.Fprintf(sender, "*2\r\n$4\r\nECHO\r\n$9000000\r\n%s", make([]byte, 3<<20)) // It may be closed meanwhile.
	eventually(t, "the sender is evicted", func() bool { return s.Stats().Evicted == 1 })

	dial(t, addr).do("SUBSCRIBE c", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n")
	everything(t, addr, strings.Repeat("PUBLISH c "+strings.Repeat("x", 50_000)+"\r\n", 600))
	if st := s.Stats(); st.Evicted != 2 {
		t.Errorf("%d clients were evicted, want the sender and the subscriber", st.Evicted)
	}
}
