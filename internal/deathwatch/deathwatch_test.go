package deathwatch

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func open(t *testing.T, dir string) *Watch {
	t.Helper()
	w, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// dieAt replays the log up to an entry, and returns a directory with the files as they were during
// its third operation.
func dieAt(t *testing.T, dir string, index uint64, near bool, report string) string {
	t.Helper()
	old := nearLimit
	defer func() { nearLimit = old }()
	nearLimit = func() bool { return near }
	w := open(t, dir)
	w.Release()
	for i := uint64(1); i < index; i++ {
		w.Begin(i, true)
		w.End(i, true, true)
	}
	w.Begin(index, true)
	defer w.End(index, false, false)
	w.Operation(3)
	for sampled := false; near && w.endTrial != nil && !sampled; time.Sleep(time.Millisecond) {
		w.update(true, func(m *marks) { sampled = m.NearLimit })
	}
	next := t.TempDir()
	if err := os.CopyFS(next, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(next, crashFile), []byte(report), 0o600); err != nil {
		t.Fatal(err)
	}
	return next
}

func TestHalts(t *testing.T) {
	const failedMap = "runtime.throw({0x1, 0x2})\n\tpanic.go:1\nruntime.sysMapOS(0x3)\n"
	for _, c := range []struct {
		name   string
		deaths []uint64
		near   bool
		report string
		halted bool
	}{
		{"one death", []uint64{5}, true, "", false},
		{"two deaths near the limit", []uint64{5, 5}, true, "", true},
		{"at different entries", []uint64{5, 6, 4}, true, "", false},
		{"two deaths without evidence", []uint64{5, 5}, false, "", false},
		{"three deaths without evidence", []uint64{5, 5, 5}, false, "", true},
		{"a failed allocation", []uint64{5, 5}, false, failedMap, true},
		{"another crash", []uint64{5, 5}, false, "runtime.throw({0x1})\n\tpanic.go:1\nruntime.sigpanic()\n", false},
		{"after a retry", []uint64{5, 5, 5}, true, "", true},
	} {
		dir := t.TempDir()
		for _, index := range c.deaths {
			dir = dieAt(t, dir, index, c.near, c.report)
		}
		w := open(t, dir)
		if h, halted := w.Halted(); halted != c.halted || halted && (h.Index != 5 || h.Operation != 3 || w.Applied() != 4) {
			t.Errorf("%s: %+v, %v, applied %d", c.name, h, halted, w.Applied())
		}
	}
}

func TestSuccessClearsSuspicion(t *testing.T) {
	dir := dieAt(t, t.TempDir(), 5, true, "")
	w := open(t, dir)
	w.Begin(5, true)
	w.End(5, true, true)
	w = open(t, dieAt(t, dir, 5, true, ""))
	if _, halted := w.Halted(); halted || w.Applied() != 5 {
		t.Errorf("halted %v, applied %d", halted, w.Applied())
	}
}

func TestDamagedMarksAreIgnored(t *testing.T) {
	dir := dieAt(t, dieAt(t, t.TempDir(), 5, true, ""), 5, true, "")
	path := filepath.Join(dir, marksFile)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for i := range text {
		text[i] ^= 1
		for _, damaged := range [][]byte{text, text[:i]} {
			if err := os.WriteFile(path, damaged, 0o600); err != nil {
				t.Fatal(err)
			}
			if _, halted := open(t, dir).Halted(); halted {
				t.Errorf("halted by %x", damaged)
			}
		}
		text[i] ^= 1
	}
}
