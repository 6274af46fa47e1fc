package queries

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/search/schema"
)

// This file creates, changes and drops search indexes and their aliases. Their definitions are in
// the catalog, of which one shard stores the authoritative copy (the "master") and every shard has
// a copy. If that shard's answer is lost, an edit may run again after it has taken effect, so each
// one recognizes its own result. Its parameter repeated tells it that an earlier attempt may have
// succeeded.

// These texts are Redis's. Client libraries match them.
var (
	errIndexExists = errors.New("Index already exists")
	errAliasExists = errors.New("Alias already exists")
	errNoAlias     = errors.New("Alias does not exist")
)

// errSkippedKeys protects the keys that Redis would not have indexed, and so would not delete.
// Nothing records which keys are older than an index.
var errSkippedKeys = errors.New("ERR cannot delete the documents of an index that was created " +
	"with SKIPINITIALSCAN, because it also contains the keys that existed before it. " +
	"Run FT.DROPINDEX without DD, and delete the keys with DEL")

// edit changes the list of indexes. The callback gets the current list and repeated, and returns
// the new list. This node's edits run one at a time.
func (q *Queries) edit(ctx context.Context, edit func([]catalog.Index, bool) ([]catalog.Index, error)) (err error) {
	// Check the catalog before queueing. If it is unavailable, each edit would otherwise have to
	// wait for the timeouts of all edits ahead of it.
	if _, _, err := q.catalog.Master(ctx); err != nil {
		return err
	}
	q.editing <- struct{}{}
	defer func() { <-q.editing }()
	// EditIndexes keeps only the text of the callback's error, but callers compare it with
	// ErrNoIndex.
	var refusal error
	err = q.catalog.EditIndexes(ctx, func(all []catalog.Index, repeated bool) ([]catalog.Index, error) {
		all, refusal = edit(all, repeated)
		return all, refusal
	})
	if refusal != nil && err != nil && err.Error() == refusal.Error() {
		return refusal
	}
	return err
}

// check parses a definition, and authorizes the client for it.
func (t Target) check(args []string) error {
	s, err := schema.Parse(args)
	if err != nil {
		return err
	}
	return t.Authorize(s)
}

// find returns the index with a name or alias, if the client may use it.
func (t Target) find(all []catalog.Index, name string) (*catalog.Index, error) {
	i := catalog.FindIndex(all, t.DB, name)
	if i < 0 {
		return nil, ErrNoIndex
	}
	return &all[i], t.check(all[i].Args)
}

func withID(id uint64) func(catalog.Index) bool {
	return func(x catalog.Index) bool { return x.ID == id }
}

// Create implements FT.CREATE. args follow the name.
func (q *Queries) Create(ctx context.Context, t Target, args []string) error {
	if err := t.check(args); err != nil {
		return err
	}
	def := catalog.Index{ID: rand.Uint64(), DB: t.DB, Name: t.Name, Args: args}
	return q.edit(ctx, func(all []catalog.Index, _ bool) ([]catalog.Index, error) {
		switch {
		case slices.ContainsFunc(all, withID(def.ID)):
			return all, nil
		case catalog.FindIndex(all, t.DB, t.Name) >= 0:
			return nil, errIndexExists
		}
		return append(all, def), nil
	})
}

// Preserve runs flush, and then defines the indexes again that it has dropped. The import of an RDB
// file uses it to replace the keys with FLUSHALL and writes, without losing the indexes.
func (q *Queries) Preserve(ctx context.Context, flush func() error) error {
	before, err := q.List(ctx)
	if err != nil {
		return err
	}
	if err = flush(); len(before) == 0 {
		return err
	}
	return errors.Join(err, q.edit(ctx, func(all []catalog.Index, _ bool) ([]catalog.Index, error) {
		for _, x := range before {
			taken := func(name string) bool { return catalog.FindIndex(all, x.DB, name) >= 0 }
			if !taken(x.Name) {
				x.ID, x.Aliases = rand.Uint64(), slices.DeleteFunc(slices.Clone(x.Aliases), taken)
				all = append(all, x)
			}
		}
		return all, nil
	}))
}

// Alter implements FT.ALTER. fields follow SCHEMA ADD.
func (q *Queries) Alter(ctx context.Context, t Target, fields []string) error {
	var proposed []string
	return q.edit(ctx, func(all []catalog.Index, repeated bool) ([]catalog.Index, error) {
		x, err := t.find(all, t.Name)
		if err != nil || repeated && slices.Equal(x.Args[:min(len(x.Args), len(proposed))], proposed) {
			return all, err
		}
		proposed, err = schema.Extend(x.Args, fields)
		x.Args = proposed
		return all, err
	})
}

