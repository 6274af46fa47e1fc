package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/catalog"
)

// Servers write the definitions of search indexes into their RDB files, so taking a backup needs no
// further command. A restore creates the indexes after the keys, so that indexing neither slows the
// writes nor takes the memory that they need.

func describeIndex(x catalog.Index) string { return fmt.Sprintf("%.80q in database %d", x.Name, x.DB) }

// sameIndex returns a function that compares a definition with x, apart from the aliases.
func sameIndex(x catalog.Index) func(catalog.Index) bool {
	return func(y catalog.Index) bool { return x.DB == y.DB && x.Name == y.Name && slices.Equal(x.Args, y.Args) }
}

// listIndexes returns the server's indexes. Only Quorate has the command.
func (t *topology) listIndexes(ctx context.Context) (indexes []catalog.Index, err error) {
	var list reply
	err = t.anywhere(ctx, func(c *conn) (err error) {
		list, err = c.do("FT._DEFINITIONS")
		return err
	})
	texts := func(r reply) (all []string) {
		for _, e := range r.Elems {
			all = append(all, string(e.Text))
		}
		return all
	}
	for _, r := range list.Elems {
		indexes = append(indexes, catalog.Index{DB: int(r.Field("db").Int), Name: string(r.Field("name").Text),
			Args: texts(r.Field("arguments")), Aliases: texts(r.Field("aliases"))})
	}
	return indexes, err
}

// refusedWith reports whether err is an error reply that starts with one of the prefixes.
func refusedWith(err error, prefixes ...string) bool {
	refused, ok := errors.AsType[refusal](err)
	return ok && slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(refused.text, p) })
}

// searchUnavailable reports whether err means that no user can run the command on this server.
func searchUnavailable(err error) bool {
	return refusedWith(err, "ERR unknown command", "ERR another region manages indexes") ||
		refusedWith(err, "ERR ") && strings.Contains(err.Error(), "feature level")
}

// An indexConflict is an index or alias of the server whose name the backup uses for something else.
type indexConflict struct {
	kind, name string
	db         int
	remove     string // The command that removes it.
}

// String identifies the index or alias in messages.
func (c indexConflict) String() string {
	return fmt.Sprintf("%s %.80q in database %d", c.kind, c.name, c.db)
}

func indexConflicts(existing, wanted []catalog.Index) (conflicts []indexConflict) {
	for _, x := range existing {
		if i := catalog.FindIndex(wanted, x.DB, x.Name); i >= 0 && !sameIndex(x)(wanted[i]) {
			conflicts = append(conflicts, indexConflict{"search index", x.Name, x.DB, "FT.DROPINDEX"})
			continue // Its aliases are dropped with it.
		}
		for _, alias := range x.Aliases {
			if i := catalog.FindIndex(wanted, x.DB, alias); i >= 0 && wanted[i].Name != x.Name {
				conflicts = append(conflicts, indexConflict{"index alias", alias, x.DB, "FT.ALIASDEL"})
			}
		}
	}
	return conflicts
}

// An indexPlan is what a restore will do about search indexes.
type indexPlan struct {
	create    []catalog.Index // From the backup, with the server's database numbers.
	existing  []catalog.Index // On the server.
	unlisted  error           // Why existing is unknown.
	conflicts []indexConflict
	// regionUnknown is set if the user's permissions kept checkRegion from getting an answer.
	regionUnknown bool
}

