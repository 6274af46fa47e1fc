package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"
	"testing"
)

const raftModule = "github.com/hashicorp/raft"

// TestRaftPrivateAccess checks that only internal/raftaccess uses unexported parts of
// hashicorp/raft, so that an upgrade of the library has one place to review.
func TestRaftPrivateAccess(t *testing.T) {
	var allowed []string
	for _, dir := range packageDirs(t) {
		found := raftPrivateAccess(parsePackage(t, dir))
		if dir == "internal/raftaccess" {
			allowed = found
		} else if len(found) > 0 {
			t.Errorf("%s can reach private parts of hashicorp/raft with %v: use internal/raftaccess", dir, found)
		}
	}
	if len(allowed) != 3 {
		t.Errorf("found only %v in internal/raftaccess: this test no longer detects all access", allowed)
	}
}

// raftPrivateAccess returns the mechanisms with which a package can reach unexported parts of the
// library. Without type information it has to be strict: a package that names the type raft.Raft
// may use neither unsafe nor reflect, except for reflect.DeepEqual. One that uses only other types
// of the library may use unsafe for its own memory, as store/wal does, but not reflect.
func raftPrivateAccess(files []*ast.File) (found []string) {
	var linkname, importsRaft, namesRaft, usesReflect, usesUnsafe bool
	for _, f := range files {
		for _, group := range f.Comments {
			linkname = linkname || slices.ContainsFunc(group.List, func(c *ast.Comment) bool {
				return strings.HasPrefix(c.Text, "//go:linkname ") && strings.Contains(c.Text, raftModule)
			})
		}
		paths := map[string]string{} // by the import's name in this file
		for _, imp := range f.Imports {
			path := strings.Trim(imp.Path.Value, `"`)
			name := path[strings.LastIndexByte(path, '/')+1:]
			if imp.Name != nil {
				name = imp.Name.Name
			}
			paths[name] = path
		}
		for n := range ast.Preorder(f) {
			sel, ok := n.(*ast.SelectorExpr)
			if !ok {
				continue
			}
			pkg, ok := sel.X.(*ast.Ident)
			if !ok {
				continue
			}
			switch name := sel.Sel.Name; paths[pkg.Name] {
			case raftModule:
				importsRaft, namesRaft = true, namesRaft || name == "Raft" || name == "NewRaft"
			case "reflect":
				usesReflect = usesReflect || name != "DeepEqual"
			case "unsafe":
				usesUnsafe = true
			}
		}
	}
	if linkname {
		found = append(found, "go:linkname")
	}
	if importsRaft && usesReflect {
		found = append(found, "reflect")
	}
	if namesRaft && usesUnsafe {
		found = append(found, "unsafe")
	}
	return found
}

// TestRaftPrivateAccessRules checks each rule on an example.
func TestRaftPrivateAccessRules(t *testing.T) {
	const head = `package p; import (lib "` + raftModule + `"; "reflect"; "unsafe")` + "\n"
	for source, want := range map[string]string{
		"//go:linkname f " + raftModule + ".min\nfunc f()":   "go:linkname",
		"//go:linkname f runtime.nanotime\nfunc f()":         "",
		"func f(r lib.Future) { reflect.ValueOf(r) }":        "reflect",
		"func f(r *lib.Raft) { reflect.DeepEqual(1, 2) }":    "",
		"func f(r *lib.Raft) { _ = unsafe.Pointer(r) }":      "unsafe",
		"func f(l lib.Log) { _ = unsafe.SliceData(l.Data) }": "",
	} {
		f, err := parser.ParseFile(token.NewFileSet(), "", head+source, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(raftPrivateAccess([]*ast.File{f}), " "); got != want {
			t.Errorf("%s: found %q, want %q", source, got, want)
		}
	}
}
