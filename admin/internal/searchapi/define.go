package searchapi

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/node"
)

// This file has the FT.* commands that create, alter, drop and list search indexes and their
// aliases. The handlers parse arguments and write replies, and node.Queries does the work.

// mayGrow returns an error if the server cannot take another index or field.
func (c *call) mayGrow() error {
	if c.server.OldRegion() {
		return errors.New("ERR indexes need feature level 7 in all regions: upgrade the other regions first")
	}
	if g := c.Router().Authority(0); g != nil && g.OutOfMemory() || headroom.Low(0) {
		return errors.New("OOM command not allowed when used memory > 'maxmemory'.")
	}
	return nil
}

func create(c *call) error {
	t := c.target()
	if err := c.mayGrow(); err != nil {
		return err
	}
	return c.done(c.server.Queries.Create(c.ctx, t, c.args.Rest))
}

func alter(c *call) error {
	t := c.target()
	if c.args.Accept("SKIPINITIALSCAN"); !c.args.Accept("SCHEMA") || !c.args.Accept("ADD") {
		return errors.New("ALTER must be followed by SCHEMA ADD")
	}
	if err := c.mayGrow(); err != nil {
		return err
	}
	return c.done(c.server.Queries.Alter(c.ctx, t, c.args.Rest))
}

func dropIndex(c *call) error { return c.dropWith(c.target(), c.args.Accept("DD")) }

func drop(c *call) error { return c.dropWith(c.target(), !c.args.Accept("KEEPDOCS")) }

func (c *call) dropWith(t node.IndexTarget, documents bool) error {
	c.args.Accept("") // Older versions of redis-py send this in place of the option.
	if err := c.end(); err != nil {
		return err
	}
	t.Authorize = c.authorizer(documents)
	return c.done(c.server.Queries.Drop(c.ctx, t, documents))
}

func aliasAdd(c *call) error {
	alias := c.args.Text()
	return c.done(c.server.Queries.SetAlias(c.ctx, c.target(), alias, false))
}

func aliasUpdate(c *call) error {
	alias := c.args.Text()
	return c.done(c.server.Queries.SetAlias(c.ctx, c.target(), alias, true))
}

func aliasDel(c *call) error { return c.done(c.server.Queries.DeleteAlias(c.ctx, c.target())) }

func aliasList(c *call) error {
	x, err := c.server.Queries.Describe(c.ctx, c.target())
	if err == nil {
		c.Set(len(x.Aliases))
		c.bulks(x.Aliases)
	}
	return err
}

func list(c *call) error {
	all, err := c.server.Queries.List(c.ctx)
	if err != nil {
		return err
	}
	var names []string
	for _, x := range all {
		if x.DB == c.DB() {
			names = append(names, x.Name)
		}
	}
	slices.Sort(names)
	c.Set(len(names))
	c.bulks(names)
	return nil
}

func definitions(c *call) error {
	if !c.MayUsePrefixes(c.raw, []string{""}, false) || c.User().Rules().LimitsDatabases() {
		return errors.New("NOPERM FT._DEFINITIONS needs the permission to read all keys of all databases")
	}
	all, err := c.server.Queries.List(c.ctx)
	if err != nil {
		return err
	}
	c.Array(len(all))
	for _, x := range all {
		c.write(pairs{"name", x.Name, "db", x.DB, "arguments", x.Args, "aliases", x.Aliases})
	}
	return nil
}