// planIndexes fills r.indexes and checks it against the server. It changes nothing there.
func (r *restoring) planIndexes(ctx context.Context) error {
	const hint = "(--no-indexes skips the backup's search indexes)"
	p := &r.indexes
	for _, x := range r.done.Contents.Indexes {
		db, ok := target(r.top, x.DB, r.o.DB)
		if !ok || r.o.NoIndexes {
			continue
		}
		if db != x.DB && r.o.DB < 0 {
			return fmt.Errorf("the backup has the search index %s, but the cluster has only database 0: "+
				"use quorate restore --db N to restore one database %s", describeIndex(x), hint)
		}
		x.DB = db
		p.create = append(p.create, x)
	}
	if len(p.create) == 0 && !r.o.Flush {
		return nil
	}
	p.existing, p.unlisted = r.top.listIndexes(ctx)
	if len(p.create) == 0 || searchUnavailable(p.unlisted) { // Redis may still have FT.CREATE.
		for _, x := range p.create {
			if !r.o.Flush && r.top.inDatabase(ctx, x.DB, "FT.INFO", x.Name) == nil {
				return fmt.Errorf("the server has the search index %s, which cannot be compared or replaced: drop it first %s", describeIndex(x), hint)
			}
		}
		return nil
	}
	if p.unlisted != nil {
		return fmt.Errorf("cannot list the server's search indexes: %w %s", p.unlisted, hint)
	}
	if !r.o.Flush {
		p.conflicts = indexConflicts(p.existing, p.create)
	}
	if !r.o.Flush && r.o.Replace {
		if err := r.compareSynonyms(ctx); err != nil {
			return err
		}
	}
	if len(p.conflicts) > 0 && !r.o.Replace {
		return fmt.Errorf("the server has the %v, but the backup defines that name differently: "+
			"pass --replace to use the backup's definition %s", p.conflicts[0], hint)
	}
	if err := r.top.anywhere(ctx, p.checkAccess); err != nil {
		return fmt.Errorf("cannot create search indexes: %w %s", err, hint)
	}
	return nil
}

// compareSynonyms adds a conflict for each index that equals the backup's except for additional
// synonyms. No command removes a synonym, so the index must be created again.
func (r *restoring) compareSynonyms(ctx context.Context) error {
	p := &r.indexes
	for _, x := range p.create {
		if !slices.ContainsFunc(p.existing, sameIndex(x)) {
			continue
		}
		var dump reply
		err := r.top.anywhere(ctx, func(c *conn) (err error) {
			if err = c.enter(x.DB); err == nil {
				dump, err = c.do("FT.SYNDUMP", x.Name)
			}
			return err
		})
		switch {
		case isRefusal(err) && !isPassing(err):
			r.show.warn("the search index %s keeps any synonyms that the backup lacks, because they cannot be listed: %v", describeIndex(x), err)
		case err != nil:
			return err
		case hasOtherSynonyms(dump, x):
			p.conflicts = append(p.conflicts, indexConflict{"search index", x.Name, x.DB, "FT.DROPINDEX"})
		}
	}
	return nil
}

// hasOtherSynonyms reports whether a reply of FT.SYNDUMP has a synonym that x lacks.
func hasOtherSynonyms(dump reply, x catalog.Index) bool {
	known := map[[2]string]bool{}
	for pairs := x.Synonyms; len(pairs) >= 2; pairs = pairs[2:] {
		known[[2]string(pairs)] = true
	}
	for words := dump.Elems; len(words) >= 2; words = words[2:] {
		for _, group := range words[1].Elems {
			if !known[[2]string{string(group.Text), string(words[0].Text)}] {
				return true
			}
		}
	}
	return false
}

// checkAccess checks the plan's databases and the user's permissions. Its commands have no effect,
// because they name no existing index and have no schema.
func (p *indexPlan) checkAccess(c *conn) error {
	unused := rand.Text()
	try := func(db int, args ...string) error {
		if err := c.enter(db); err != nil {
			return err
		}
		if _, err := c.do(args...); !isRefusal(err) || refusedWith(err, "NOPERM") {
			return err
		}
		return nil
	}
	for _, x := range p.create {
		err := try(x.DB, "FT.CREATE", unused)
		if err == nil && len(x.Aliases) > 0 {
			err = try(x.DB, "FT.ALIASADD", unused, unused)
		}
		if err == nil && len(x.Synonyms) > 0 {
			err = try(x.DB, "FT.SYNUPDATE", unused, unused, unused)
		}
		if err != nil {
			return err
		}
	}
	for _, conflict := range p.conflicts {
		if err := try(conflict.db, conflict.remove, unused); err != nil {
			return err
		}
	}
	return nil
}

