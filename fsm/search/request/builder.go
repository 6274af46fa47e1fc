package request

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/fsm/search/pipeline"
	"github.com/quorate/quorate/fsm/search/query"
	"github.com/quorate/quorate/fsm/search/schema"
)

// This file builds the plan of a search query: the columns of its rows, and the steps that process
// them, such as FILTER and SORTBY. A property is the name of a column, such as @price. A column is
// marked Early if a step that runs in the shards reads it. Shards load such columns for every
// match, and the others only for the rows that they return.

const (
	maxColumns = 2048
	maxSteps   = 128
)

var errColumns = fmt.Errorf("Too many properties: a query can have %d", maxColumns)

// A builder adds columns and steps to a plan, and resolves the names of properties.
type builder struct {
	*pipeline.Plan
	r      *options.Reader // Receives errors.
	schema *schema.Schema
	names  map[string]int

	loadsAll, grouped bool
}

// hidden adds a column without a name.
func (b *builder) hidden(c pipeline.Column) int {
	if len(b.Columns) == maxColumns {
		b.r.Fail(errColumns)
		return 0
	}
	b.Columns = append(b.Columns, c)
	return len(b.Columns) - 1
}

// show adds a column to the reply, in place of an earlier one with the same name.
func (b *builder) show(c pipeline.Column) int {
	column := b.hidden(c)
	if old, ok := b.names[c.Name]; ok && slices.Contains(b.Output, old) {
		b.Output[slices.Index(b.Output, old)] = column
	} else {
		b.Output = append(b.Output, column)
	}
	b.names[c.Name] = column
	return column
}

// use records that the next step reads a column.
func (b *builder) use(column int) int {
	if b.r.Err == nil {
		c := &b.Columns[column]
		c.Early, c.Operand = c.Early || b.Distributed(), true
	}
	return column
}

func (b *builder) add(step pipeline.Step) { b.Steps = append(b.Steps, step) }

func (b *builder) addDistances(q *query.Query) {
	for _, v := range q.Vectors {
		if _, taken := b.names[v.Name]; taken || v.Name != "" && b.schema.Field(v.Name) != nil {
			b.r.Failf("Property `%.80s` already exists in schema or query: give the distance another name", v.Name)
		}
		c := pipeline.Column{Name: v.Name, Source: pipeline.Distance, Vector: v}
		if v == q.KNN {
			by := []pipeline.Order{{Column: b.use(b.show(c))}}
			b.add(pipeline.Step{Arrange: &pipeline.Arrange{By: by, Count: v.K, Selects: true}})
		} else if v.Name != "" {
			b.show(c)
		}
	}
}

// stored describes an item of RETURN or LOAD.
func (b *builder) stored(s selection) (c pipeline.Column) {
	switch old, ok := b.names[s.name]; {
	case ok && b.Columns[old].Source.IsScore():
		c = b.Columns[old]
	case s.name == schema.KeyProperty:
		c.Source = pipeline.Key
	default:
		c.Source = pipeline.Stored
		c.Location, c.Field = b.schema.Resolve(b.r, s.name)
	}
	c.Name, c.Early = cmp.Or(s.as, s.name), false
	return c
}

func (b *builder) loadAll() {
	if !b.loadsAll {
		b.Output, b.loadsAll = append(b.Output, b.hidden(pipeline.Column{Source: pipeline.Document})), true
	}
}

func sortKey(f *schema.Field) pipeline.Column {
	return pipeline.Column{Name: f.Name, Source: pipeline.SortKey, Location: f.Location, Field: f}
}

// property returns the column of a name that the next step reads. A field of the schema is loaded on
// demand.
func (b *builder) property(name string) int {
	name = strings.TrimPrefix(name, "@")
	column, known := b.names[name]
	switch f := b.schema.Field(name); {
	case known:
	case !b.grouped && (name == schema.KeyProperty || b.loadsAll && (f != nil || !b.schema.JSON)):
		column = b.show(b.stored(selection{name: name}))
	case !b.grouped && f != nil:
		column = b.show(sortKey(f))
	default:
		b.r.Failf("Property `%.80s` not loaded nor in schema", name)
	}
	return b.use(column)
}
