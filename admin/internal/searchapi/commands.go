// Package searchapi implements the FT.* commands: their table entries, permissions and replies.
//
// They are server commands, not data commands, because each involves all shards, and because a query
// must never run inside a log entry. Package queries in node does the work.
package searchapi

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/fsm/search/request"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/transport"
)

// Server is what the commands need from the rest of the server.
type Server struct {
	Queries *node.Queries
	Config  *config.Config
	// SetConfig changes directives as CONFIG SET does.
	SetConfig func(s *transport.Session, pairs []string) error
	// OldRegion reports whether another region lacks the feature level for indexes.
	OldRegion func() bool
}

// An entry describes one command. Its handler writes the reply, or returns the error reply.
type entry struct {
	run      func(*call) error
	noIndex  string // The reply if the index does not exist. Client libraries match these texts.
	isolated bool   // In MULTI, the command needs writes to be paused.
	command.Spec
}

const (
	reads, writes = command.ReadOnly, command.Write
	noSuchIndex   = "NAME: no such index"
	unknownName   = "Unknown index name"
	unknownToDrop = "Unknown Index name"
	unknownTarget = "Unknown index name (or name is an alias itself)"
)

var entries = []entry{
	{run: create, Spec: command.Spec{
		Name: "FT.CREATE", Arity: -2, Flags: writes | command.DenyOOM, Summary: "Creates a search index on hashes or JSON documents.",
		Syntax:  "index [option [option ...]] SCHEMA field [field ...]",
		Differs: "See [Search](search.md) for all `FT.*` commands, and [their differences](search-reference.md#differences-from-redis).",
	}},
	{run: alter, noIndex: unknownName, Spec: command.Spec{
		Name: "FT.ALTER", Arity: -5, Flags: writes | command.DenyOOM, Summary: "Adds fields to an index.",
		Syntax: "index [SKIPINITIALSCAN] SCHEMA ADD field [field ...]",
	}},
	{run: dropIndex, noIndex: unknownToDrop, Spec: command.Spec{
		Name: "FT.DROPINDEX", Arity: -2, Flags: writes, ACL: command.Dangerous, Syntax: "index [DD]",
		Summary: "Removes an index, and optionally deletes its documents.",
	}},
	{run: drop, noIndex: unknownToDrop, Spec: command.Spec{
		Name: "FT.DROP", Arity: -2, Flags: writes, ACL: command.Dangerous, Syntax: "index [KEEPDOCS]",
		Summary: "Removes an index, and by default deletes its documents.",
	}},
	{run: aliasAdd, noIndex: unknownTarget, Spec: command.Spec{
		Name: "FT.ALIASADD", Arity: 3, Flags: writes, Syntax: "alias index", Summary: "Gives an index another name.",
	}},
	{run: aliasUpdate, noIndex: unknownTarget, Spec: command.Spec{
		Name: "FT.ALIASUPDATE", Arity: 3, Flags: writes, Syntax: "alias index", Summary: "Creates an alias, or moves it to another index.",
	}},
	{run: aliasDel, Spec: command.Spec{Name: "FT.ALIASDEL", Arity: 2, Flags: writes, Syntax: "alias", Summary: "Removes an alias."}},
	{run: aliasList, noIndex: noSuchIndex, Spec: command.Spec{
		Name: "FT.ALIASLIST", Arity: 2, Flags: reads, Syntax: "index", Summary: "Returns the aliases of an index.",
	}},
	{run: list, Spec: command.Spec{
		Name: "FT._LIST", Arity: 1, Flags: reads, Summary: "Returns the names of the database's indexes.",
		Differs: "It is not in the ACL category `@admin`.",
	}},
	{run: definitions, Spec: command.Spec{
		Name: "FT._DEFINITIONS", Arity: 1, Flags: reads, Summary: "Returns the arguments and aliases of all indexes of all databases.",
		Differs: "This command is specific to Quorate. `quorate restore` uses it.",
	}},
	{run: info, noIndex: unknownName, Spec: command.Spec{
		Name: "FT.INFO", Arity: 2, Flags: reads, Syntax: "index", Summary: "Returns the definition and state of an index.",
	}},
	{run: searchIndex, noIndex: noSuchIndex, isolated: true, Spec: command.Spec{
		Name: "FT.SEARCH", Arity: -3, Flags: reads, Syntax: "index query [option [option ...]]",
		Summary: "Returns the documents that match a query.",
	}},
	{run: aggregate, noIndex: noSuchIndex, isolated: true, Spec: command.Spec{
		Name: "FT.AGGREGATE", Arity: -3, Flags: reads, Syntax: "index query [option [option ...]]",
		Summary: "Groups, transforms and sorts the documents that match a query.",
	}},
	{run: hybrid, noIndex: noSuchIndex, isolated: true, Spec: command.Spec{
		Name: "FT.HYBRID", Arity: -7, Flags: reads, Syntax: "index SEARCH query VSIM field vector [option [option ...]]",
		Summary: "Ranks documents by both text relevance and vector similarity.",
	}},
	{run: synUpdate, noIndex: unknownName, Spec: command.Spec{
		Name: "FT.SYNUPDATE", Arity: -4, Flags: writes, Syntax: "index group [SKIPINITIALSCAN] term [term ...]",
		Summary: "Adds words to a group of synonyms.",
	}},
	{run: synDump, noIndex: unknownName, Spec: command.Spec{
		Name: "FT.SYNDUMP", Arity: 2, Flags: reads, Syntax: "index", Summary: "Returns the synonym groups of each word.",
	}},
	{run: tagVals, noIndex: unknownName, isolated: true, Spec: command.Spec{
		Name: "FT.TAGVALS", Arity: 3, Flags: reads, ACL: command.Dangerous, Syntax: "index field",
		Summary: "Returns the distinct values of a tag field.",
	}},
	{run: cursor, Spec: command.Spec{
		Name: "FT.CURSOR", Arity: -4, Flags: reads, Syntax: "<READ | DEL> index cursor [COUNT count]",
		Summary: "Reads or deletes a cursor of FT.AGGREGATE.",
	}},
	{run: explain, noIndex: noSuchIndex, Spec: command.Spec{
		Name: "FT.EXPLAIN", Arity: -3, Flags: reads, Syntax: "index query [option [option ...]]", Summary: "Shows how a query is parsed.",
	}},
	{run: explainLines, noIndex: noSuchIndex, Spec: command.Spec{
		Name: "FT.EXPLAINCLI", Arity: -3, Flags: reads, Syntax: "index query [option [option ...]]",
		Summary: "Shows how a query is parsed, as a list of lines.",
	}},
	{run: configure, Spec: command.Spec{
		Name: "FT.CONFIG", Arity: -3, Flags: command.Admin, Syntax: "<GET | SET> option [value]",
		Summary: "Reads or changes the search directives by their older names.",
	}},
}

