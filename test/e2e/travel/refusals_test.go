package travel

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// pad adds n keys of 1,000 bytes.
func (s server) pad(t *testing.T, n int) {
	t.Helper()
	value := strings.Repeat("x", 1000)
	e2e.Pipelined(t, s.addr, n, func(i int) []string { return []string{"SET", fmt.Sprint("pad", i), value} })
}

// TestRestoreIntoFullDatabase uses a limit that has space for one copy of the data, but not for two.
func TestRestoreIntoFullDatabase(t *testing.T) {
	t.Parallel()
	from := start(t, 1).mark(t, "new")
	from.pad(t, 2500)
	fits := from.backup(t, "fits")
	from.pad(t, 5000)
	tooLarge := from.backup(t, "too-large")

	s := start(t, 4).mark(t, "old")
	s.pad(t, 4500)
	s.do(t, "CONFIG SET maxmemory 4mb")
	e2e.Eventually(t, "the database is full", func() error {
		if _, err := e2e.Ask(s.addr, "SET", "{a}k", "old"); err == nil || !strings.Contains(err.Error(), "OOM") {
			return fmt.Errorf("SET: got %v, want OOM", err)
		}
		return nil
	})
	out, err := e2e.RunQuorate(s.restoreArgs(tooLarge)...)
	if err == nil || !strings.Contains(err.Error(), "nothing was changed") ||
		!strings.Contains(out, "reason: file-larger-than-mem-limit:") {
		t.Errorf("data that does not fit: got %q, %v", out, err)
	}
	e2e.Must(t, s.has("old"))
	s.expect(t, "4508", "DBSIZE")

	s.restore(t, fits, "--verify")
	e2e.Must(t, s.has("new"))
	s.expect(t, "2508", "DBSIZE")
	e2e.AwaitText(t, s.addr, "SET", "after", "1")
}

// TestRestoreByLimitedUser checks that STAGE, which is part of @all, allows nothing that a user's
// other rules forbid.
func TestRestoreByLimitedUser(t *testing.T) {
	t.Parallel()
	backup, s := start(t, 1).mark(t, "new").backup(t, "new"), start(t, 4)
	for _, c := range []struct{ name, rules, data string }{
		{"all keys of the backup", "~{?}*", "new"},
		{"some keys of the backup", "~{a}*", "old"},
		{"read-only keys", "%R~*", "old"},
		{"no FLUSHALL", "~* -flushall", "old"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s.do(t, "FLUSHALL", "ACL SETUSER limited reset on >secret +@all "+c.rules)
			s.mark(t, "old")
			r, err := s.connect(t, "AUTH limited secret").Do("STAGE", "BEGIN", "1")
			if err != nil || !strings.HasPrefix(string(r.Raw), "-NOPERM") {
				t.Errorf("STAGE BEGIN: got %q, %v, want NOPERM", r.Raw, err)
			}
			out, err := e2e.RunQuorate(s.restoreArgs(backup, "--user", "limited", "--pass", "secret")...)
			succeeded := err == nil && strings.Contains(out, "atomic: no")
			refused := err != nil && strings.Contains(err.Error(), "nothing was changed")
			if c.data == "new" && !succeeded || c.data == "old" && !refused {
				t.Errorf("restore: got %q, %v", out, err)
			}
			e2e.Must(t, s.has(c.data))
		})
	}
}
