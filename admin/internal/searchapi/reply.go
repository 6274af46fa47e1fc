package searchapi

import (
	"fmt"

	"github.com/quorate/quorate/fsm/search/expr"
)

// This file encodes the replies of the search commands (FT.*). A handler can build a reply as
// nested Go values, which are then written in the client's protocol, RESP2 or RESP3. A call is one
// running command, together with its client's session.

// pairs and fields alternate between names and values, and are written as maps.
type (
	pairs  []any
	fields []expr.Value
)

func writeAll[T any](c *call, items []T) {
	for _, item := range items {
		c.write(item)
	}
}

// write writes a tree of values.
func (c *call) write(v any) {
	switch v := v.(type) {
	case string:
		c.BulkString(v)
	case int:
		c.Int(int64(v))
	case int64:
		c.Int(v)
	case float64:
		c.Double([]byte(expr.FormatNumber(v, -1)))
	case expr.Value:
		c.writeValue(v)
	case pairs:
		c.Map(len(v) / 2)
		writeAll(c, v)
	case fields:
		c.Map(len(v) / 2)
		for _, item := range v[:len(v)&^1] {
			c.writeValue(item)
		}
	case []any:
		c.Array(len(v))
		writeAll(c, v)
	case []string:
		c.Array(len(v))
		c.bulks(v)
	default:
		panic(fmt.Sprintf("searchapi: cannot write a %T", v))
	}
}

func (c *call) writeValue(v expr.Value) {
	switch {
	case v.Absent():
		c.Null()
	case v.Kind == expr.List:
		c.Array(len(v.Items))
		writeAll(c, v.Items)
	default:
		c.BulkString(v.Text())
	}
}

// writeRows writes a result. RESP2 has only the values of the rows, in one flat array.
func (c *call) writeRows(total int64, rows []pairs) {
	var items, none []any
	if c.Proto == 2 {
		items = append(items, total)
		for _, row := range rows {
			for i := 1; i < len(row); i += 2 {
				items = append(items, row[i])
			}
		}
		c.write(items)
		return
	}
	for _, row := range rows {
		items = append(items, append(row, "values", none))
	}
	c.write(pairs{"attributes", none, "format", "STRING", "results", items, "total_results", total, "warning", none})
}
