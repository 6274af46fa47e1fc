package remote

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Table is a text table in Redis Enterprise's layout, because scripts split rows at the offsets of
// the column headers. Each column is as wide as its longest cell, plus one space.
type Table struct {
	Title   string
	Columns []string
	Rows    [][]string
}

// Write writes the table.
func (t *Table) Write(w io.Writer) error {
	lines := append([][]string{t.Columns}, t.Rows...)
	wide := make([]int, len(t.Columns))
	for i, cells := range lines {
		lines[i] = make([]string, len(cells))
		for j, cell := range cells {
			cell = Clean(cell)
			lines[i][j] = cell
			wide[j] = max(wide[j], utf8.RuneCountInString(cell))
		}
	}
	var b strings.Builder
	if t.Title != "" {
		b.WriteString(t.Title + ":\n")
	}
	for _, cells := range lines {
		var line strings.Builder
		for j, cell := range cells {
			line.WriteString(cell)
			line.WriteString(strings.Repeat(" ", wide[j]-utf8.RuneCountInString(cell)+1))
		}
		b.WriteString(strings.TrimRight(line.String(), " ") + "\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// Sort orders the rows by the named columns (see compare). It fails if a column does not exist.
func (t *Table) Sort(columns ...string) error {
	var by []int
	for _, name := range columns {
		i := slices.Index(t.Columns, strings.ToUpper(name))
		if i < 0 {
			return fmt.Errorf("cannot sort by unknown column %s: expected one of %s", Clean(name), strings.Join(t.Columns, ", "))
		}
		by = append(by, i)
	}
	slices.SortStableFunc(t.Rows, func(a, b []string) int {
		for _, i := range by {
			if n := compare(a[i], b[i]); n != 0 {
				return n
			}
		}
		return 0
	})
	return nil
}

// compare orders strings lexically, or numerically if they differ only in a trailing number, so
// that db:2 precedes db:10.
func compare(a, b string) int {
	headA, headB := strings.TrimRight(a, "0123456789"), strings.TrimRight(b, "0123456789")
	if headA == headB {
		n, _ := strconv.Atoi(a[len(headA):])
		m, _ := strconv.Atoi(b[len(headB):])
		return n - m
	}
	return strings.Compare(a, b)
}

// Clean makes text safe to print on a terminal by escaping unprintable characters, which could move
// the cursor or change colors.
func Clean(text string) string {
	if strings.IndexFunc(text, func(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }) < 0 {
		return text
	}
	quoted := strconv.Quote(text)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}
