package fmath

import (
	"encoding/binary"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"hash/fnv"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestChecksum pins the bits of about a million results. It must pass unchanged on every platform:
//
//	GOARCH=arm64 go test -exec qemu-aarch64 -run Checksum
//	GOAMD64=v3 go test -run Checksum
//	GODEBUG=cpu.fma=off,cpu.sse41=off go test -run Checksum
//
// A new checksum means that replicas running different releases can diverge.
func TestChecksum(t *testing.T) {
	want := map[string]uint64{
		"pow":   0xf4e2abf3fb639d4a,
		"exp":   0xa56c3a15111c9ad2,
		"log":   0x760e19540ce3f444,
		"log10": 0x87a252b38ceafb34,
		"sin":   0xd6f268b84352872d,
		"cos":   0x3f278ae56bcd929d,
		"tan":   0xfc65ac5bb0130acc,
		"asin":  0x67ba12a7ec1ed355,
		"acos":  0xfd4baf315b19747b,
		"atan":  0x5fcf9caa651970a8,
		"atan2": 0xc7a9b0f65d526c18,
		"sinh":  0xe740b314404e2c09,
		"cosh":  0x35cdfd235a69e653,
		"tanh":  0xf6f522d8c8a15eea,
		"sqrt":  0x474284978e0b353a,
		"fmod":  0xb692e4276808cab8,
		"ldexp": 0x213fcd93dde4b2f8,
	}
	for _, f := range functions {
		h, s := fnv.New64a(), source{1}
		var buf [8]byte
		record := func(x, y float64) {
			binary.LittleEndian.PutUint64(buf[:], math.Float64bits(f.call(x, y)))
			h.Write(buf[:])
		}
		for _, x := range specials() {
			for _, y := range specials() {
				record(x, y)
			}
		}
		for range 15000 {
			record(f.ordinary(&s))
			record(f.wide(&s))
			record(float64(s.integer(-100, 100)), float64(s.integer(-40, 40)))
			record(math.Float64frombits(s.next()), math.Float64frombits(s.next()))
		}
		if got := h.Sum64(); got != want[f.name] {
			t.Errorf("checksum of %s = %#016x, want %#016x", f.name, got, want[f.name])
		}
	}
}

// exactlySpecified lists the functions of package math that have only one correct result.
var exactlySpecified = []string{
	"Abs", "Copysign", "FMA", "Float64bits", "Float64frombits", "Floor", "Frexp", "Inf", "IsNaN",
	"RoundToEven", "Signbit", "Sqrt",
}

// TestSourceIsPortable rejects products that the compiler may fuse, and inexact functions of
// package math. Either could change so few results that TestChecksum misses it.
func TestSourceIsPortable(t *testing.T) {
	fset := token.NewFileSet()
	files, info := typeCheck(t, fset)
	wrapped := map[ast.Expr]bool{}
	visit := func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			if info.Types[n.Fun].IsType() {
				wrapped[n.Args[0]] = true
			}
		case *ast.BinaryExpr:
			if (n.Op == token.MUL || n.Op == token.QUO) && isFloatVariable(info.Types[n]) && !wrapped[n] {
				t.Errorf("%s: wrap %s in float64(...)", fset.Position(n.Pos()), types.ExprString(n))
			}
		case *ast.AssignStmt:
			if (n.Tok == token.MUL_ASSIGN || n.Tok == token.QUO_ASSIGN) && isFloatVariable(info.Types[n.Lhs[0]]) {
				t.Errorf("%s: replace %s with an expression in float64(...)", fset.Position(n.Pos()), n.Tok)
			}
		case *ast.SelectorExpr:
			f, ok := info.Uses[n.Sel].(*types.Func)
			if ok && f.Pkg().Path() == "math" && !slices.Contains(exactlySpecified, f.Name()) {
				t.Errorf("%s: math.%s may differ between platforms", fset.Position(n.Pos()), f.Name())
			}
		}
		return true
	}
	for _, file := range files {
		ast.Inspect(file, visit)
	}
}

func isFloatVariable(v types.TypeAndValue) bool {
	return v.Value == nil && v.Type == types.Typ[types.Float64]
}

// typeCheck parses and checks the package without its tests.
func typeCheck(t *testing.T, fset *token.FileSet) (files []*ast.File, info *types.Info) {
	names, _ := filepath.Glob("*.go")
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(fset, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	info = &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}}
	config := types.Config{Importer: importer.ForCompiler(fset, "gc", exportData)}
	if _, err := config.Check("fmath", fset, files, info); err != nil || len(files) == 0 {
		t.Fatalf("check %d files: %v", len(files), err)
	}
	return files, info
}

// exportData opens the compiled form of a standard package. The default importer cannot find it in
// a test that was built with -trimpath.
func exportData(path string) (io.ReadCloser, error) {
	name, err := exec.Command("go", "list", "-export", "-f", "{{.Export}}", path).Output()
	if err != nil {
		return nil, err
	}
	return os.Open(strings.TrimSpace(string(name)))
}