// warnOfFlushedIndexes names the indexes and aliases that --flush will remove permanently. It
// prints the definitions, because they may exist nowhere else.
func (r *restoring) warnOfFlushedIndexes(ctx context.Context) {
	p := &r.indexes
	if p.unlisted != nil {
		info, _ := r.top.access.Ask(ctx, r.top.of(0), "INFO", "search") // The user may lack the permission.
		_, count, known := strings.Cut(info, "search_number_of_indexes:")
		if known && !strings.HasPrefix(count, "0") || !known && !searchUnavailable(p.unlisted) {
			r.show.warn("--flush drops any search indexes on the server, and they cannot be listed: %v", p.unlisted)
		}
	}
	for _, x := range p.existing {
		if !slices.ContainsFunc(p.create, sameIndex(x)) {
			r.show.warn("--flush drops the search index %s, and this restore does not bring it back; "+
				"its arguments to FT.CREATE were %q", describeIndex(x), x.Args)
		}
		for _, alias := range x.Aliases {
			if catalog.FindIndex(p.create, x.DB, alias) < 0 {
				r.show.warn("--flush drops the alias %.80q of the search index %s", alias, describeIndex(x))
			}
		}
	}
}

// restoreIndexes carries out as much of the plan as it can.
func (r *restoring) restoreIndexes(ctx context.Context) (failures error) {
	skips := func(err error) bool {
		if searchUnavailable(err) {
			r.show.warn("the backup's search indexes are skipped, because this server cannot create them: %v", err)
		}
		return searchUnavailable(err)
	}
	for _, c := range r.indexes.conflicts {
		err := r.top.inDatabase(ctx, c.db, c.remove, c.name)
		if skips(err) {
			return nil
		}
		// The command may have been repeated after it had taken effect.
		if err != nil && !refusedWith(err, "Unknown Index name", "Alias does not exist") {
			return fmt.Errorf("the data was restored, but the server's %v cannot be replaced: %w", c, err)
		}
		r.show.warn("dropped the server's %v, whose name the backup uses", c)
	}
	for _, x := range r.indexes.create {
		err := r.createIndex(ctx, x)
		if err == nil {
			r.done.Indexes++
			continue
		}
		if skips(err) {
			break
		}
		failures = errors.Join(failures,
			fmt.Errorf("the data was restored, but the search index %s cannot be created: %w", describeIndex(x), err))
		if isPassing(err) { // The others would time out too.
			break
		}
	}
	return failures
}

// createIndex creates an index and its aliases. A name may already exist with the same meaning.
func (r *restoring) createIndex(ctx context.Context, x catalog.Index) error {
	for i, name := range x.Names() {
		command := []string{"FT.ALIASADD", name, x.Name}
		if i == 0 {
			command = append([]string{"FT.CREATE", name}, x.Args...)
		}
		err := r.top.inDatabase(ctx, x.DB, command...)
		if err == nil {
			continue
		}
		if !isRefusal(err) || isPassing(err) {
			return err
		}
		now, _ := r.top.listIndexes(ctx) // Without a list, the refusal stands.
		if at := catalog.FindIndex(now, x.DB, name); at < 0 || !sameIndex(x)(now[at]) {
			return err
		}
	}
	return r.addSynonyms(ctx, x)
}

// addSynonyms sends one command for consecutive words of a group.
func (r *restoring) addSynonyms(ctx context.Context, x catalog.Index) (err error) {
	const maxArguments = 1000
	for pairs := x.Synonyms; len(pairs) >= 2 && err == nil; {
		group := pairs[0]
		command := []string{"FT.SYNUPDATE", x.Name, group}
		if strings.EqualFold(pairs[1], "SKIPINITIALSCAN") { // The word would be read as the option.
			command = append(command, pairs[1])
		}
		for ; len(pairs) >= 2 && pairs[0] == group && len(command) < maxArguments; pairs = pairs[2:] {
			command = append(command, pairs[1])
		}
		err = r.top.inDatabase(ctx, x.DB, command...)
	}
	return err
}
