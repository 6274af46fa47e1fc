package query

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/quorate/quorate/fsm/search/schema"
)

// Explain describes how a query was parsed, for FT.EXPLAIN.
func (q *Query) Explain(s *schema.Schema) string {
	e := &explainer{}
	for _, f := range s.Fields {
		if f.Type == schema.Text {
			e.textFields++
		}
	}
	if v := q.KNN; v != nil {
		e.block(fmt.Sprintf("VECTOR K=%d @%.80s AS %.80s", v.K, v.Field.Name, v.Name), func() { e.node(q.Root) })
	} else {
		e.node(q.Root)
	}
	return e.String()
}

type explainer struct {
	strings.Builder
	depth, textFields int
}

// line adds a line, unless the text is already longer than anybody would read.
func (e *explainer) line(format string, args ...any) {
	if e.Len() > MaxBytes {
		return
	}
	e.WriteString(strings.Repeat("  ", e.depth) + fmt.Sprintf(format, args...) + "\n")
	if e.Len() > MaxBytes {
		e.WriteString("...\n")
	}
}

func (e *explainer) block(title string, body func()) {
	e.line("%s {", title)
	e.depth++
	body()
	e.depth--
	e.line("}")
}

var titles = map[Op]string{And: "INTERSECT", Or: "UNION", Not: "NOT", Optional: "OPTIONAL", Keys: "IDS"}

func (e *explainer) node(n *Node) {
	parts := func() {
		for _, child := range n.Children {
			e.node(child)
		}
		for _, p := range n.Patterns {
			e.pattern("", p)
		}
	}
	switch n.Op {
	case Nothing:
		e.line("<empty>")
	case Everything:
		e.line("<WILDCARD>")
	case Word:
		if len(n.Patterns) == 1 {
			e.pattern(e.modifier(n.Fields), n.Patterns[0])
		} else {
			e.block(e.modifier(n.Fields)+"SYNONYMS", parts)
		}
	case Tags:
		e.block("TAG:@"+n.Field.Name, parts)
	case Range:
		e.line("NUMERIC {%s <= @%s <= %s}", formatBound(n.Min), n.Field.Name, formatBound(n.Max))
	case Radius:
		e.line("GEO %s:{%f,%f --> %f m}", n.Field.Name, n.Circle.Center.Longitude, n.Circle.Center.Latitude, n.Circle.Radius)
	case IsMissing:
		e.line("ISMISSING{%s}", n.Field.Name)
	case VectorRange:
		e.line("VECTOR {@%s within %g}", n.Vector.Field.Name, n.Vector.Radius)
	default:
		title := titles[n.Op]
		if n.Op == And && (n.Slop >= 0 || n.InOrder) {
			title += fmt.Sprintf(" slop=%d inorder=%t", n.Slop, n.InOrder)
		}
		e.block(title, parts)
	}
}

// formatBound uses six decimals, as Redis does, unless that would hide an exclusive bound.
func formatBound(x float64) string {
	text := strconv.FormatFloat(x, 'f', 6, 64)
	if rounded, _ := strconv.ParseFloat(text, 64); rounded != x {
		return strconv.FormatFloat(x, 'g', -1, 64)
	}
	return text
}

func (e *explainer) modifier(fields []*schema.Field) string {
	if len(fields) == e.textFields || e.Len() > MaxBytes {
		return ""
	}
	names := make([]string, len(fields))
	for i, f := range fields {
		names[i] = f.Name
	}
	return "@" + strings.Join(names, "|") + ":"
}

var patternFormats = map[Match]string{
	Exact: "%s%s", Prefix: "%sPREFIX{%s*}", Suffix: "%sSUFFIX{*%s}", Infix: "%sINFIX{*%s*}",
	Wildcard: "%sWILDCARD{%s}", Fuzzy: "%sFUZZY{%s}",
}

func (e *explainer) pattern(modifier string, p Pattern) {
	if p.Match != Stemmed {
		e.line(patternFormats[p.Match], modifier, p.Text)
		return
	}
	e.block(modifier+"UNION", func() {
		e.line("%s%s", modifier, p.Text)
		e.line("%s+%s(expanded)", modifier, p.Stem)
	})
}