// AddSynonyms implements FT.SYNUPDATE.
func (q *Queries) AddSynonyms(ctx context.Context, t Target, group string, words []string) error {
	return q.edit(ctx, func(all []catalog.Index, _ bool) ([]catalog.Index, error) {
		x, err := t.find(all, t.Name)
		if err == nil {
			x.Synonyms = schema.AddSynonyms(x.Synonyms, group, words)
		}
		return all, err
	})
}

// Drop implements FT.DROPINDEX. It deletes the documents first, so that it can be repeated after a
// failure.
func (q *Queries) Drop(ctx context.Context, t Target, documents bool) error {
	master, refusal, err := q.catalog.Master(ctx)
	if err != nil {
		return err
	}
	if refusal != "" {
		return errors.New(refusal)
	}
	x, err := t.find(master.Indexes, t.Name)
	if err == nil && documents {
		err = q.deleteDocuments(ctx, t, x)
	}
	if err != nil {
		return err
	}
	return q.edit(ctx, func(all []catalog.Index, repeated bool) ([]catalog.Index, error) {
		if !repeated && !slices.ContainsFunc(all, withID(x.ID)) {
			return nil, ErrNoIndex
		}
		return slices.DeleteFunc(all, withID(x.ID)), nil
	})
}

// deleteDocuments deletes the keys that an index covers. It repeats the request to the shards until
// none of them reports, by a response that is not empty, that documents may be left.
func (q *Queries) deleteDocuments(ctx context.Context, t Target, x *catalog.Index) error {
	if s, err := schema.Parse(x.Args); err != nil || s.SkipInitialScan {
		return cmp.Or(err, errSkippedKeys)
	}
	more := true
	t.Name = x.Name // An alias could be moved meanwhile.
	j := &job{
		Target: t, question: question{kind: deleteAll},
		prepare: func(a *attempt) (int, error) {
			if a.ID != x.ID {
				return 0, ErrNoIndex
			}
			return ownSettings.TimeoutMs, nil
		},
		run: func(ctx context.Context, a *attempt) error {
			parts, err := a.ask(ctx)
			more = slices.ContainsFunc(parts, func(part []byte) bool { return len(part) > 0 })
			return err
		},
	}
	for more {
		if err := q.repeat(ctx, j); err != nil {
			return fmt.Errorf("UNCERTAIN some documents may have been deleted, but not the index, so repeat the command: %w", err)
		}
	}
	return nil
}

// removeAlias removes an alias from its index in all, and reports whether it has existed. The error
// is set if the client may not use that index.
func (t Target) removeAlias(all []catalog.Index, alias string) (bool, error) {
	x, err := t.find(all, alias)
	if x == nil || x.Name == alias {
		return false, nil
	}
	x.Aliases = slices.DeleteFunc(slices.Clone(x.Aliases), func(a string) bool { return a == alias })
	return true, err
}

// SetAlias implements FT.ALIASADD, and with replace FT.ALIASUPDATE.
func (q *Queries) SetAlias(ctx context.Context, t Target, alias string, replace bool) error {
	return q.edit(ctx, func(all []catalog.Index, repeated bool) ([]catalog.Index, error) {
		x, err := t.find(all, t.Name)
		switch {
		case err != nil || repeated && slices.Contains(x.Aliases, alias):
			return all, err
		case x.Name != t.Name:
			return nil, ErrNoIndex
		}
		existed, err := t.removeAlias(all, alias)
		switch {
		case existed && !replace:
			return nil, errAliasExists
		case catalog.FindIndex(all, t.DB, alias) >= 0:
			return nil, errors.New("Alias conflicts with an existing index name")
		}
		x.Aliases = append(slices.Clip(x.Aliases), alias)
		return all, err
	})
}

// DeleteAlias implements FT.ALIASDEL. The target names the alias.
func (q *Queries) DeleteAlias(ctx context.Context, t Target) error {
	return q.edit(ctx, func(all []catalog.Index, repeated bool) ([]catalog.Index, error) {
		existed, err := t.removeAlias(all, t.Name)
		if !existed && !repeated {
			err = errNoAlias
		}
		return all, err
	})
}
