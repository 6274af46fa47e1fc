package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/quorate/quorate/test/mutate/mutationswitch"
	"github.com/quorate/quorate/test/overlay"
)

// listLimit is generous, because a test program may build an earlier release when it starts.
const listLimit = 30 * time.Minute

var testName = regexp.MustCompile(`(?m)^(Test|Fuzz|Example)\w*$`)

// A suite runs single tests in a build that contains all drawn mutations.
type suite struct {
	mutations []*mutation // By their numbers in the switch.
	server    string      // The path of the module's main program.
	scratch   string      // Holds a temporary directory for each run.
	args      []string    // Further arguments of the test programs.
	tests     []*test
}

// A test is a top-level test function.
type test struct {
	pkg, name string
	program   *overlay.Tests
	// version identifies the programs, arguments and test data, on which the results depend.
	version string
}

func (t *test) String() string { return t.pkg + "." + t.name }

// A trial is the result of one run of a test.
type trial struct {
	overlay.Result
	reached []string // The IDs of the mutations that were reached, whether on or off.
}

// buildSuite builds the server and the test programs with the mutations, and lists the tests.
func buildSuite(o *options, module string, mutations []*mutation, scratch string) (*suite, error) {
	files, err := rewrite(module, mutations)
	if err != nil {
		return nil, err
	}
	changed, err := overlay.Write(o.root, filepath.Join(o.dir, "build"), files)
	if err != nil {
		return nil, err
	}
	packages, err := list(o.root, o.tests...)
	if err != nil {
		return nil, err
	}
	packages = slices.DeleteFunc(packages, func(l listing) bool { return l.TestGoFiles == nil && l.XTestGoFiles == nil })
	s := &suite{mutations: mutations, scratch: scratch, args: o.args}
	if o.server {
		o.progress.printf("building the server")
		if s.server, err = changed.BuildMain(tags); err != nil {
			return nil, err
		}
	}
	for i, l := range packages {
		o.progress.printf("building %d/%d: %s", i+1, len(packages), l.dir())
		if err := s.add(o, changed, l.dir()); err != nil {
			return nil, err
		}
	}
	if len(s.tests) == 0 {
		return nil, errors.New("no test was found: check -tests, -run and -skip")
	}
	return s, nil
}

// add builds the test program of a package, and adds the selected tests.
func (s *suite) add(o *options, changed *overlay.Overlay, pkg string) error {
	program, err := changed.BuildTests(pkg, tags)
	if err != nil {
		return err
	}
	version, err := hashFiles(program.Path(), s.server, filepath.Join(o.root, pkg, "testdata"))
	if err != nil {
		return err
	}
	// A program that contains no mutation stays the same from one draw to the next.
	version = digest(version, s.args, s.mutations)[:16]
	r, err := program.Run(".", listLimit, []string{"QUORATE_BIN=" + s.server}, "-test.list=.")
	if err != nil {
		return err
	}
	if r.Detected() {
		return fmt.Errorf("list the tests of %s: %v\n%s", pkg, r, r.Output)
	}
	for _, name := range testName.FindAllString(string(r.Output), -1) {
		if o.run.MatchString(name) && !o.skip.MatchString(name) {
			s.tests = append(s.tests, &test{pkg: pkg, name: name, program: program, version: version})
		}
	}
	return nil
}

// hashFiles returns a hash of the contents of files and directories, ignoring missing ones.
func hashFiles(paths ...string) (string, error) {
	hash := sha256.New()
	for _, root := range paths {
		err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			data, err := os.ReadFile(path)
			hash.Write(data)
			return err
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	return fmt.Sprintf("%x", hash.Sum(nil)), nil
}

// sharedTempDir is like os.MkdirTemp, but lets all users enter, because some tests run programs as
// another user.
func sharedTempDir(parent, pattern string) (string, error) {
	dir, err := os.MkdirTemp(parent, pattern)
	if err != nil {
		return "", err
	}
	return dir, os.Chmod(dir, 0o711)
}

// run runs a test in its own process, with the given mutations turned on.
func (s *suite) run(t *test, on []*mutation, limit time.Duration) (r trial, err error) {
	// A test that crashes cannot remove its temporary files.
	dir, err := sharedTempDir(s.scratch, "")
	if err != nil {
		return r, err
	}
	defer os.RemoveAll(dir)
	switches := bytes.Repeat([]byte{'0'}, len(s.mutations))
	record := filepath.Join(dir, "reached")
	if err := errors.Join(os.WriteFile(record, switches, 0o666), os.Chmod(record, 0o666)); err != nil {
		return r, err
	}
	for _, m := range on {
		switches[slices.Index(s.mutations, m)] = '1'
	}
	r.Result, err = t.program.Run("^"+t.name+"$", limit, []string{
		"TMPDIR=" + dir,
		"QUORATE_BIN=" + s.server,
		mutationswitch.OnEnv + "=" + string(switches),
		mutationswitch.ReachedEnv + "=" + record,
	}, s.args...)
	if err != nil {
		return r, err
	}
	marks, err := os.ReadFile(record)
	for n, mark := range marks {
		if mark == '1' {
			r.reached = append(r.reached, s.mutations[n].id)
		}
	}
	return r, err
}
