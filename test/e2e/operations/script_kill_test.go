package operations

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// endlessLibrary has functions that read the keys named by their keys and arguments, and then loop.
const endlessLibrary = `#!lua name=endless
local function spin(keys, args)
	for _, k in ipairs(keys) do redis.call('GET', k) end
	for _, k in ipairs(args) do if k == '*' then redis.call('DBSIZE') else redis.call('GET', k) end end
	while true do end
end
redis.register_function('spin', spin)
redis.register_function{function_name='spin_ro', callback=spin, flags={'no-writes'}}`

// endlessScript is the same as a script.
const endlessScript = `for _, k in ipairs(KEYS) do redis.call('GET', k) end
for _, k in ipairs(ARGV) do if k == '*' then redis.call('DBSIZE') else redis.call('GET', k) end end
while true do end`

// Key arguments of the scripts. With four shards, a, b, c and d are in different ones.
const (
	noKeys         = "0"
	oneKey         = "1 a"
	severalKeys    = "4 a b c d"
	undeclaredKeys = "1 a b c d"
	onlyUndeclared = "0 a b c d"
	wholeKeyspace  = "0 *"
)

var (
	allKeyForms     = []string{noKeys, oneKey, severalKeys, undeclaredKeys, onlyUndeclared, wholeKeyspace}
	scriptCommands  = []string{"EVAL", "EVAL_RO", "FCALL", "FCALL_RO"}
	triedScripts    = []string{"EVAL", "FCALL"}
	readOnlyScripts = []string{"EVAL_RO", "FCALL_RO"}
)

// TestScriptKill checks that SCRIPT KILL and FUNCTION KILL stop a script that has not written, in
// every topology and through every node.
func TestScriptKill(t *testing.T) {
	for _, mode := range []struct{ nodes, shards int }{{1, 1}, {1, 4}, {3, 1}, {3, 2}, {3, 4}} {
		t.Run(fmt.Sprintf("nodes=%d,shards=%d", mode.nodes, mode.shards), func(t *testing.T) {
			c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: mode.nodes > 1}, Nodes: mode.nodes, Loopback: true, Args: harness.Patient})
			// EVAL and FCALL go through the log once they need the keys of a second shard.
			tried := allKeyForms
			if mode.shards > 1 {
				e2e.Must(t, c.Divide(t.Context(), mode.shards))
				tried = []string{noKeys, oneKey}
			}
			e2e.Text(t, c.Addr(0), "FUNCTION", "LOAD", endlessLibrary)
			for _, runAt := range c.Addrs() {
				for _, killAt := range c.Addrs() {
					run := scriptRun{runAt: runAt, killAt: killAt}
					killScripts(t, run, readOnlyScripts, allKeyForms)
					killScripts(t, run, triedScripts, tried)
				}
			}
		})
	}
	t.Run("pair", func(t *testing.T) {
		primary, replica := e2e.StartStandalone(t).Addr(0), e2e.StartStandalone(t).Addr(0)
		e2e.Text(t, primary, "FUNCTION", "LOAD", endlessLibrary)
		e2e.ReplicaOf(t, replica, primary)
		e2e.Eventually(t, "the replica has the library", func() error {
			if r, err := e2e.Ask(replica, "FUNCTION", "LIST"); err != nil || len(r.Elems) == 0 {
				return fmt.Errorf("%q %v", r.Raw, err)
			}
			return nil
		})
		killScripts(t, scriptRun{runAt: primary, killAt: primary}, scriptCommands, allKeyForms)
		killScripts(t, scriptRun{runAt: replica, killAt: replica}, []string{"EVAL", "EVAL_RO", "FCALL_RO"}, allKeyForms)
	})
	t.Run("cluster", func(t *testing.T) {
		c := e2e.StartLoopbackCluster(t, harness.Patient...)
		for _, h := range e2e.Shards(t, c) {
			addr, other, forms := c.Addr(h.Node), c.Addr((h.Node+1)%c.Len()), []string{"1 " + h.Key("k", 0)}
			e2e.Text(t, addr, "FUNCTION", "LOAD", "REPLACE", endlessLibrary)
			killScripts(t, scriptRun{runAt: addr, killAt: addr}, scriptCommands, append(forms, noKeys))
			for _, reads := range []string{"stale", "linearizable"} {
				e2e.Text(t, other, "CONFIG", "SET", "quorate-replica-reads", reads)
				killScripts(t, scriptRun{runAt: other, killAt: other, readOnly: true}, readOnlyScripts, forms)
			}
		}
	})
}

