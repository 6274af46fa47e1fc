package main

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// A mutation is a change at one place in a file.
type mutation struct {
	// id depends on the package, the function, the changed text and the kind of change. Edits to
	// other functions do not affect it.
	id string
	// statement identifies the statement that is changed, by the id of its first mutation.
	statement string
	file      *sourceFile
	line      int
	original  string // The changed code, on one line.
	effect    string

	// The following fields place the switch in the file. Positions are byte offsets.
	call       string
	start, end int
	operator   [2]int // The operator that is replaced, if any.
	order      int    // A mutation has a lower order than those that it encloses.
}

// String describes the mutation on one line.
func (m *mutation) String() string {
	original := []rune(m.original)
	if len(original) > 120 {
		original = append(original[:117], []rune("...")...)
	}
	return fmt.Sprintf("%s %s:%d: `%s`: %s", m.id, m.file.name, m.line, string(original), m.effect)
}

// mutations returns all possible mutations of a package.
func (p *sourcePackage) mutations() (all []*mutation) {
	occurrences := map[string]int{}
	statements := map[ast.Stmt]string{}
	offset := func(pos token.Pos) int { return p.set.Position(pos).Offset }
	for _, file := range p.files {
		for _, d := range file.syntax.Decls {
			finder{p.info}.walk(d, func(s ast.Stmt, c change) {
				m := &mutation{
					file: file, line: p.set.Position(c.node.Pos()).Line, effect: c.effect,
					call: c.call, start: offset(c.node.Pos()), end: offset(c.node.End()), order: len(all),
				}
				if b, ok := c.node.(*ast.BinaryExpr); ok && c.replaces {
					m.operator = [2]int{offset(b.OpPos), offset(b.OpPos) + len(b.Op.String())}
				}
				m.original = string(bytes.Join(bytes.Fields(file.text[m.start:m.end]), []byte(" ")))
				key := digest(p.dir, functionName(d), m.call, m.original)
				occurrences[key]++
				m.id = digest(key, occurrences[key])[:10]
				statements[s] = cmp.Or(statements[s], m.id)
				m.statement = statements[s]
				all = append(all, m)
			})
		}
	}
	return all
}

// functionName returns the name of a function with its receiver, or "" for another declaration.
func functionName(d ast.Decl) string {
	f, ok := d.(*ast.FuncDecl)
	switch {
	case !ok:
		return ""
	case f.Recv == nil:
		return f.Name.Name
	}
	return types.ExprString(f.Recv.List[0].Type) + "." + f.Name.Name
}

// digest returns a hash of values in hexadecimal.
func digest(values ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, values...))
	return hex.EncodeToString(sum[:])
}

// draw returns mutations of n different statements, or of all if there are fewer. Every statement
// is equally likely, and so is every mutation of a drawn statement.
//
// It ranks them by a hash instead of using a random generator, so that a seed keeps drawing almost
// the same mutations while the code changes, and so that a larger draw contains a smaller one.
func draw(all []*mutation, seed uint64, n int) []*mutation {
	ranks := map[*mutation]string{}
	for _, m := range all {
		ranks[m] = digest(seed, "statement", m.statement) + digest(seed, "mutation", m.id)
	}
	ranked := slices.SortedFunc(slices.Values(all), func(a, b *mutation) int {
		return strings.Compare(ranks[a], ranks[b])
	})
	ranked = slices.CompactFunc(ranked, func(a, b *mutation) bool { return a.statement == b.statement })
	return ranked[:min(n, len(ranked))]
}
