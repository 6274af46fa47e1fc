// Package indexedit converts between FT.* commands and changes to a list of index definitions.
//
// A shard's log stores whole lists, while other servers log commands. [Apply] replays such commands
// during an import, and [Diff] describes a change for readers of the log.
package indexedit

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/search/schema"
)

// An Edit is a command that can change definitions.
type Edit struct {
	DB   int
	Args []string // Starts with the command's name.
}

// Of returns the edit for a command that another server has logged, if it is one.
func Of(db int, args [][]byte) (e Edit, ok bool) {
	search, _ := command.InSearchModule(args)
	if !search && !bytes.EqualFold(args[0], []byte("FLUSHALL")) && !bytes.EqualFold(args[0], []byte("FLUSHDB")) {
		return e, false
	}
	e.DB = db
	for _, arg := range args {
		e.Args = append(e.Args, string(arg))
	}
	return e, true
}

// IsSearch reports whether the edit is an FT.* command, as opposed to a flush.
func (e Edit) IsSearch() bool { return strings.Contains(e.Args[0], ".") }

// verb strips the prefix from the name, and the marks of internal forms such as FT._CREATEIFNX.
func (e Edit) verb() string {
	name := strings.ToUpper(e.Args[0])
	name = strings.TrimPrefix(strings.ReplaceAll(name, "_", ""), "FT.")
	return strings.TrimSuffix(strings.TrimSuffix(name, "IFNX"), "IFX")
}

// Apply returns the definitions after the edits, without modifying its argument. It calls failed for
// each edit that it cannot apply. New indexes get IDs above firstID and above all existing ones.
//
// The definitions may already include some of the edits, because a replica reads them after the
// snapshot at which its stream starts. An edit whose result exists is therefore not a failure.
func Apply(all []catalog.Index, edits []Edit, firstID uint64, failed func(command, reason string)) []catalog.Index {
	for _, x := range all {
		firstID = max(firstID, x.ID)
	}
	for _, e := range edits {
		firstID++
		next, err := e.apply(slices.Clone(all), firstID)
		if err == nil {
			err = CheckSize(next)
		}
		if err != nil {
			failed(e.Args[0], fmt.Sprintf("%.80q: %v", e.Args[min(1, len(e.Args)-1)], err))
			continue
		}
		all = next
	}
	return all
}

// CheckSize returns an error if a server cannot hold all of the definitions.
func CheckSize(all []catalog.Index) error {
	if len(all) > catalog.MaxIndexes || len(catalog.Catalog{Indexes: all}.Content()) > catalog.MaxIndexBytes {
		return fmt.Errorf("a server can have %d indexes, with definitions of %d bytes in total",
			catalog.MaxIndexes, catalog.MaxIndexBytes)
	}
	return nil
}

var (
	errCommand = errors.New("this server does not support the command")
	errNoIndex = errors.New("no such index")
)

func (e Edit) apply(all []catalog.Index, id uint64) (_ []catalog.Index, err error) {
	verb := e.verb()
	switch {
	case verb == "FLUSHALL", verb == "FLUSHDB":
		return slices.DeleteFunc(all, func(x catalog.Index) bool { return verb == "FLUSHALL" || x.DB == e.DB }), nil
	case len(e.Args) < 2:
		return nil, errCommand
	}
	name, rest := e.Args[1], e.Args[2:]
	i := catalog.FindIndex(all, e.DB, name)
	switch verb {
	case "CREATE":
		if removeAlias(all, i, name); i >= 0 && all[i].Name == name {
			all = slices.Delete(all, i, i+1)
		}
		_, err = schema.Parse(rest)
		all = append(all, catalog.Index{ID: id, DB: e.DB, Name: name, Args: rest})
	case "DROP", "DROPINDEX":
		if i >= 0 {
			all = slices.Delete(all, i, i+1)
		}
	case "ALIASDEL":
		removeAlias(all, i, name)
	case "ALIASADD", "ALIASUPDATE":
		if len(rest) != 1 {
			return nil, errCommand
		}
		removeAlias(all, i, name)
		err = addAlias(all, catalog.FindIndex(all, e.DB, rest[0]), name)
	case "ALTER":
		if i < 0 {
			return nil, errNoIndex
		}
		all[i].Args, err = extend(all[i].Args, without(rest, "SKIPINITIALSCAN", "SCHEMA", "ADD"))
	case "SYNUPDATE":
		if i < 0 || len(rest) == 0 {
			return nil, errNoIndex
		}
		all[i].Synonyms = schema.AddSynonyms(all[i].Synonyms, rest[0], without(rest[1:], "SKIPINITIALSCAN"))
	case "ADD", "SAFEADD", "DEL": // These change only keys. See command.InSearchModule.
	default:
		err = errCommand
	}
	return all, err
}

func removeAlias(all []catalog.Index, i int, alias string) {
	if i >= 0 {
		all[i].Aliases = slices.DeleteFunc(slices.Clone(all[i].Aliases), func(a string) bool { return a == alias })
	}
}

func addAlias(all []catalog.Index, i int, alias string) error {
	if i < 0 {
		return errNoIndex
	}
	if catalog.FindIndex(all, all[i].DB, alias) >= 0 {
		return errors.New("the alias is the name of an index")
	}
	all[i].Aliases = append(slices.Clip(all[i].Aliases), alias)
	return nil
}

// extend adds fields to a definition, unless it has all of them.
func extend(args, fields []string) ([]string, error) {
	old, err := schema.Parse(args)
	if err != nil {
		return nil, err
	}
	added, err := schema.Parse(append([]string{"SCHEMA"}, fields...))
	if err == nil && !slices.ContainsFunc(added.Fields, func(f *schema.Field) bool { return old.Field(f.Name) == nil }) {
		return args, nil
	}
	return schema.Extend(args, fields)
}

// without removes optional leading keywords.
func without(args []string, keywords ...string) []string {
	for _, word := range keywords {
		if len(args) > 0 && strings.EqualFold(args[0], word) {
			args = args[1:]
		}
	}
	return args
}
