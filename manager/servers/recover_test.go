package servers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/poll"
)

// TestRecover: a server is made one of its own while it is stopped, once for each order, also if the manager ends meanwhile.
func TestRecover(t *testing.T) {
	dir, err := os.MkdirTemp("", "qs") // sockets have short paths
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	const name = "database-1-1"
	here := func(file string) string { return filepath.Join(dir, "servers", name, file) }
	begun := func() int {
		b, _ := os.ReadFile(here("runs")) // there is none at first
		return strings.Count(string(b), "\n")
	}
	s := open(t, dir)
	defer func() { s.Leave() }()
	run := func() {
		t.Helper()
		if err := s.Run(name, "", ""); err != nil {
			t.Fatal(err)
		}
	}
	order := func(n int64) {
		t.Helper()
		if err := s.Recover(name, n); err != nil {
			t.Fatal(err)
		}
	}
	run()
	first := until(t, s, "it runs", func(one Status) bool { return one.Running && hasPID(dir) })
	order(5)
	until(t, s, "the tool runs, and the server doesn't", func(one Status) bool { return begun() == 1 && !one.Running && one.Problem != "" })
	s.Leave()
	s = open(t, dir)
	run()
	until(t, s, "the next manager finds it", func(one Status) bool { return !one.Running && one.Problem != "" })
	if err := os.WriteFile(here("go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	done := func(n int64) func(Status) bool {
		return func(one Status) bool {
			return one.Running && hasPID(dir) && one.Recovery != nil && one.Recovery.Order == n && one.Recovery.Keys == 3
		}
	}
	second := until(t, s, "it goes on alone", done(5))
	if second.PID == first.PID || begun() != 1 {
		t.Errorf("process %d after %d; it was done %d times", second.PID, first.PID, begun())
	}
	order(5)
	s.Leave() // the server goes on, and the next order finds it running
	s = open(t, dir)
	order(6)
	run()
	if third := until(t, s, "it is done for the next order", done(6)); third.PID == second.PID || begun() != 2 {
		t.Errorf("it was done %d times; process %d after %d", begun(), third.PID, second.PID)
	}
	// One that can't be made ready is started all the same, with the reason.
	if err := os.WriteFile(here("broken-disk"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	order(7)
	until(t, s, "it says why not", func(one Status) bool {
		return one.Running && one.Recovery != nil && one.Recovery.Order == 7 && strings.Contains(one.Recovery.Problem, "the disk is broken")
	})
	ctx := t.Context()
	if err := s.SetAside(ctx, name); err != nil {
		t.Fatal(err)
	}
	poll.True(t, time.Minute, "the directory is set aside", func() bool {
		_, err := os.Stat(filepath.Join(dir, asideDir, name, "runs"))
		return err == nil && len(s.Status()) == 0
	})
}
