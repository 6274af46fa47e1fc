package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestCommand(t *testing.T) {
	there := func(program string) bool {
		return slices.Contains([]string{"redis-server", "redis-cli", "sh", "quorate"}, program)
	}
	for words, want := range map[string]string{
		"":                                     "redis-server",
		"--appendonly yes":                     "redis-server --appendonly yes",
		"/usr/local/etc/redis/redis.conf":      "redis-server /usr/local/etc/redis/redis.conf",
		"redis-server /etc/redis.conf":         "redis-server /etc/redis.conf",
		"redis-cli ping":                       "redis-cli ping",
		"sh -c ls":                             "sh -c ls",
		"cluster status":                       "quorate cluster status",
		"/etc/settings":                        "quorate /etc/settings",
		"quorate manager --dir /data/managers": "quorate manager --dir /data/managers",
	} {
		if got := strings.Join(command(strings.Fields(words), there), " "); got != want {
			t.Errorf("%q: %q, want %q", words, got, want)
		}
	}
}

func TestTakeOver(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	const user = 4711
	owners := func(dir string) (all []int) {
		for _, name := range []string{"", "dump.rdb", "shared", "link"} {
			if info, err := os.Lstat(filepath.Join(dir, name)); err == nil {
				all = append(all, owner(info))
			}
		}
		return all
	}
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	fixOwnership(dir, user, user, false)
	if got := owners(dir); !slices.Equal(got, []int{user}) {
		t.Errorf("an empty directory for a shell: %v", got)
	}
	for name, mode := range map[string]os.FileMode{"dump.rdb": 0o600, "shared": 0o666} {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("/etc/passwd", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	fixOwnership(dir, user, user, false)
	if got := owners(dir); !slices.Equal(got, []int{user, 0, 0, 0}) {
		t.Errorf("files for a shell: %v", got)
	}
	fixOwnership(dir, user, user, true)
	if got := owners(dir); !slices.Equal(got, []int{user, user, 0, 0}) {
		t.Errorf("files for a server: %v", got)
	}
	if info, err := os.Stat("/etc/passwd"); err != nil || owner(info) != 0 {
		t.Errorf("what a link names belongs to %d, %v", owner(info), err)
	}
}
