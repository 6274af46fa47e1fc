package security

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestRenameCommand gives redis-server and Quorate the same rename-command directives and compares
// their replies.
func TestRenameCommand(t *testing.T) {
	t.Parallel()
	names := []string{"--rename-command", "FLUSHALL", "", "--rename-command", "CONFIG", "cfg-x", "--rename-command", "SET", "put",
		"--rename-command", "UNLINK", "", "--rename-command", "GETDEL", "unlink", "--rename-command", "EVAL", "run script"}
	ours := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Args: names})
	redis := harness.New(t, harness.Options{Kind: harness.Redis{}, Nodes: 1, Args: names})
	for _, args := range [][]string{
		{"flushall"}, {"config", "get", "port"}, {"set", "k", "1"}, {"getdel", "k"}, {"eval", "return 1", "0"},
		{"CFG-X", "get", "hz"}, {"Cfg-x", "nosuch"}, {"cfg-x", "get"}, {"cfg-x", "set", "hz", "x"},
		{"put", "k"}, {"put", "k", "1"}, {"get", "k"}, {"unlink", "k"}, {"get", "k"},
		{"run script", "return redis.call('put','k',KEYS[1])", "1", "v"},
		{"run script", "return redis.call('set','k',1)", "0"},
		{"run script", "return redis.call('flushall')", "0"},
		{"run script", "return redis.call('unlink','k')", "0"},
		{"run script", "return redis.pcall('cfg-x','get','port').err", "0"},
		{"command", "count"}, {"command", "getkeys", "put", "a", "1"}, {"command", "getkeys", "set", "a", "1"},
		{"command", "info", "set", "flushall", "config"}, {"command", "list", "filterby", "pattern", "set"},
		{"command", "list", "filterby", "pattern", "put"}, {"command", "list", "filterby", "pattern", "flushall"},
		{"acl", "setuser", "x", "on", "nopass", "~*", "+@all", "-put"}, {"acl", "setuser", "x", "on", "nopass", "~*", "+@all", "-set"},
		{"acl", "getuser", "x"}, {"acl", "dryrun", "x", "put", "a", "1"}, {"acl", "dryrun", "x", "set", "a", "1"}, {"acl", "dryrun", "x", "cfg-x", "get", "port"},
	} {
		got, err := e2e.Ask(ours.Addr(0), args...)
		want, wantErr := e2e.Ask(redis.Addr(0), args...)
		if (err != nil && !got.IsError()) || (wantErr != nil && !want.IsError()) {
			t.Fatalf("%q: %v, redis-server: %v", args, err, wantErr)
		}
		if string(got.Raw) != string(want.Raw) && !(args[0] == "command" && args[1] == "count") {
			t.Errorf("%q: %q, redis-server says %q", args, got.Raw, want.Raw)
		}
	}
	conn := e2e.Dial(t, ours.Addr(0), e2e.ReplyTimeout)
	for _, step := range [][2]string{{"multi", "+OK\r\n"}, {"put k 7", "+QUEUED\r\n"}, {"cfg-x get databases", "+QUEUED\r\n"},
		{"exec", "*2\r\n+OK\r\n*2\r\n$9\r\ndatabases\r\n$2\r\n16\r\n"}, {"get k", "$1\r\n7\r\n"}} {
		r, err := conn.Do(strings.Fields(step[0])...)
		if err != nil || string(r.Raw) != step[1] {
			t.Errorf("%s: %q, %v, not %q", step[0], r.Raw, err, step[1])
		}
	}
	// Writes that used the new names are replayed after a restart.
	e2e.Must(t, ours.Kill(0))
	e2e.Must(t, ours.Restart(0))
	e2e.Must(t, ours.WaitReady(t.Context()))
	if got := e2e.Text(t, ours.Addr(0), "get", "k"); got != "7" {
		t.Errorf("after a restart k is %q", got)
	}
}
