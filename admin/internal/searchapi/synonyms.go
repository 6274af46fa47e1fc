package searchapi

import (
	"fmt"
	"maps"
	"slices"
)

// This file implements FT.SYNUPDATE and FT.SYNDUMP, which extend and list the synonym groups of a
// search index: sets of words that match each other in queries. The groups are part of the index's
// definition, which is replicated to every shard in the catalog.

// maxGroupBytes and maxSynonyms apply to one FT.SYNUPDATE. The catalog limits the total.
const maxGroupBytes, maxSynonyms = 128, 10_000

func synUpdate(c *call) error {
	t, group := c.target(), c.args.Text()
	c.args.Accept("SKIPINITIALSCAN")
	switch words := c.args.Rest; {
	case len(group) > maxGroupBytes:
		return fmt.Errorf("ERR the name of a synonym group can have %d bytes", maxGroupBytes)
	case len(words) == 0 || len(words) > maxSynonyms || slices.Contains(words, ""):
		return fmt.Errorf("ERR FT.SYNUPDATE needs 1 to %d terms, none of which is empty", maxSynonyms)
	default:
		return c.done(c.server.Queries.AddSynonyms(c.ctx, t, group, words))
	}
}

func synDump(c *call) error {
	x, err := c.server.Queries.Describe(c.ctx, c.target())
	if err != nil {
		return err
	}
	groups := x.Schema.Synonyms().Groups
	c.Map(len(groups))
	for _, word := range slices.Sorted(maps.Keys(groups)) {
		c.write(word)
		c.write(groups[word])
	}
	return nil
}
