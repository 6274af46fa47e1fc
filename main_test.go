package main

import (
	"strings"
	"testing"
)

func TestInWords(t *testing.T) {
	for words, want := range map[string]string{
		"quorate": "quorate", "quorate version": "quorate --version", "quorate help": "quorate --help", "quorate help backup": "quorate backup --help",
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
