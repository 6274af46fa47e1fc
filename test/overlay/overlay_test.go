package overlay

import (
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// TestOverlay changes a small module through an overlay with an added package, and provokes each
// outcome of a run.
func TestOverlay(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":     "module sample\n\ngo 1.27\n",
		"main.go":    "package main\n\nimport \"sample/sum\"\n\nfunc main() { print(sum.Of(1, 1)) }\n",
		"sum/sum.go": "package sum\n\nfunc Of(a, b int) int { return a + b }\n",
		"sum/sum_test.go": `package sum
			import "testing"
			func TestNothing(t *testing.T) {}
			func TestSum(t *testing.T) { if Of(1, 1) != 2 { t.Error("wrong sum") } }`,
	} {
		if err := writeFile(filepath.Join(root, name), []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	changed, err := Import([]byte("package sum // A comment.\nfunc Of(a, b int) int { return a + b + fault.Run() }"), "sample/fault")
	if err != nil {
		t.Fatal(err)
	}
	o, err := Write(root, filepath.Join(root, "with space"), map[string][]byte{
		"sum/sum.go": changed,
		"fault/fault.go": []byte(`package fault
			import ("os"; "time")
			func Run() int {
				switch os.Getenv("FAULT") {
				case "wrong": return 1
				case "hang": time.Sleep(time.Hour)
				case "exit": os.Exit(1)
				}
				return 0
			}`),
	})
	if err != nil {
		t.Fatal(err)
	}
	tests, err := o.BuildTests("sum")
	if err != nil {
		t.Fatal(err)
	}
	expect := func(pattern, fault string, limit time.Duration, want string, detected bool) {
		t.Helper()
		r, err := tests.Run(pattern, limit, []string{"FAULT=" + fault})
		if err != nil || r.String() != want || r.Detected() != detected {
			t.Errorf("fault %q: got %q, %v, want %q\n%s", fault, r, err, want, r.Output)
		}
	}
	expect(".", "", time.Minute, "the tests passed", false)
	expect("TestMissing", "wrong", time.Minute, "no test ran", false)
	expect(".", "wrong", time.Minute, "TestSum failed", true)
	expect(".", "exit", time.Minute, "TestSum crashed", true)
	expect("TestSum", "hang", time.Second, "TestSum timed out", true)

	program, err := o.BuildMain()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program)
	cmd.Env = []string{"FAULT=wrong"}
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != "3" {
		t.Errorf("the changed program printed %q, %v, want 3", out, err)
	}
}

func TestTailKeepsTheEnd(t *testing.T) {
	var out tail
	for _, p := range [][]byte{make([]byte, 2*keptOutput), []byte("end")} {
		if n, err := out.Write(p); n != len(p) || err != nil {
			t.Fatal(n, err)
		}
	}
	if len(out) != keptOutput || string(out[len(out)-3:]) != "end" {
		t.Errorf("kept %d bytes that end in %q", len(out), out[len(out)-3:])
	}
}
