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

var update = flag.Bool("update", false, "write docs/packages.md and internal/panics/critical.txt")

// TestPackagesDocument: the map of the packages is what their documentation says, in the order of the layers.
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

// firstClause is a sentence up to its first comma or colon that isn't in parentheses.
var firstClause = regexp.MustCompile(`^(?:\([^)]*\)|[^,:(.]|[,:.]\S)+`)

func packagesPage(t *testing.T) []byte {
	type row struct {
		layer     int
		dir, text string
	}
	var rows []row
	for _, dir := range packageDirs(t) {
		if top, _, _ := strings.Cut(dir, "/"); slices.Contains(anywhere, top) || top == "internal" || strings.HasSuffix(dir, "test") {
			continue
		}
		layer, _ := layerOf(dir)
		if text := synopsis(t, dir); text != "" {
			rows = append(rows, row{layer, dir, firstClause.FindString(text)}) // what follows is for who opens the package
		}
	}
	slices.SortFunc(rows, func(a, b row) int {
		if a.layer != b.layer {
			return a.layer - b.layer
		}
		return strings.Compare(a.dir, b.dir)
	})
	var b bytes.Buffer
	b.WriteString("# Packages\n\n" +
		"This page lists Quorate's Go packages from the highest layer to the lowest. A package may " +
		"import only packages that are listed below it. The helper packages in `internal` are not " +
		"listed; each of them is in a lower layer than the packages that use it.\n\n" +
		"This page is generated from the package comments by `go test ./test/arch -update`. Do not " +
		"edit it directly.\n\n")
	for _, r := range rows {
		fmt.Fprintf(&b, "- [`%s`](../%s) %s.\n", r.dir, r.dir, r.text)
	}
	return b.Bytes()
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
