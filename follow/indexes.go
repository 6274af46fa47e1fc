package follow

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/internal/indexedit"
	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/rules"
)

// This file copies the definitions of search indexes (FT.CREATE) from an external Redis server that
// this server replicates with REPLICAOF.
//
// Redis stores index definitions in its RDB file in an undocumented layout, so a full synchronization
// reads them with commands. Later changes arrive in the stream. Both enter the log in the same entry
// as the replication offset, so a new primary neither misses nor repeats one.

// takesIndexes reports whether the feature level allows definitions in a stream's entries.
func (s *session) takesIndexes() bool { return s.g.Startup.Level().Has(rules.RedisModules) }

// readIndexes adds the server's indexes to f. Redis has them only in database 0.
func (f *file) readIndexes(ask query, warn func(string, ...any)) error {
	list, err := ask("FT._LIST")
	if err != nil {
		return err
	}
	if list.Kind != respclient.Array {
		warn("cannot list the primary's search indexes", "reply", fmt.Sprintf("%.200s", list.Text))
		return nil
	}
	complete := true
	for _, name := range texts(list) {
		var replies [3]respclient.Reply
		for i, word := range []string{"FT.INFO", "FT.SYNDUMP", "FT.ALIASLIST"} {
			if replies[i], err = ask(word, name); err != nil {
				return err
			}
		}
		x, err := describedIndex(name, replies[0], replies[1], replies[2])
		if err = cmp.Or(err, indexedit.CheckSize(append(f.indexes, x))); err != nil {
			// Earlier releases imported the keys of such a server, so this must not refuse it.
			warn("skipping an unsupported search index", "index", fmt.Sprintf("%.80s", name), "reason", fmt.Sprintf("%.200s", err))
			continue
		}
		f.indexes = append(f.indexes, x)
		complete = complete && replies[2].Kind == respclient.Array
	}
	if !complete {
		warn("cannot list the aliases of the primary's search indexes, which needs FT.ALIASLIST of Redis 8.10: " +
			"run FT.ALIASUPDATE on the primary for each alias to replicate it")
	}
	f.listedIndexes = true
	return nil
}

// describedIndex builds a definition from the replies to FT.INFO, FT.SYNDUMP and FT.ALIASLIST.
func describedIndex(name string, info, synonyms, aliases respclient.Reply) (x catalog.Index, err error) {
	x = catalog.Index{ID: newIndexID(), Name: name, Aliases: texts(aliases)}
	if x.Args, err = createArgs(info); err != nil {
		return x, err
	}
	if synonyms.Kind != respclient.Array {
		return x, fmt.Errorf("FT.SYNDUMP failed: %q", synonyms.Text)
	}
	for rest := synonyms.Elems; len(rest) >= 2; rest = rest[2:] {
		for _, group := range texts(rest[1]) {
			x.Synonyms = append(x.Synonyms, schema.AddSynonyms(nil, group, []string{string(rest[0].Text)})...)
		}
	}
	return x, nil
}

// newIndexID leaves room for the higher IDs that indexedit.Apply assigns.
func newIndexID() uint64 { return rand.Uint64() >> 1 }

// editIndexes ends a batch with the operation that has the effect of its FT.* commands.
func (s *session) editIndexes(b *batch) {
	if !slices.ContainsFunc(b.edits, indexedit.Edit.IsSearch) {
		return
	}
	if !s.takesIndexes() {
		s.searchWarning.Do(func() { s.f.log.Warn(command.SearchSkipped) })
		return
	}
	var old []catalog.Index
	s.g.View(func(m *fsm.Machine) { old = m.Catalog().Indexes })
	b.ops = append(b.ops, setIndexes(old, indexedit.Apply(old, b.edits, newIndexID(), b.fail)))
}

// setIndexes needs no version of the catalog, because the stream is its only writer.
func setIndexes(old, next []catalog.Index) fsm.Op {
	return fsm.SetIndexes(0, next).Describing(old, next).Op()
}
