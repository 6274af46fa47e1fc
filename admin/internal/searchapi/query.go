package searchapi

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/fsm/search/pipeline"
	"github.com/quorate/quorate/fsm/search/request"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/security"
)

// This file has the commands that read a search index, such as FT.SEARCH, FT.AGGREGATE and
// FT.CURSOR. node.Queries runs a query on all shards, and the handlers format the merged result.

func searchIndex(c *call) error {
	t := c.target()
	r, err := c.server.Queries.Query(c.ctx, t, node.SearchQuery, c.args.Rest, c.settings())
	if err != nil {
		return err
	}
	rows := make([]pairs, len(r.Rows))
	for i, row := range r.Rows {
		rows[i] = searchRow(r.Request, row)
	}
	c.writeRows(r.Total, rows)
	return nil
}

func searchRow(r *request.Request, row *pipeline.Row) pairs {
	p := pairs{"id", row.Key}
	if r.ScoreColumn >= 0 {
		p = append(p, "score", row.Values[r.ScoreColumn].Num)
	}
	if r.PayloadColumn >= 0 {
		p = append(p, "payload", row.Values[r.PayloadColumn])
	}
	if r.SortKeyColumn >= 0 {
		key := row.Values[r.SortKeyColumn]
		if key.Kind == expr.Number {
			key = expr.Str("#" + expr.FormatNumber(key.Num, -1))
		} else if key.Kind == expr.String {
			key.Str = "$" + key.Str
		}
		p = append(p, "sortkey", key)
	}
	if !r.NoContent {
		p = append(p, "extra_attributes", fields(r.Plan.Fields(row)))
	}
	return p
}

func aggregate(c *call) error {
	t := c.target()
	r, err := c.server.Queries.Query(c.ctx, t, node.AggregateQuery, c.args.Rest, c.settings())
	if err != nil {
		return err
	}
	maxIdle := time.Duration(c.server.Config.Current().Search.CursorMaxIdle) * time.Millisecond
	r.Recheck = c.PrefixRecheck(c.raw)
	page, err := c.server.Queries.FirstPage(r, cursorOwner(c.User()), t.Name, maxIdle)
	if err == nil {
		c.writePage(page, r.CursorCount > 0)
	}
	return err
}

func hybrid(c *call) error {
	t, start := c.target(), time.Now()
	r, err := c.server.Queries.Query(c.ctx, t, node.HybridQuery, c.args.Rest, c.settings())
	if err != nil {
		return err
	}
	rows := make([]any, len(r.Rows))
	for i, row := range r.Rows {
		rows[i] = fields(r.Plan.Fields(row))
	}
	ms := float64(time.Since(start)) / float64(time.Millisecond)
	c.write(pairs{"total_results", r.Total, "results", rows, "warnings", []any{}, "execution_time", ms})
	return nil
}

func (c *call) writePage(page node.CursorPage, withCursor bool) {
	if withCursor {
		c.Array(2)
		defer c.Int(int64(page.Cursor))
	}
	rows := make([]pairs, len(page.Rows))
	for i, row := range page.Rows {
		rows[i] = pairs{"extra_attributes", fields(row)}
	}
	c.writeRows(page.Total, rows)
}

// cursorOwner identifies the user of a cursor on all nodes. A directory user's groups can differ
// from one login to the next, so only logins with the same rules share cursors.
func cursorOwner(u *security.User) string {
	if u.IsMember() {
		return u.Name + " " + u.Rules().String()
	}
	return u.Name
}

func cursor(c *call) (err error) {
	read := node.CursorRead{User: cursorOwner(c.User()), Delete: c.args.Accept("DEL")}
	if !read.Delete && !c.args.Accept("READ") {
		return fmt.Errorf("Unknown subcommand %.40q: use READ or DEL", c.args.Text())
	}
	c.args.Text() // The ID alone identifies the cursor.
	if read.ID, err = strconv.ParseUint(c.args.Text(), 10, 64); err != nil {
		return errors.New("Bad cursor ID")
	}
	if !read.Delete && c.args.Accept("COUNT") {
		read.Count = c.args.Int(0, math.MaxInt32)
	}
	if err := c.end(); err != nil {
		return err
	}
	page, err := c.server.Queries.ReadCursor(c.ctx, read)
	if keys, denied := c.server.Queries.DeniedKeys(err); denied {
		c.LogDeniedKey(keys)
	}
	switch {
	case errors.Is(err, node.ErrNoCursor) && read.Delete:
		return errors.New("Cursor does not exist")
	case errors.Is(err, node.ErrNoCursor):
		return fmt.Errorf("%w, id: %d", err, read.ID)
	case err != nil || read.Delete:
		return c.done(err)
	default:
		c.writePage(page, true)
		return nil
	}
}

func tagVals(c *call) error {
	tags, err := c.server.Queries.TagValues(c.ctx, c.target(), c.args.Text(), c.settings())
	if err == nil {
		c.Set(len(tags))
		c.bulks(tags)
	}
	return err
}

func (c *call) explanation() (string, error) {
	x, err := c.server.Queries.Describe(c.ctx, c.target())
	if err != nil {
		return "", err
	}
	r, err := request.Search(x.Schema, c.args.Rest, c.settings())
	if err != nil {
		return "", err
	}
	return r.Query.Explain(x.Schema), nil
}

func explain(c *call) error {
	text, err := c.explanation()
	if err == nil {
		c.write(text)
	}
	return err
}

func explainLines(c *call) error {
	text, err := c.explanation()
	if err == nil {
		c.write(strings.Split(text, "\n"))
	}
	return err
}
