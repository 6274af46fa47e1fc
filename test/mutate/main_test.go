package main

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// sample is a module. The first six functions of package p have one mutation each, with different
// outcomes. The others have one mutation for every other function of the switch.
var sample = map[string]string{
	"go.mod":  "module sample\n\ngo 1.27\n",
	"main.go": `package main; import "sample/p"; func main() { n := 0; p.InServer(&n); print(n) }`,
	"p/p.go": `package p
		func Checked(n *int) { *n = 1 }
		func InServer(n *int) { *n = 2 }
		func Hangs(c chan int) { close(c) }
		func Unchecked(n *int) { *n = 3 }
		func Unused(n *int) { *n = 4 }
		func Harmless(n int) { n = 5 }
		type T struct{ N int; S []int }
		func Compare(a, b int) [4]bool { return [4]bool{a < b, a <= b, a > b, a >= b} }
		func Compute(a, b int, s []int) (int, int, T) { return a + b, a - b, T{N: a, S: s} }
		func Logic(a, b bool, err error) ([2]bool, bool, error) { return [2]bool{a && true, b || false}, a, err }`,
	"p/p_test.go": `package p
		import ("fmt"; "io"; "os"; "os/exec"; "testing")
		func TestChecked(t *testing.T) { n := 0; if Checked(&n); n != 1 { t.Error(n) } }
		func TestServer(t *testing.T) {
			if out, _ := exec.Command(os.Getenv("QUORATE_BIN")).CombinedOutput(); string(out) != "2" { t.Error(out) }
		}
		func TestHangs(t *testing.T) { c := make(chan int); Hangs(c); <-c }
		func TestWeak(t *testing.T) { Unchecked(new(int)); Harmless(0) }
		func TestBroken(t *testing.T) { Unused(new(int)); t.Fail() }
		func TestAllocations(t *testing.T) {
			if testing.AllocsPerRun(1, func() { Compute(1, 2, []int{1}); Logic(true, true, io.EOF) }) > 0 { t.Fail() }
		}
		func TestSkipped(t *testing.T) { t.Skip() }
		func ExampleCompare() {
			fmt.Println(Compare(1, 2), Compare(2, 2), Compare(3, 2))
			fmt.Println(Compute(3, 2, []int{1}))
			fmt.Println(Logic(false, true, io.EOF))
			// Output:
			// [true true false false] [false true false true] [false false true true]
			// 5 1 {3 [1]}
			// [false true] false EOF
		}`,
	"equivalent.txt": "",
}

// TestMutate measures the tests of a small module.
func TestMutate(t *testing.T) {
	root := t.TempDir()
	write := func(name, text string) {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range sample {
		write(name, text)
	}
	// expect runs the command, and checks that its report contains matches of the patterns.
	expect := func(args string, patterns ...string) string {
		t.Helper()
		args = "-in ./p -tests ./... -slack 3s " + args
		o, err := parseOptions(root, append(strings.Fields(args), "-equivalent", filepath.Join(root, "equivalent.txt")), io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		if err := mutate(t.Context(), o, t.TempDir(), &out); err != nil {
			t.Fatal(err)
		}
		for _, p := range patterns {
			if !regexp.MustCompile(p).MatchString(out.String()) {
				t.Fatalf("%s: the report does not match %q:\n%s", args, p, &out)
			}
		}
		return out.String()
	}
	listed := expect("-list", `Mutations \(9\)`)
	idOf := func(code string) string {
		return regexp.MustCompile(`(\w+) p/p.go:\d+: .` + regexp.QuoteMeta(code)).FindStringSubmatch(listed)[1]
	}
	write("equivalent.txt", "# A comment.\n"+idOf("n = 5")+" Nothing reads n.\n")
	expect("",
		"p/p.go:2: `\\*n = 1`: deleted\n +by p.TestChecked",
		`p.go:3: .*\n +by p.TestServer`,
		`p.go:4: .*\n +by p.TestHangs`,
		`noticed by no test \(1\):\n.*p.go:5: .*\n +tests that reach it: 1, such as p.TestWeak`,
		`Reached by no test \(1\):\n.*p.go:6: `,
		`equivalent \(1\):\n.*p.go:7: .*\n +Nothing reads n`,
		`skipped themselves \(1\):\n +p.TestSkipped`,
		`not used \(1\):\n +p.TestBroken`,
		`Caught 6 of 8 .*\(75%\), 1 of them by a timeout`)

	// A stronger test catches the survivor, although the journal says that the test has passed.
	write("p/p_test.go", strings.Replace(sample["p/p_test.go"], "Unchecked(new(int))", "n := 0; if Unchecked(&n); n != 3 { t.Fail() }", 1))
	expect("-only "+idOf("*n = 3"), `by p.TestWeak`, `Caught 1 of 1 `)

	_, all, err := findMutations(root, []string{"./p"})
	if err != nil {
		t.Fatal(err)
	}
	expect("-run Example -only "+strings.Join(ids(all[6:]), ","), `Caught 12 of 12 `)
}
