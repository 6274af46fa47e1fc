package platforms

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// source is what "go list" says of a package.
type source struct {
	ImportPath string
	Dir        string
	GoFiles    []string
	ImportMap  map[string]string
	Module     *struct {
		Main      bool
		GoVersion string
	}
}

// Check returns what is wrong with the program in dir on platforms such as linux/arm64.
func Check(dir string, platforms ...string) error {
	parsed := sources{token.NewFileSet(), map[string]*ast.File{}}
	var wrong error
	for _, platform := range platforms {
		if err := check(dir, platform, parsed); err != nil {
			wrong = errors.Join(wrong, fmt.Errorf("%s: %w", platform, err))
		}
	}
	return wrong
}

// sources are files that were parsed. Most are the same on all platforms.
type sources struct {
	fset  *token.FileSet
	files map[string]*ast.File
}

// file parses a file, or returns it again. Of other people's functions the bodies are forgotten.
func (s sources) file(path string, own bool) (*ast.File, error) {
	if f := s.files[path]; f != nil {
		return f, nil
	}
	f, err := parser.ParseFile(s.fset, path, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	if !own {
		for _, d := range f.Decls {
			if d, ok := d.(*ast.FuncDecl); ok {
				d.Body = nil
			}
		}
	}
	s.files[path] = f
	return f, nil
}

func check(dir, platform string, parsed sources) error {
	system, processor, _ := strings.Cut(platform, "/")
	list := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Module", ".")
	list.Dir, list.Env = dir, append(os.Environ(), "GOOS="+system, "GOARCH="+processor, "CGO_ENABLED=0")
	list.Stderr = os.Stderr
	out, err := list.StdoutPipe()
	if err != nil {
		return err
	}
	if err := list.Start(); err != nil {
		return err
	}
	c := checker{sizes: types.SizesFor("gc", processor), sources: parsed, done: map[string]*types.Package{"unsafe": types.Unsafe}}
	var wrong error
	for d := json.NewDecoder(out); ; { // imported packages come before those that import them
		var s source
		if err := d.Decode(&s); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return errors.Join(err, list.Wait())
		}
		wrong = errors.Join(wrong, c.check(&s))
	}
	return errors.Join(wrong, list.Wait())
}

// checker has the packages that were checked for one platform.
type checker struct {
	sources
	sizes types.Sizes
	done  map[string]*types.Package
}

// importer finds the packages that one package imports.
type importer struct {
	c    *checker
	says map[string]string // what an import means there, if that is another path
}

// Import implements types.Importer.
func (i importer) Import(path string) (*types.Package, error) {
	if is := i.says[path]; is != "" {
		path = is
	}
	if p := i.c.done[path]; p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("%s wasn't listed", path)
}

// check checks a package: all of it if it is the program's own, else what others see.
func (c *checker) check(s *source) error {
	if s.ImportPath == "unsafe" {
		return nil
	}
	own := s.Module != nil && s.Module.Main
	var files []*ast.File
	for _, name := range s.GoFiles {
		f, err := c.file(filepath.Join(s.Dir, name), own)
		if err != nil {
			return err
		}
		files = append(files, f)
	}
	var wrong []error
	conf := types.Config{Importer: importer{c, s.ImportMap}, Sizes: c.sizes, IgnoreFuncBodies: !own, Error: func(err error) {
		if own && len(wrong) < 10 && !strings.Contains(err.Error(), "missing function body") {
			wrong = append(wrong, err)
		}
	}}
	if s.Module != nil && s.Module.GoVersion != "" {
		conf.GoVersion = "go" + s.Module.GoVersion
	}
	p, _ := conf.Check(s.ImportPath, c.fset, files, nil) // Error has heard what is wrong
	c.done[s.ImportPath] = p
	return errors.Join(wrong...)
}
