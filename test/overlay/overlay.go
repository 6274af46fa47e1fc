// Package overlay builds and runs tests against a changed version of the module, without changing
// the checkout.
//
// The changed files reach the compiler through "go build -overlay". A copy of the checkout would
// also work, but tests would then read their data from the copy, and an interrupted run would leave
// a second tree behind. Compiling costs far more than running a test, so callers put all their
// changes into one overlay, each behind a switch that an environment variable sets.
package overlay

import (
	"encoding/json"
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// An Overlay is a set of files that take the place of a module's files, or are added to them. It is
// safe for concurrent use.
type Overlay struct {
	root string // The module's directory.
	dir  string // Holds the files, their index and the built programs.
}

// Root returns the directory of the module that contains the working directory.
func Root() (string, error) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		return "", fmt.Errorf("find the module: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}

// Write stores an overlay for the module at root in dir, which the caller removes afterwards. The
// keys of files are slash-separated paths relative to root. A path that does not exist adds a file,
// and may begin a new package, such as that of a switch.
func Write(root, dir string, files map[string][]byte) (o *Overlay, err error) {
	o = &Overlay{}
	if o.root, err = filepath.Abs(root); err != nil {
		return nil, err
	}
	if o.dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	replace := map[string]string{}
	for name, text := range files {
		// The suffix hides the file from Go's tools if dir is inside the module.
		path := filepath.Join(o.dir, "files", name+".txt")
		if err := writeFile(path, text); err != nil {
			return nil, err
		}
		replace[filepath.Join(o.root, name)] = path
	}
	index, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return nil, err
	}
	return o, writeFile(o.Path(), index)
}

func writeFile(path string, text []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o644)
}

// Import returns the source of a Go file with an additional import. All lines keep their numbers.
func Import(source []byte, path string) ([]byte, error) {
	set := token.NewFileSet()
	f, err := parser.ParseFile(set, "", source, parser.PackageClauseOnly)
	if err != nil {
		return nil, fmt.Errorf("add the import %s: %w", path, err)
	}
	at := set.Position(f.Name.End()).Offset
	return slices.Concat(source[:at], []byte("; import "+strconv.Quote(path)), source[at:]), nil
}

// Path returns the value for the flag -overlay of the go command.
func (o *Overlay) Path() string { return filepath.Join(o.dir, "overlay.json") }

// environ returns an environment in which every go command uses the overlay.
func (o *Overlay) environ() []string {
	return append(os.Environ(), fmt.Sprintf("GOFLAGS=%s '-overlay=%s'", os.Getenv("GOFLAGS"), o.Path()))
}

// BuildMain builds the module's main package with further flags of "go build", and returns the path
// of the program.
func (o *Overlay) BuildMain(flags ...string) (string, error) {
	path := filepath.Join(o.dir, "main")
	return path, o.build([]string{"build"}, flags, path, ".")
}

// BuildTests builds the tests of a package, such as "node/forward", with further flags of
// "go test". It does not run vet, which may object to the changes.
func (o *Overlay) BuildTests(pkg string, flags ...string) (*Tests, error) {
	t := &Tests{overlay: o, pkg: pkg, path: filepath.Join(o.dir, strings.ReplaceAll(pkg, "/", "-")+".test")}
	if err := o.build([]string{"test", "-c", "-vet=off"}, flags, t.path, pkg); err != nil {
		return nil, err
	}
	return t, nil
}

func (o *Overlay) build(verb, flags []string, path, pkg string) error {
	cmd := exec.Command("go", slices.Concat(verb, flags, []string{"-ldflags=-s -w", "-o", path, "./" + pkg})...)
	cmd.Dir, cmd.Env = o.root, o.environ()
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", filepath.Base(path), err, out)
	}
	return nil
}
