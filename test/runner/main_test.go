package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
)

const sample = `package sample

import (
	"os"
	"sample/flaky"
	"testing"
	"testing/synctest"
)

func TestGood(t *testing.T)    {}
func TestSkipped(t *testing.T) { t.Skip("no such program") }
func TestBad(t *testing.T)     { t.Run("sub", func(t *testing.T) { t.Error("wrong reply") }) }
func first(t *testing.T) bool { return os.Mkdir("attempted/"+t.Name(), 0o700) == nil }
func slow(t *testing.T) { flaky.Fatalf(t, "too slow") }
func TestFlaky(t *testing.T) { if first(t) { print("no newline"); slow(t) } }
func TestChild(t *testing.T) { if first(t) { t.Run("sub", slow) } }
func TestBubble(t *testing.T) { if first(t) { synctest.Test(t, slow) } }
func TestLate(t *testing.T) { if first(t) { flaky.Errorf(t, "late") } }
func TestAlways(t *testing.T) { slow(t) }
func TestThenSkips(t *testing.T) { if first(t) { slow(t) }; t.Skip() }
func TestVerdict(t *testing.T) { if first(t) { t.Error("lost write") } }
func TestVerdictBefore(t *testing.T) { if first(t) { t.Fail(); slow(t) } }
func TestVerdictAfter(t *testing.T) { if first(t) { flaky.Errorf(t, "late"); t.Fail() } }
func TestVerdictCleanup(t *testing.T) { if first(t) { t.Cleanup(t.Fail); slow(t) } }
func TestVerdictSibling(t *testing.T) {
	if first(t) { t.Run("a", slow); t.Run("b", (*testing.T).Fail) }
}
func TestPanics(t *testing.T) { if first(t) { flaky.Errorf(t, "late"); panic("first attempt") } }
func TestCPU(t *testing.T) { println("CPU seconds: 1.5 0.25") }
func TestExits(t *testing.T) { os.Exit(3) }
`

func TestRun(t *testing.T) {
	dir := t.TempDir()
	err := errors.Join(os.CopyFS(dir+"/flaky", os.DirFS("../flaky")), os.CopyFS(dir, fstest.MapFS{
		"go.mod":    {Data: []byte("module sample\ngo 1.27\n")},
		"s_test.go": {Data: []byte(sample)},
		"listed":    {Data: []byte("# Comment\n\nsample TestSkipped: no such\n")},
		"other":     {Data: []byte("sample TestSkipped: too slow\nsample Test: no such program\n")},
		"invalid":   {Data: []byte("sample\n")},
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	for _, c := range []struct {
		args, want string // want is a regular expression for the output, the error and the record.
		ok         bool
	}{
		{"-run=Good|Skipped -skips=listed -skips=other",
			`Skipped: no such program\n  sample TestSkipped.*sample TestGood pass \d+\.\d\d\n`, true},
		{"-run=CPU", `1\.8s of CPU\).* of CPU time, .*sample - pass \S+ 1\.75\n`, true},
		{"-run=Skipped -skips=other", "\nsample TestSkipped: no such program\n", false},
		{"-skips=invalid", "invalid line", false},
		{"-run=Flaky|Late", "0 flaky\n0 passed, 2 failed", false},
		{"-run=Flaky|Child|Bubble|Late -retry -skips=other", "4 flaky.* 0 failed, 0 skipped", true},
		{"-run=Always|ThenSkips -retry", "Second attempt.*0 flaky.* 2 failed", false},
		{"-run=Verdict|Bad -retry", "fail  sample TestBad\n.*wrong reply.*0 flaky.* 6 failed", false},
		{"-run=Flaky|Panics -retry", "0 flaky", false},
		{"-run=Flaky|Exits -retry", "TestExits did not finish", false},
		{"-run=Good ./missing", "1 failed", false},
	} {
		if err := errors.Join(os.RemoveAll("attempted"), os.Mkdir("attempted", 0o700)); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		err := run(strings.Fields("-record=attempted/record -vet=off -count=1 "+c.args+" ."), &out)
		record, _ := os.ReadFile("attempted/record") // An invalid command line leaves none.
		got := fmt.Sprintf("%s%v\n%s", &out, err, record)
		if (err == nil) != c.ok || !regexp.MustCompile("(?s)"+c.want).MatchString(got) {
			t.Errorf("%s: want success %v and %q in:\n%s", c.args, c.ok, c.want, got)
		}
	}
}