// TestOnlyKillEndsScript checks that a read-only script survives a change of primary, and that one kill
// ends it even if a large reply makes its batch run again.
func TestOnlyKillEndsScript(t *testing.T) {
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true,
		Args: append([]string{"--quorate-script-steps", "100000000000", "--busy-reply-threshold", "600000"}, harness.Patient...)})
	e2e.Text(t, c.Addr(0), "FUNCTION", "LOAD", endlessLibrary)
	e2e.Text(t, c.Addr(0), "SET", "large", strings.Repeat("v", 2<<20))
	primary := e2e.LeaderOf(t, c)
	follower := c.Addr((primary + 1) % c.Len())
	conn := e2e.Dial(t, follower, e2e.Timeout)
	conn.Send("FCALL_RO", "spin_ro", "0")
	conn.Send("GET", "large")
	e2e.Must(t, conn.Flush())
	runs := func() error {
		r, err := e2e.Ask(follower, "FUNCTION", "STATS")
		if err == nil && !strings.Contains(string(r.Raw), "spin_ro") {
			return e2e.ErrNotYet
		}
		return err
	}
	e2e.Eventually(t, "the function runs", runs)
	e2e.AwaitText(t, c.Addr(primary), "FAILOVER")
	// INFO at the new primary could wait behind the function.
	e2e.Eventually(t, "the primary has changed", func() error {
		groups, err := e2e.GroupInfo(c.Addr(primary))
		if err == nil && groups["group1"]["state"] != "follower" {
			return e2e.ErrNotYet
		}
		return err
	})
	e2e.Eventually(t, "the function runs again", runs)
	e2e.AwaitText(t, follower, "FUNCTION", "KILL")
	for _, want := range []string{"ERR Script killed by user", "vvv"} {
		if r, err := conn.Receive(); !strings.HasPrefix(string(r.Str), want) {
			t.Errorf("got %.80q (%v), want %q", r.Raw, err, want)
		}
	}
}

// TestKilledScriptStaysKilled pipelines a script with each kind of command that makes its batch run again.
func TestKilledScriptStaysKilled(t *testing.T) {
	addr := e2e.StartStandalone(t).Addr(0)
	e2e.Text(t, addr, "PFADD", "counter", "a")
	e2e.Text(t, addr, "SET", "large", strings.Repeat("v", 2<<20))
	for _, pipeline := range [][2][]string{
		{{"EVAL", endlessScript, "0"}, {"EVAL", "return redis.call('INCR', 'n')", "0"}},
		{{"EVAL_RO", endlessScript, "0"}, {"PFCOUNT", "counter"}},
		{{"EVAL_RO", endlessScript, "0"}, {"GET", "large"}},
	} {
		conn := e2e.Dial(t, addr, e2e.Timeout)
		conn.Send(pipeline[0]...)
		conn.Send(pipeline[1]...)
		e2e.Must(t, conn.Flush())
		e2e.AwaitText(t, addr, "SCRIPT", "KILL")
		if r, err := conn.Receive(); !strings.HasPrefix(string(r.Str), "ERR Script killed by user") {
			t.Errorf("before %s, the script replied %q (%v)", pipeline[1][0], r.Raw, err)
		}
		if r, err := conn.Receive(); err != nil || r.Raw[0] == '-' {
			t.Errorf("%s replied %q (%v)", pipeline[1][0], r.Raw, err)
		}
	}

	// The second script of this transaction asks for a retry.
	conn := e2e.Dial(t, addr, e2e.Timeout)
	e2e.Do(t, conn, "MULTI")
	e2e.Do(t, conn, "EVAL_RO", endlessScript, "0")
	e2e.Do(t, conn, "EVAL_RO", "return redis.call('PUBSUB', 'NUMPAT')", "0")
	conn.Send("EXEC")
	e2e.Must(t, conn.Flush())
	e2e.AwaitText(t, addr, "SCRIPT", "KILL")
	if r, err := conn.Receive(); !strings.HasPrefix(string(r.Raw), "-ERR Script killed by user") {
		t.Errorf("EXEC replied %q (%v)", r.Raw, err)
	}
}

// scriptRun is one endless script and the attempt to stop it.
type scriptRun struct {
	runAt, killAt string
	readOnly      bool // send READONLY first
	command, keys string
}

// killScripts tries each command with each form of key arguments.
func killScripts(t *testing.T, run scriptRun, commands, keyForms []string) {
	t.Helper()
	for _, run.command = range commands {
		for _, run.keys = range keyForms {
			if err := run.kill(t); err != nil {
				t.Errorf("%+v: %v", run, err)
			}
		}
	}
}

// kill starts the script, kills it as soon as it runs, and checks both replies.
func (s scriptRun) kill(t *testing.T) error {
	kind, body := "SCRIPT", endlessScript
	if after, ok := strings.CutPrefix(s.command, "FCALL"); ok {
		kind, body = "FUNCTION", "spin"+strings.ToLower(after)
	}
	conn, err := wire.Dial(t.Context(), s.runAt, e2e.Timeout)
	e2e.Must(t, err)
	defer conn.Close()
	if s.readOnly {
		e2e.Do(t, conn, "READONLY")
	}
	ended := make(chan string, 1)
	go func() {
		r, err := conn.Do(append([]string{s.command, body}, strings.Fields(s.keys)...)...)
		ended <- fmt.Sprintf("%s (%v)", r.Str, err)
	}()
	// A write waits for the script's lock, and must not hold up the KILL.
	var writer sync.WaitGroup
	defer writer.Wait()
	if fields := strings.Fields(s.keys); fields[0] != "0" {
		writer.Go(func() { _, _ = e2e.Ask(s.runAt, "SET", fields[1], "v") }) // refused at replicas
	}
	for killed := ""; ; {
		select {
		case got := <-ended:
			if killed != "OK" || !strings.HasPrefix(got, "ERR Script killed by user") {
				return fmt.Errorf("KILL replied %.60q, the script %.100q", killed, got)
			}
			return nil
		case <-time.After(2 * time.Millisecond):
		}
		if killed != "OK" {
			r, err := e2e.Ask(s.killAt, kind, "KILL")
			if killed = string(r.Str); killed == "" {
				killed = fmt.Sprint(err)
			}
		}
	}
}
