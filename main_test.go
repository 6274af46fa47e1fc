package main

import (
	"os"
	"strings"
	"testing"
)

func TestInWords(t *testing.T) {
	for words, want := range map[string]string{
		"quorate": "quorate", "quorate version": "quorate --version", "quorate help": "quorate --help", "quorate help backup": "quorate help backup",
		"quorate help.conf": "quorate help.conf", "quorate version --port 1": "quorate version --port 1",
		"quorate redis-server --port 1": "redis-server --port 1", "quorate redis-server": "redis-server", "quorate redis-sentinel s.conf": "redis-sentinel s.conf",
		"quorate valkey-server --port 1": "valkey-server --port 1", "quorate valkey-sentinel s.conf": "valkey-sentinel s.conf", "quorate valkey-cli ping": "valkey-cli cli ping",
		"/usr/bin/valkey-cli ping": "/usr/bin/valkey-cli cli ping", "quorate /usr/local/bin/redis-server --port 1": "/usr/local/bin/redis-server --port 1",
		"quorate /etc/redis-server": "quorate /etc/redis-server", "quorate docker-entrypoint.sh redis-server --port 1": "redis-server --port 1",
		"/usr/local/bin/docker-entrypoint.sh valkey-server": "valkey-server", "docker-entrypoint.sh --port 1": "quorate --port 1", "docker-entrypoint.sh a.conf": "quorate a.conf",
		"quorate docker-entrypoint.sh redis-cli ping": "redis-cli cli ping", "quorate docker-entrypoint.sh": "docker-entrypoint.sh", "docker-entrypoint.sh quorate version": "quorate --version",
		"/usr/bin/redis-cli -p 1 ping": "/usr/bin/redis-cli cli -p 1 ping", "quorate redis-cli ping": "redis-cli cli ping", "redis-cli redis-server": "redis-cli cli redis-server", "quorate cli ping": "quorate cli ping",
		"/opt/redislabs/bin/rladmin status": "/opt/redislabs/bin/rladmin rladmin status", "bin/crdb-cli task list": "bin/crdb-cli crdb-cli task list", "rladmin help": "rladmin rladmin help", "quorate rladmin status": "quorate rladmin status",
	} {
		if got := strings.Join(inWords(strings.Fields(words)), " "); got != want {
			t.Errorf("%s: %s, want %s", words, got, want)
		}
	}
}

// TestFirstWord checks whether the first argument is a tool, a mistyped tool or a file.
func TestFirstWord(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"backups", "backup", "changes", "completion", "lock"} {
		if err := os.WriteFile(name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for line, want := range map[string]string{
		"backup": "tool", "help backup": "tool", "completion bash": "tool", "__complete b": "tool",
		"bakcup --to x": `did you mean "backup"?`, "clustre status": `did you mean "cluster"?`, "man": `did you mean "manager"?`,
		"status": `did you mean "cluster status" or "manager status"?`, "--hlep": `did you mean "--help"?`,
		"--help": "server", "--version": "server", "--hz 10": "server",
		"": "server", "--port 1": "server", "-": "server", "backups": "server", "completion --port 1": "server",
		"lock": "server", "lock --port 1": "server", "lock --port 1 key -- true": "tool",
		"changes": "server", "changes --port 1": "server", "changes orders --port 1": "tool",
		"missing.conf": "server", "log.conf": "server", "foo": "server",
	} {
		args, got := strings.Fields("quorate "+line), "server"
		if _, ok := theTool(args); ok {
			got = "tool"
		} else if err := mistyped(args); err != nil {
			got = err.Error()
		}
		if got != want && (!strings.HasSuffix(want, "?") || !strings.Contains(got, want)) {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
}
