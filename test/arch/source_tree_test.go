package arch

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// This file type-checks the declarations of a source tree for linux/amd64. It reads the source of
// dependencies too, which takes seconds. The usual way to load types, go/packages, would compile
// every tree first, which takes minutes.

const importPrefix = module + "/"

// A sourceTree is a set of packages that are type-checked when they are first imported.
type sourceTree struct {
	set      *token.FileSet
	files    map[string][]*ast.File // By import path.
	packages map[string]*types.Package
	outer    *sourceTree // Provides the packages that this tree lacks.
	errors   []error
}

func newSourceTree(set *token.FileSet) *sourceTree {
	return &sourceTree{
		set:      set,
		files:    map[string][]*ast.File{},
		packages: map[string]*types.Package{"unsafe": types.Unsafe},
	}
}

// checkout returns the Go files of a commit. It skips the test if there is no git history.
func checkout(t *testing.T, commit string) fs.FS {
	if exec.Command("git", "cat-file", "-e", commit+"^{commit}").Run() != nil {
		t.Skip("cannot read the last release: use a clone with the full git history")
	}
	git := exec.Command("git", "-C", "../..", "archive", commit, "*.go", "*go.mod")
	git.Stderr = os.Stderr
	out, err := git.Output()
	if err != nil {
		t.Fatalf("git archive: %v", err)
	}
	files := fstest.MapFS{}
	for archive := tar.NewReader(bytes.NewReader(out)); ; {
		header, err := archive.Next()
		if err == io.EOF {
			return files
		}
		data, readErr := io.ReadAll(archive)
		if err := errors.Join(err, readErr); err != nil {
			t.Fatal(err)
		}
		if header.Typeflag == tar.TypeReg {
			files[header.Name] = &fstest.MapFile{Data: data}
		}
	}
}

// loadTrees parses versions of this module. All get the dependencies that go.mod selects now, so
// that an upgrade of a dependency is not a difference between them.
func loadTrees(t *testing.T, roots ...fs.FS) (trees []*sourceTree) {
	dependencies := newSourceTree(token.NewFileSet())
	imports := map[string]bool{}
	for _, root := range roots {
		tree := newSourceTree(dependencies.set)
		tree.outer = newSourceTree(dependencies.set)
		tree.outer.files = dependencies.files
		if err := tree.parseModule(root); err != nil {
			t.Fatal(err)
		}
		for _, f := range slices.Concat(slices.Collect(maps.Values(tree.files))...) {
			for _, i := range f.Imports {
				if p := strings.Trim(i.Path.Value, `"`); tree.files[p] == nil {
					imports[p] = true
				}
			}
		}
		trees = append(trees, tree)
	}
	if err := dependencies.parseDependencies(slices.Sorted(maps.Keys(imports))); err != nil {
		t.Fatal(err)
	}
	return trees
}

// parseModule adds the packages below root, except for tests, programs and nested modules.
func (s *sourceTree) parseModule(root fs.FS) error {
	target := build.Default
	target.GOOS, target.GOARCH, target.CgoEnabled = "linux", "amd64", false
	target.OpenFile = func(name string) (io.ReadCloser, error) { return root.Open(name) }
	return fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		base := d.Name()
		if d.IsDir() {
			_, noModule := fs.Stat(root, name+"/go.mod")
			if noModule == nil || name == "test" || base == "testdata" || base == "node_modules" || base[0] == '.' {
				return fs.SkipDir
			}
			return nil
		}
		if path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		if built, err := target.MatchFile(path.Dir(name), base); !built {
			return err
		}
		text, err := fs.ReadFile(root, name)
		if err != nil {
			return err
		}
		return s.parseFile(importPrefix+path.Dir(name), name, text)
	})
}

// parseDependencies adds the given packages and everything that they import. It omits those that
// go.mod no longer provides.
func (s *sourceTree) parseDependencies(imports []string) error {
	if len(imports) == 0 {
		return nil
	}
	list := exec.Command("go", append([]string{"list", "-e", "-deps", "-json=ImportPath,Dir,GoFiles"}, imports...)...)
	list.Env = append(os.Environ(), "GOOS=linux", "GOARCH=amd64", "CGO_ENABLED=0")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return fmt.Errorf("go list: %w", err)
	}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p struct {
			ImportPath, Dir string
			GoFiles         []string
		}
		if err := decoder.Decode(&p); err != nil {
			return err
		}
		for _, name := range p.GoFiles {
			name = filepath.Join(p.Dir, name)
			text, err := os.ReadFile(name)
			if err != nil {
				return err
			}
			if err := s.parseFile(p.ImportPath, name, text); err != nil {
				return err
			}
		}
	}
	return nil
}

// parseFile adds a file without the bodies of its functions, which would only occupy memory.
func (s *sourceTree) parseFile(importPath, name string, text []byte) error {
	f, err := parser.ParseFile(s.set, name, text, parser.SkipObjectResolution)
	if err != nil || f.Name.Name == "main" {
		return err
	}
	for _, d := range f.Decls {
		if d, ok := d.(*ast.FuncDecl); ok && d.Body != nil {
			d.Body.List = nil
		}
	}
	s.files[importPath] = append(s.files[importPath], f)
	return nil
}

// Import implements types.Importer. It collects type errors in s.errors.
func (s *sourceTree) Import(importPath string) (*types.Package, error) {
	switch {
	case s.packages[importPath] != nil:
	case s.files[importPath] != nil:
		config := types.Config{
			Importer: s, IgnoreFuncBodies: true, Sizes: types.SizesFor("gc", "amd64"),
			Error: func(err error) { s.errors = append(s.errors, err) },
		}
		s.packages[importPath], _ = config.Check(importPath, s.set, s.files[importPath], nil)
	case s.outer != nil:
		return s.outer.Import(importPath)
	case s.files["vendor/"+importPath] != nil: // The standard library has its own copies.
		return s.Import("vendor/" + importPath)
	default:
		return nil, fmt.Errorf("package %s was not found", importPath)
	}
	return s.packages[importPath], nil
}
