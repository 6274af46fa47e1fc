package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// tags selects the build with fault points and knobs, which the searches need.
const tags = "-tags=hooks"

// A sourcePackage is a type-checked package, without its tests.
type sourcePackage struct {
	dir   string // Relative to the module's root.
	set   *token.FileSet
	files []*sourceFile
	types *types.Package
	info  *types.Info
}

type sourceFile struct {
	name   string // Relative to the module's root.
	text   []byte
	syntax *ast.File
}

// A listing is what "go list" reports about a package.
type listing struct {
	ImportPath, Export                 string
	GoFiles, TestGoFiles, XTestGoFiles []string
	DepOnly                            bool
	Module                             struct{ Path string }
}

// dir returns the directory of a package of the main module, relative to its root.
func (l *listing) dir() string {
	return path.Clean("." + strings.TrimPrefix(l.ImportPath, l.Module.Path))
}

// list runs "go list" in root.
func list(root string, args ...string) (packages []listing, err error) {
	cmd := exec.Command("go", slices.Concat([]string{"list", tags, "-json"}, args)...)
	cmd.Dir, cmd.Stderr = root, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list %s: %w", strings.Join(args, " "), err)
	}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var l listing
		if err := decoder.Decode(&l); err != nil {
			return nil, err
		}
		packages = append(packages, l)
	}
	return packages, nil
}

// findMutations returns the module's path, and all possible mutations of the packages that match
// the patterns.
func findMutations(root string, patterns []string) (module string, all []*mutation, err error) {
	packages, err := list(root, append([]string{"-deps", "-export"}, patterns...)...)
	if err != nil {
		return "", nil, err
	}
	imports := compiled(packages)
	for _, l := range packages {
		if l.DepOnly {
			continue
		}
		var files []*sourceFile
		for _, name := range l.GoFiles {
			f := &sourceFile{name: path.Join(l.dir(), name)}
			if f.text, err = os.ReadFile(filepath.Join(root, f.name)); err != nil {
				return "", nil, err
			}
			files = append(files, f)
		}
		p, err := check(l.dir(), files, imports)
		if err != nil {
			return "", nil, err
		}
		module, all = l.Module.Path, append(all, p.mutations()...)
	}
	return module, all, nil
}

// compiled imports packages from the build cache. They must have been listed with -export.
func compiled(packages []listing) types.Importer {
	exports := map[string]string{}
	for _, l := range packages {
		exports[l.ImportPath] = l.Export
	}
	return importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})
}

// check parses and type-checks the files of the package in dir.
func check(dir string, files []*sourceFile, imports types.Importer) (p *sourcePackage, err error) {
	p = &sourcePackage{dir: dir, set: token.NewFileSet(), files: files, info: &types.Info{
		Types: map[ast.Expr]types.TypeAndValue{},
		Defs:  map[*ast.Ident]types.Object{},
		Uses:  map[*ast.Ident]types.Object{},
	}}
	var syntax []*ast.File
	for _, f := range files {
		if f.syntax, err = parser.ParseFile(p.set, f.name, f.text, parser.SkipObjectResolution); err != nil {
			return nil, err
		}
		syntax = append(syntax, f.syntax)
	}
	p.types, err = (&types.Config{Importer: imports}).Check(dir, p.set, syntax, p.info)
	return p, err
}
