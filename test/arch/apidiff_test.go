package arch

import (
	"cmp"
	"go/constant"
	"go/token"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
)

// This file compares two source trees with apidiff.
//
// apidiff compares one package at a time, and identifies the types of other packages by their
// import paths. It would therefore reject a type that has moved and left an alias, and could not
// tell whether that type has kept its fields and methods. Within one package, it does follow
// aliases. Each tree is therefore presented as a single package, with names such as "fsm.Unit".

// These prefixes make a name in the merged package exported or unexported.
const exportedPrefix, unexportedPrefix = "API·", "api·"

var (
	privatePath = regexp.MustCompile(`/(internal|test)(/|$)`)
	// decoration matches what apidiff and the prefixes add to a name, as in "PATH.(*API·p.T[E]).M".
	decoration = regexp.MustCompile(`^\S*?(API|api)·|^` + importPrefix + `|\[.*\]|[(*)]`)
)

// A change is a difference between the exported names of two trees.
type change struct {
	name       string // For example "fsm", "fsm.Unit" or "fsm.Unit.Part".
	what       string // apidiff's description.
	compatible bool
}

// compareTrees returns the changes outside internal and test directories, sorted by name. It
// modifies the types of both trees, so a tree can be compared only once.
func compareTrees(t *testing.T, before, after *sourceTree) (changes []change) {
	oldNames, newNames := before.exported(), after.exported()
	// The older tree may have errors, because it may import a module that is no longer required.
	if wrong := slices.Concat(after.outer.errors, after.errors); len(wrong) > 0 {
		t.Fatalf("the source has %d type errors, the first is: %v", len(wrong), wrong[0])
	}
	released := typeNames(oldNames)
	for _, c := range apidiff.Changes(before.merge(oldNames, released), after.merge(newNames, released)).Changes {
		name, what, _ := strings.Cut(c.Message, ": ")
		changes = append(changes, change{
			name:       withoutPrefixes(decoration.ReplaceAllString(name, "")),
			what:       withoutPrefixes(what),
			compatible: c.Compatible,
		})
	}
	slices.SortStableFunc(changes, func(a, b change) int { return strings.Compare(a.name, b.name) })
	return slices.Compact(changes)
}

var withoutPrefixes = strings.NewReplacer(exportedPrefix, "", unexportedPrefix, "").Replace

// exported returns the package-level objects that other modules can use, by "DIRECTORY.NAME". Each
// package is represented by a constant that is named after its directory and holds its name.
func (s *sourceTree) exported() map[string]types.Object {
	objects := map[string]types.Object{}
	for _, importPath := range slices.DeleteFunc(slices.Sorted(maps.Keys(s.files)), privatePath.MatchString) {
		pkg, _ := s.Import(importPath) // It cannot fail for a package that has files.
		dir := strings.TrimPrefix(importPath, importPrefix)
		objects[dir] = types.NewConst(token.NoPos, pkg, dir, types.Typ[types.UntypedString], constant.MakeString(pkg.Name()))
		for _, name := range pkg.Scope().Names() {
			if token.IsExported(name) {
				objects[dir+"."+name] = pkg.Scope().Lookup(name)
			}
		}
	}
	return objects
}

// typeNames returns the names of the types among objects, with the aliases last.
func typeNames(objects map[string]types.Object) []string {
	var defined, aliases []string
	for _, name := range slices.Sorted(maps.Keys(objects)) {
		if o, ok := objects[name].(*types.TypeName); ok && o.IsAlias() {
			aliases = append(aliases, name)
		} else if ok {
			defined = append(defined, name)
		}
	}
	return append(defined, aliases...)
}

// merge returns one package that declares all objects.
func (s *sourceTree) merge(objects map[string]types.Object, released []string) *types.Package {
	merged := types.NewPackage("", "merged")
	s.moveTypes(merged, s.visibleTypes(objects, released))
	for name, o := range objects {
		name = exportedPrefix + name
		switch o := o.(type) {
		case *types.Const:
			merged.Scope().Insert(types.NewConst(o.Pos(), merged, name, o.Type(), o.Val()))
		case *types.Var:
			merged.Scope().Insert(types.NewVar(o.Pos(), merged, name, o.Type()))
		case *types.Func:
			merged.Scope().Insert(types.NewFunc(o.Pos(), merged, name, o.Signature()))
		case *types.TypeName:
			t := o.Type()
			if alias, ok := t.(*types.Alias); ok && alias.TypeParams().Len() > 0 {
				if target, ok := types.Unalias(t).(*types.Named); ok {
					t = target.Origin() // apidiff would take a generic alias for an instance.
				}
			}
			merged.Scope().Insert(types.NewTypeName(o.Pos(), merged, name, t))
		}
	}
	return merged
}

// visibleTypes names the types of this tree whose members are part of the interface. A type gets
// the first of the released names that denotes it, wherever it is defined now. A type that is
// embedded in a visible type is visible too.
func (s *sourceTree) visibleTypes(objects map[string]types.Object, released []string) map[*types.TypeName]string {
	names := map[*types.TypeName]string{}
	var queue []*types.Named
	add := func(t types.Type, name string) {
		if p, ok := types.Unalias(t).(*types.Pointer); ok && name == "" {
			t = p.Elem()
		}
		named, ok := types.Unalias(t).(*types.Named)
		if !ok {
			return
		}
		if o := named.Origin().Obj(); names[o] == "" && o.Pkg() != nil && s.files[o.Pkg().Path()] != nil {
			names[o] = cmp.Or(name, unexportedPrefix+strings.TrimPrefix(o.Pkg().Path(), importPrefix)+"."+o.Name())
			queue = append(queue, named)
		}
	}
	for _, name := range released {
		if o, ok := objects[name].(*types.TypeName); ok {
			add(o.Type(), exportedPrefix+name)
		}
	}
	for i := 0; i < len(queue); i++ {
		if fields, ok := queue[i].Underlying().(*types.Struct); ok {
			for f := range fields.Fields() {
				if f.Embedded() {
					add(f.Type(), "")
				}
			}
		}
	}
	return names
}

// moveTypes makes the visible types belong to the package merged, under the given names. It gives
// all other types of this tree one name in another package, so that they are interchangeable and
// their members can change freely.
func (s *sourceTree) moveTypes(merged *types.Package, visible map[*types.TypeName]string) {
	// go/types cannot rename a type, so its name is overwritten.
	move := func(o *types.TypeName, pkg *types.Package, name string) {
		*o = *types.NewTypeName(o.Pos(), pkg, name, o.Type())
	}
	private := types.NewPackage("private", "private")
	for _, t := range s.definedTypes() {
		if name := visible[t.Obj()]; name != "" {
			move(t.Obj(), merged, name)
		} else {
			move(t.Obj(), private, "type")
		}
	}
	// apidiff would ignore the type arguments of another package's type, such as iter.Seq.
	for _, t := range s.outer.definedTypes() {
		if o := t.Obj(); t.TypeParams().Len() > 0 {
			move(o, merged, unexportedPrefix+o.Pkg().Name()+"."+o.Name())
		}
	}
}

// definedTypes returns the types that the imported packages of this tree define.
func (s *sourceTree) definedTypes() (defined []*types.Named) {
	for _, pkg := range s.packages {
		for _, name := range pkg.Scope().Names() {
			if o, ok := pkg.Scope().Lookup(name).(*types.TypeName); ok {
				if t, ok := o.Type().(*types.Named); ok {
					defined = append(defined, t)
				}
			}
		}
	}
	return defined
}
