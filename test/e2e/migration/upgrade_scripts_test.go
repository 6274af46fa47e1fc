package migration

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestUpgradeScripts has scripts and functions in the log on both sides of the change of Lua
// engine. Replaying that log must reproduce the wrong results of the old engine.
func TestUpgradeScripts(t *testing.T) {
	t.Parallel()
	old := e2e.ReleasedBinary(t)
	current, err := harness.Binary()
	e2e.Must(t, err)
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Binary: old})
	node, addr := c.Node(0), c.Addr(0)

	// The script appends 22 on the old engine, and 21 on the new one.
	const swap = "local a, b = 1, 2 a, b = b, a return redis.call('APPEND', KEYS[1], a .. b .. ' ')"
	sha := string(e2e.Reply(t, addr, "SCRIPT", "LOAD", swap).Str)
	e2e.Reply(t, addr, "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('swap', function(KEYS) "+swap+" end)")

	want := ""
	for i, step := range []struct {
		binary string
		level  rules.Level
		result string
	}{
		{old, 0, "22 "},
		{current, rules.LuaEngine - 1, "22 "},
		{current, rules.LuaEngine, "21 "},
		{current, rules.LuaEngine, "21 "},
	} {
		if step.binary == current {
			node.SetBinary(current)
			node.SetArgs("--quorate-feature-level", fmt.Sprint(step.level))
			e2e.Must(t, c.Restart(0)) // a kill, so that the log is replayed
			e2e.Must(t, c.WaitReady(t.Context()))
			e2e.Eventually(t, "the feature level", func() error { return e2e.CheckFeatureLevel(addr, int(step.level)) })
		}
		for _, call := range [][]string{{"EVAL", swap}, {"EVALSHA", sha}, {"FCALL", "swap"}} {
			e2e.Reply(t, addr, append(call, "1", "results")...)
		}
		want += strings.Repeat(step.result, 3)
		if got := string(e2e.Reply(t, addr, "GET", "results").Str); got != want {
			t.Fatalf("step %d: got %q, want %q", i, got, want)
		}
	}
}

// TestUpgradeIdleShard checks that a shard changes its engine without a client's write.
func TestUpgradeIdleShard(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Binary: e2e.ReleasedBinary(t)})
	current, err := harness.Binary()
	e2e.Must(t, err)
	addr := c.Addr(0)
	e2e.Reply(t, addr, "FUNCTION", "LOAD", "#!lua name=jumps\nredis.register_function('f', function() goto x ::x:: end)")
	c.Node(0).SetBinary(current)
	e2e.Must(t, c.Restart(0))
	e2e.Eventually(t, "the warning", func() error {
		log, err := os.ReadFile(c.Node(0).LogPath())
		if err == nil && !strings.Contains(string(log), "function library jumps is kept but cannot run") {
			err = errors.New("it is not in the log")
		}
		return err
	})
}

// TestNewServerUsesNewEngine covers a shard that has no log entry yet.
func TestNewServerUsesNewEngine(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"EVAL", "EVAL_RO"} {
		c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1})
		if got := e2e.Reply(t, c.Addr(0), command, "local a, b = 1, 2 a, b = b, a return a .. b", "0"); string(got.Str) != "21" {
			t.Errorf("%s: got %q", command, got.Raw)
		}
	}
}
