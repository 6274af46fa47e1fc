package arch

import (
	"bytes"
	"flag"
	"fmt"
	"go/doc"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write docs/packages.md")

// TestPackagesDocument checks that docs/packages.md matches the package comments.
func TestPackagesDocument(t *testing.T) {
	const page = "../../docs/packages.md"
	want := packagesPage(t)
	if *update {
		if err := os.WriteFile(page, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(page); err != nil || !bytes.Equal(got, want) {
		t.Errorf("docs/packages.md isn't what the packages say; go test ./test/arch -update writes it (%v)", err)
	}
}

// importable lists the packages that are designed for use by other programs.
var importable = []string{
	"aof", "certs", "command", "config", "fsm/keyspace", "fsm/listpack", "fsm/rdb", "glob",
	"metrics", "resp", "server", "slots/hashslot",
}

// firstClause is a sentence up to its first comma or colon that isn't in parentheses.
var firstClause = regexp.MustCompile(`^(?:\([^)]*\)|[^,:(.]|[,:.]\S)+`)

// A section of docs/packages.md lists the packages in and below some top-level directories.
type section struct {
	title, intro string
	tops         []string
}

var sections = []section{
	{"Entry points", "`main.go` starts one of these, which assembles the rest.",
		[]string{"server", "sentinel", "tool"}},
	{"Manager", "The manager runs many databases on many machines. It imports no server code.",
		[]string{"manager"}},
	{"Server features", "These build on a running node.",
		[]string{"admin", "regions", "archive", "follow"}},
	{"Node", "A node is one process's part of a cluster.", []string{"node"}},
	{"Connections and consensus", "These serve clients and peers, and run the Raft groups.",
		[]string{"transport", "store", "slots", "security", "metrics"}},
	{"State machine", "This code is deterministic. It uses no clock, network or file.",
		[]string{"fsm", "rules"}},
	{"Formats and protocols", "These know nothing of Raft or of a running server.",
		[]string{"agekeys", "aof", "certs", "command", "config", "directory", "glob", "resp"}},
	{"Helpers", "These are private to Quorate.", []string{"internal"}},
}

const packagesIntro = `# Packages

This page lists Quorate's Go packages by group. Imports point downwards, from the entry points to \
the helpers. [The layer table](../test/arch/arch_test.go) gives the exact order.

Packages marked **(library)** are designed for use by other programs. Every package that is not \
internal or a test keeps its import path, and the names and signatures that releases since 0.6.0 \
have exported. [Upgrading](../UPGRADING.md) lists the exceptions.

This page is generated from the package comments by ` + "`go test ./test/arch -update`" + `. Do not \
edit it directly.
`

func packagesPage(t *testing.T) []byte {
	rows := map[string]string{} // By top-level directory.
	for _, dir := range packageDirs(t) {
		top, _, _ := strings.Cut(dir, "/")
		if slices.Contains(anywhere, top) || strings.HasSuffix(dir, "test") {
			continue
		}
		text, mark := firstClause.FindString(synopsis(t, dir)), ""
		if text == "" {
			t.Errorf("%s needs a package comment", dir)
		}
		if slices.Contains(importable, dir) {
			mark = " **(library)**"
		}
		rows[top] += fmt.Sprintf("- [`%s`](../%s)%s %s.\n", dir, dir, mark, text)
	}
	page := []byte(strings.ReplaceAll(packagesIntro, "\\\n", ""))
	for _, s := range sections {
		page = fmt.Appendf(page, "\n## %s\n\n%s\n\n", s.title, s.intro)
		for _, top := range s.tops {
			page = append(page, rows[top]...)
			delete(rows, top)
		}
	}
	for top := range rows {
		t.Errorf("%s is in none of the sections of docs/packages.md", top)
	}
	return page
}

// packageDirs returns all directories below the module's root that contain Go files.
func packageDirs(t *testing.T) (dirs []string) {
	err := fs.WalkDir(os.DirFS("../.."), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case d.IsDir() && (d.Name() == "testdata" || d.Name() == "node_modules" || d.Name()[0] == '.'):
			return fs.SkipDir
		case path.Ext(name) == ".go" && path.Dir(name) != ".":
			dirs = append(dirs, path.Dir(name))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// synopsis returns the first sentence of a package's documentation without its subject, "" if it has none.
func synopsis(t *testing.T, dir string) string {
	files, _ := filepath.Glob(filepath.Join("../..", dir, "*.go"))
	for _, f := range files {
		if strings.HasSuffix(f, "_test.go") {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), f, nil, parser.PackageClauseOnly|parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		if text := new(doc.Package).Synopsis(parsed.Doc.Text()); text != "" {
			return strings.TrimPrefix(text, "Package "+parsed.Name.Name+" ")
		}
	}
	return ""
}
