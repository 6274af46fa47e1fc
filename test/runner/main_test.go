package main

import (
	"os"
	"strings"
	"testing"
)

const sample = `package sample

import (
	"os"
	"testing"
)

func TestGood(t *testing.T)    {}
func TestSkipped(t *testing.T) { t.Skip("no such program") }
func TestBad(t *testing.T)     { t.Run("sub", func(t *testing.T) { t.Error("wrong reply") }) }
func TestFlaky(t *testing.T) {
	if os.Mkdir("flaky", 0o700) == nil {
		t.Error("first attempt")
	}
}
func TestPanics(t *testing.T) {
	if os.Mkdir("panicked", 0o700) == nil {
		panic("first attempt")
	}
}
func TestExits(t *testing.T) { os.Exit(3) }
`

func TestRun(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"go.mod": "module sample\n", "s_test.go": sample} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		args, want string
		ok         bool
	}{
		{"-run=Good|Skipped", "Skipped: no such program\n  sample TestSkipped", true},
		{"-run=Flaky", "0 flaky, 1 failed", false},
		{"-run=Flaky -retry=other", "0 flaky, 1 failed", false},
		{"-run=Flaky -retry=sample", "fault to fix):\n  sample TestFlaky", true},
		{"-run=Bad -retry=sample", "wrong reply", false},
		{"-run=Bad", "fail  sample TestBad\n", false},
		{"-run=Panics -retry=sample", "0 flaky", false},
		{"-run=Flaky|Exits -retry=sample", "TestExits did not finish", false},
		{"-run=Good ./missing", "1 failed", false},
	} {
		os.Remove("flaky")
		var out strings.Builder
		err := run(strings.Fields("-vet=off -count=1 "+c.args+" ."), &out)
		if (err == nil) != c.ok || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: error %v, want success %v and %q in:\n%s", c.args, err, c.ok, c.want, &out)
		}
	}
}
