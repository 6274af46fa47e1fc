// Package arch tests which packages may know which: imports point downwards.
package arch

import (
	"errors"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/quorate/quorate"

// layers lists the packages from top to bottom. A package may import those in
// lines below its own; packages of one line don't know each other, except that
// a package may import what stands inside its own directory.
var layers = [][]string{
	{""}, // main
	{"server"},
	{"sentinel"},
	{"server/network"},
	{"tool"},
	{"tool/internal/demo"},
	{"manager"}, // and those of its packages that aren't below
	{"manager/requests"},
	{"manager/users"},
	{"manager/session"},
	{"manager/sso"},
	{"manager/ldap", "manager/logins"},
	{"manager/survey"},
	{"manager/control"},
	{"manager/figures"},
	{"manager/host"},
	{"manager/adopt", "manager/cluster", "manager/servers"},
	{"manager/audit", "manager/jobs", "manager/route", "manager/shards"},
	{"manager/backups/plan", "manager/place", "manager/relay", "manager/system", "manager/trust"},
	{"manager/state"},
	{"manager/access", "manager/events"},
	{"archive"},
	{"tool/backup/place"},
	{"admin"},
	{"regions"},
	{"transport"},
	{"follow"},
	{"node"},
	{"node/internal/membership"},
	{"node/internal/placement"},
	{"node/internal/captures", "node/internal/eviction", "node/internal/migration", "node/internal/queries", "node/internal/restores", "node/internal/routing", "node/internal/settings", "node/internal/storage"},
	{"node/internal/core"},
	{"node/forward", "node/lending", "node/offline"},
	{"node/datadir", "node/internal/delivery", "node/internal/shardrpc", "internal/dispatch"},
	{"test/bubble"},
	{"transport/peer"},
	{"store"},
	{"slots"},
	{"fsm"},
	{"fsm/commands"},
	{"fsm/call"},
	{"fsm/internal/local", "internal/indexedit"},
	{"fsm/script"},
	{"fsm/lua"},
	{"fsm/luavm/stdlib", "fsm/shebang"},
	{"fsm/luavm"},
	{"fsm/luavm/syntax"},
	{"fsm/luavm/number"},
	{"fsm/luavm/fmath"},
	{"fsm/converge", "fsm/search", "fsm/timeseries"},
	{"fsm/pieces", "fsm/cells"},
	{"fsm/stamp", "internal/staging"},
	{"fsm/capture", "fsm/catalog"},
	{"fsm/rdb"},
	{"fsm/keyspace"},
	{"fsm/jsonpath"},
	{"fsm/jsondoc"},
	{"fsm/listpack", "fsm/crc64", "fsm/geo", "fsm/xxh3", "fsm/hyperloglog", "slots/hashslot"},
	{"security", "aof", "internal/budget"},
	{"internal/process", "internal/respclient"},
	{"directory"},
	{"agekeys", "certs", "command", "config", "metrics", "resp"},
	{"internal/deathwatch", "internal/fsutil", "internal/nodeerr", "test/oracle", "test/scarce"},
	{"glob", "internal/bytesize", "internal/descriptors", "internal/gradual", "internal/headroom", "internal/histogram", "internal/journal", "internal/keycost", "internal/murmur", "internal/nonblock", "internal/raftaccess", "internal/report", "internal/suggest", "internal/ticks", "internal/vector", "internal/wire", "rules", "test/ports"},
	{"internal/aio", "internal/monotonic", "internal/panics", "internal/pin", "internal/scratch", "internal/slab", "internal/version"},
	{"internal/knob", "internal/simulated"},
	{"test/flaky", "test/poll", "test/seeds"},
	{"internal/retry"},
}

// anywhere are directories whose packages nobody imports and which may import
// everything: tests, tools and examples.
var anywhere = []string{"test", "scripts", "packaging", "docs"}

// wired names the test files that connect two packages of one line, as package node does in a
// server, with the package that each imports.
var wired = map[string]string{"node/forward/cluster_test.go": "node/lending"}

// layerOf returns the line of the package, or -1. A package without a line of
// its own belongs to that of its directory's parent.
func layerOf(dir string) (layer int, named string) {
	for {
		for i, names := range layers {
			if slices.Contains(names, dir) {
				return i, dir
			}
		}
		cut := strings.LastIndexByte(dir, '/')
		if cut < 0 {
			return -1, dir
		}
		dir = dir[:cut]
	}
}

// allowed reports whether a package may import another, both as directories in
// the module.
func allowed(from, to string) bool {
	if top, _, _ := strings.Cut(from, "/"); slices.Contains(anywhere, top) {
		return true
	}
	a, nameA := layerOf(from)
	b, nameB := layerOf(to)
	return a >= 0 && b >= 0 && (a < b || nameA == nameB)
}

// TestImportsPointDownwards parses every file of the module, tests included.
func TestImportsPointDownwards(t *testing.T) {
	root := filepath.Join("..", "..")
	files := 0
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(root, path)
		rel = filepath.ToSlash(rel)
		if d.IsDir() {
			if name := d.Name(); rel != "." && (name == "testdata" || name[0] == '.' || name[0] == '_') {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(rel, ".go") {
			return nil
		}
		files++
		from := filepath.ToSlash(filepath.Dir(rel))
		if from == "." {
			from = ""
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, imp := range f.Imports {
			name, _ := strconv.Unquote(imp.Path.Value)
			if (name == "text/template" || name == "html/template") && !strings.HasSuffix(rel, "_test.go") && !strings.HasPrefix(rel, "test/") && !strings.HasPrefix(rel, "packaging/") {
				t.Errorf("%s imports %s, which calls methods by their names: so the linker keeps all methods of the program, 13 MB", rel, name)
			}
			to, inside := strings.CutPrefix(name, module)
			if !inside || to != "" && to[0] != '/' {
				continue
			}
			if to = strings.TrimPrefix(to, "/"); !allowed(from, to) && (to == "" || wired[rel] != to) {
				t.Errorf("%s imports %s, which is not below %q", rel, name, from)
			}
		}
		return nil
	})
	if err != nil || files < 20 {
		t.Fatalf("parsed %d files: %v", files, err)
	}
}

// operators are packages that reach servers and managers from outside, with what they must not know though it stands below them: what can't be
// done by commands, or by the API, nobody else could do either.
var operators = map[string][]string{
	"manager":         {"fsm", "store", "node", "transport", "admin", "server"},
	"manager/remote":  {"manager"},
	"manager/rladmin": {"manager"},
}

// exceptions are what they may know all the same.
var exceptions = []string{"manager/local", "manager/remote"}

// TestOperatorsStayOutside: see operators.
func TestOperatorsStayOutside(t *testing.T) {
	inside := func(dir, top string) bool { return dir == top || strings.HasPrefix(dir, top+"/") }
	files := 0
	for _, dir := range packageDirs(t) {
		for operator, unknown := range operators {
			if !inside(dir, operator) {
				continue
			}
			paths, _ := filepath.Glob(filepath.Join("../..", dir, "*.go"))
			for _, path := range paths {
				files++
				f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
				if err != nil {
					t.Fatal(err)
				}
				for _, imp := range f.Imports {
					name, _ := strconv.Unquote(imp.Path.Value)
					to := strings.TrimPrefix(name, module+"/")
					if slices.ContainsFunc(unknown, func(top string) bool { return inside(to, top) }) && !slices.Contains(exceptions, to) {
						t.Errorf("%s imports %s, but has to work from outside", path, name)
					}
				}
			}
		}
	}
	if files < 30 {
		t.Errorf("only %d files were looked at", files)
	}
}

// TestAllowed makes sure that the test above can fail.
func TestAllowed(t *testing.T) {
	for _, c := range []struct {
		from, to string
		want     bool
	}{
		{"", "store", true},
		{"server", "sentinel", true},
		{"sentinel", "server", false},
		{"sentinel", "server/network", true},
		{"manager/control", "manager/host", true},
		{"manager/cluster", "manager/control", false},
		{"manager/control", "manager/rest", false},
		{"metrics", "internal/process", false},
		{"store", "fsm", true},
		{"node", "transport/peer", true},
		{"node", "transport", false},
		{"node/forward", "node", false},
		{"fsm", "store", false},
		{"fsm/keyspace", "fsm", false},
		{"fsm", "fsm/rdb", true},
		{"fsm/keyspace", "slots/hashslot", true},
		{"fsm", "slots", false},
		{"slots", "fsm", true},
		{"resp", "command", false},
		{"security", "command", true},
		{"command", "", false},
		{"transport", "transport/peer", true},
		{"transport/peer", "transport", false},
		{"store/log", "store", true},
		{"store", "store/log", true},
		{"unheard/of", "resp", false},
		{"test/cluster", "store", true},
		{"store", "test/cluster", false},
	} {
		if got := allowed(c.from, c.to); got != c.want {
			t.Errorf("%q may import %q: %v, want %v", c.from, c.to, got, c.want)
		}
	}
}

// TestDocsNameExistingFiles checks that each Go file that a doc.go mentions by its bare name exists
// in that package.
func TestDocsNameExistingFiles(t *testing.T) {
	fileName := regexp.MustCompile(`[\s(]([a-z][\w*]*\.go)\b`)
	for _, dir := range packageDirs(t) {
		text, err := os.ReadFile(filepath.Join("../..", dir, "doc.go"))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			t.Fatal(err)
		}
		for _, m := range fileName.FindAllStringSubmatch(string(text), -1) {
			if files, _ := filepath.Glob(filepath.Join("../..", dir, m[1])); len(files) == 0 {
				t.Errorf("%s/doc.go mentions %s, which does not exist", dir, m[1])
			}
		}
	}
}
