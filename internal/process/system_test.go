package process

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
)

// configured loads a configuration file with these lines, and a log to read.
func configured(t *testing.T, lines string) (*config.Config, hclog.Logger, *bytes.Buffer) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "redis.conf")
	if err := os.WriteFile(path, []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Load(config.Invocation{File: path}, nil, config.Options{Version: "x"})
	if err != nil {
		t.Fatal(err)
	}
	log := &bytes.Buffer{}
	return cfg, hclog.New(&hclog.LoggerOptions{Output: log, Exclude: logFilter(cfg)}), log
}

// systemFile writes a file of the system below root.
func systemFile(t *testing.T, root, path, text string) {
	t.Helper()
	path = filepath.Join(root, path)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestWarnOfSystem(t *testing.T) {
	cfg, log, out := configured(t, "tcp-backlog 512\n")
	warnings := func(somaxconn, overcommit string) string {
		root := t.TempDir()
		if somaxconn != "" {
			systemFile(t, root, "proc/sys/net/core/somaxconn", somaxconn+"\n")
			systemFile(t, root, "proc/sys/vm/overcommit_memory", overcommit+"\n")
		}
		out.Reset()
		warnOfSystem(root, cfg.Current(), log)
		return out.String()
	}
	for _, fine := range [][2]string{{"", ""}, {"512", "0"}, {"4096", "1"}, {"what", "ever"}} {
		if got := warnings(fine[0], fine[1]); got != "" {
			t.Errorf("%v: %s", fine, got)
		}
	}
	if got := warnings("511", "0"); strings.Count(got, "\n") != 1 ||
		!strings.Contains(got, "The TCP backlog setting of 512 cannot be enforced because /proc/sys/net/core/somaxconn is set to the lower value of 511.") {
		t.Errorf("a low somaxconn: %s", got)
	}
	if got := warnings("4096", "2"); strings.Count(got, "\n") != 1 || !strings.Contains(got, "vm.overcommit_memory is 2") {
		t.Errorf("strict overcommit: %s", got)
	}
	cfg, log, out = configured(t, "maxmemory 512\n")
	if got := warnings("", ""); !strings.Contains(got, "You specified a maxmemory value that is less than 1MB (current value is 512 bytes).") {
		t.Errorf("maxmemory without a unit: %s", got)
	}
}

// TestOOMScore follows what redis-server 7.0.15 writes for the same commands.
func TestOOMScore(t *testing.T) {
	root := t.TempDir()
	const file = "proc/self/oom_score_adj"
	systemFile(t, root, file, "100\n")
	cfg, log, out := configured(t, "oom-score-adj yes\noom-score-adj-values 50 200 800\n")
	adjustOOMScore(root, cfg, log)
	is := func(when, want string) {
		t.Helper()
		if got, err := os.ReadFile(filepath.Join(root, file)); err != nil || string(got) != want+"\n" {
			t.Errorf("%s: %q, %v, not %s", when, got, err, want)
		}
	}
	is("at the start", "150")
	for _, step := range [][3]string{
		{"oom-score-adj-values", "-20 0 0", "80"}, {"oom-score-adj", "absolute", "-20"}, {"oom-score-adj-values", "2000 0 0", "1000"},
		{"oom-score-adj", "no", "100"}, {"oom-score-adj-values", "1 2 3", "100"}, {"oom-score-adj", "relative", "101"},
	} {
		if err := cfg.Set(step[:2], true); err != nil {
			t.Error(err)
		}
		is(step[0]+" "+step[1], step[2])
	}
	if err := os.Remove(filepath.Join(root, file)); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(root, file), 0o700); err != nil { // so that nobody can write it
		t.Fatal(err)
	}
	err := cfg.Set([]string{"oom-score-adj-values", "7 8 9"}, true)
	if want := "CONFIG SET failed (possibly related to argument 'oom-score-adj-values') - Failed to set current oom_score_adj. Check server logs."; err == nil || err.Error() != want {
		t.Errorf("refused by the system: %v", err)
	}
	if got := cfg.Current().OOMScore.Values; got != [3]int64{1, 2, 3} || !strings.Contains(out.String(), "Unable to write oom_score_adj") {
		t.Errorf("then %v, log %s", got, out)
	}
}

func TestCheckDataFiles(t *testing.T) {
	dir := t.TempDir()
	data := filepath.Join(dir, "data")
	if err := CheckDataFiles(data); err != nil {
		t.Errorf("no directory yet: %v", err)
	}
	systemFile(t, data, "group-1/raft.db", "x")
	if err := os.Symlink(dir, filepath.Join(data, "log")); err != nil { // a directory may be elsewhere
		t.Fatal(err)
	}
	if err := os.Symlink("nowhere", filepath.Join(data, ".snapshot")); err != nil {
		t.Fatal(err)
	}
	if err := CheckDataFiles(data); err != nil {
		t.Error(err)
	}
	link := filepath.Join(data, "node.json")
	if err := os.Symlink(filepath.Join(data, "group-1/raft.db"), link); err != nil {
		t.Fatal(err)
	}
	if err := CheckDataFiles(data); err != nil {
		t.Errorf("a link to a file: %v", err)
	}
	if err := os.Remove(link); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("not-mounted", link); err != nil {
		t.Fatal(err)
	}
	if err := CheckDataFiles(data); err == nil || !strings.HasPrefix(err.Error(), link+" is a symbolic link to an unusable target: ") {
		t.Errorf("a link to nothing: %v", err)
	}
	if err := os.Remove(link); err != nil {
		t.Fatal(err)
	}
	if os.Geteuid() == 0 {
		return // root may read everything; test/e2e has a server that isn't root
	}
	if err := os.Chmod(filepath.Join(data, "group-1/raft.db"), 0); err != nil {
		t.Fatal(err)
	}
	if err := CheckDataFiles(data); err == nil || !strings.Contains(err.Error(), "the server can't read and write "+filepath.Join(data, "group-1/raft.db")) {
		t.Errorf("a file that can't be read: %v", err)
	}
}

// TestBrief: an error's text keeps its beginning and its end.
func TestBrief(t *testing.T) {
	if got := Brief(errors.New("short")); got != "short" {
		t.Error(got)
	}
	got := Brief(fmt.Errorf("open /%s: file name too long", strings.Repeat("ä", 1_000_000)))
	if len(got) > 1400 || !utf8.ValidString(got) || !strings.HasPrefix(got, "open /ä") || !strings.HasSuffix(got, "ä: file name too long") {
		t.Errorf("%d bytes: %s", len(got), got)
	}
}