// Commands returns the table entries. server is called for each command.
func Commands(server func() Server) (all []*transport.Command) {
	for _, e := range entries {
		c := &transport.Command{Spec: e.Spec, Run: func(s *transport.Session, args [][]byte) { e.serve(server(), s, args) }}
		c.Flags, c.ACL = c.Flags|command.NoScript, c.ACL|command.Search
		c.Group, c.Since, c.Complexity = "module", "8.0.0", "Depends on the index and the number of shards."
		if e.isolated {
			c.Isolate = func(s *transport.Session) (func() error, error) {
				if err := checkLevel(s, e.Name); err != nil {
					return nil, err
				}
				return server().Queries.Isolate(s.Context())
			}
		}
		all = append(all, c)
	}
	return all
}

// maxCommandBytes bounds what is parsed and sent to every shard. Each argument counts 16 bytes more.
const maxCommandBytes = 32 << 20

// A call is one run of a command.
type call struct {
	*transport.Session
	server Server
	ctx    context.Context
	raw    [][]byte
	args   options.Reader // After the name of the command.
	denied []string       // The prefixes for which the last permission check has failed.
}

func checkLevel(s *transport.Session, name string) error {
	if refusal := s.NeedsLevel(name, rules.Search); refusal != "" {
		return errors.New(refusal)
	}
	return nil
}

func (e *entry) serve(server Server, s *transport.Session, args [][]byte) {
	ctx, cancel := context.WithCancel(s.Context())
	defer cancel()
	if e.Flags.Has(reads) {
		defer time.AfterFunc(disconnectPoll, func() { cancelOnDisconnect(ctx, cancel, s) }).Stop()
	}
	c := &call{Session: s, server: server, ctx: ctx, raw: args}
	err := errors.Join(checkLevel(s, e.Name), c.copyArgs())
	if err == nil {
		err = e.run(c)
	}
	switch {
	case errors.Is(err, node.ErrNoIndex):
		s.ModuleError(strings.Replace(e.noIndex, "NAME", fmt.Sprintf("%.256s", args[1]), 1))
	case err != nil:
		if c.denied != nil {
			s.LogDeniedPrefixes(c.denied)
		}
		s.ModuleError(strings.ReplaceAll(err.Error(), "\n", "; "))
	}
}

const disconnectPoll = 250 * time.Millisecond

// cancelOnDisconnect returns when ctx ends.
func cancelOnDisconnect(ctx context.Context, cancel func(), s *transport.Session) {
	for !s.Disconnected() {
		select {
		case <-ctx.Done():
			return
		case <-time.After(disconnectPoll):
		}
	}
	cancel()
}

func (c *call) copyArgs() error {
	const overhead = 16
	size := 0
	for _, arg := range c.raw[1:] {
		if size += len(arg) + overhead; size > maxCommandBytes {
			return fmt.Errorf("ERR the arguments of a search command can add up to %d MiB", maxCommandBytes>>20)
		}
		c.args.Rest = append(c.args.Rest, string(arg))
	}
	return nil
}

// end returns the error in the arguments, if there is one or some are left.
func (c *call) end() error {
	if c.args.More() {
		c.args.Keyword()
		c.args.Unknown()
	}
	return c.args.Err
}

// target reads the name of the index. The user must be allowed to read all keys that it can cover.
func (c *call) target() node.IndexTarget {
	return node.IndexTarget{DB: c.DB(), Name: c.args.Text(), Isolated: c.InTransaction(), Authorize: c.authorizer(false)}
}

func (c *call) authorizer(deletes bool) func(*schema.Schema) error {
	return func(s *schema.Schema) error {
		switch c.denied = s.Prefixes; {
		case c.MayUsePrefixes(c.raw, s.Prefixes, deletes):
			c.denied = nil
			return nil
		case deletes:
			return errors.New("NOPERM User does not have the required permissions to delete all keys with the prefixes of the index")
		}
		return errors.New("NOPERM User does not have the required permissions to query the index: it must be able to read all keys with its prefixes")
	}
}

func (c *call) settings() request.Settings {
	s := &c.server.Config.Current().Search
	return request.Settings{
		Dialect: int(s.Dialect), TimeoutMs: int(s.Timeout), MinPrefix: int(s.MinPrefix),
		MaxExpansions: int(s.MaxExpansions), MaxResults: int(s.MaxResults), Seed: rand.Uint64(),
		MaxAggregateResults: int(s.MaxAggregateResults),
	}
}

// done replies OK unless there is an error.
func (c *call) done(err error) error {
	if err == nil {
		c.OK()
	}
	return err
}

func (c *call) bulks(list []string) {
	for _, s := range list {
		c.BulkString(s)
	}
}
