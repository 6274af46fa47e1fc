package jsoncmd

import (
	"cmp"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/rules"
)

// Every write also counts as an access, because a filter can reveal the document's content.
const (
	reads   = command.KeyRO | command.KeyAccess
	updates = command.KeyRW | command.KeyAccess | command.KeyUpdate
	deletes = command.KeyRW | command.KeyAccess | command.KeyDelete
)

func commands() []*call.Command {
	return complete([]*call.Command{
		{Read: get, Seeks: true, Spec: command.Spec{
			Name: "JSON.GET", Arity: -2, Flags: command.ReadOnly,
			Keys:    command.FirstArg(reads),
			Syntax:  "key [INDENT indent] [NEWLINE newline] [SPACE space] [path [path ...]]",
			Summary: "Returns the values at one or more paths as JSON text.",
		}},
		{Read: mget, Seeks: true, Spec: command.Spec{
			Name: "JSON.MGET", Arity: -3, Flags: command.ReadOnly,
			Keys:    []command.KeySpec{{Flags: reads, Pos: 1, Last: -2, Step: 1}},
			Syntax:  "key [key ...] path",
			Summary: "Returns the values at a path in several documents.",
		}},
		{Read: respForm, Seeks: true, Spec: command.Spec{
			Name: "JSON.RESP", Arity: -2, Flags: command.ReadOnly,
			Keys:    command.FirstArg(reads),
			Syntax:  "key [path]",
			Summary: "Returns the values at a path as nested RESP replies.",
		}},
		{Read: typeOf, Seeks: true, Spec: command.Spec{
			Name: "JSON.TYPE", Arity: -2, Flags: command.ReadOnly,
			Keys:    command.FirstArg(reads),
			Syntax:  "key [path]",
			Summary: "Returns the types of the values at a path.",
		}},
		{Write: set, Needs: needs, MayNeed: mayNeed, Seeks: true, Spec: command.Spec{
			Name: "JSON.SET", Arity: -4, Flags: command.Write | command.DenyOOM,
			Keys:    command.FirstArg(updates),
			Syntax:  "key path value [NX | XX] [FPHA <FP16 | BF16 | FP32 | FP64>]",
			Summary: "Creates a document, or sets the values at a path.",
		}},
		{Write: mset, Needs: msetNeeds, Split: splitMset, Seeks: true, Spec: command.Spec{
			Name: "JSON.MSET", Arity: -4, Flags: command.Write | command.DenyOOM,
			Keys:    []command.KeySpec{{Flags: updates, Pos: 1, Last: -1, Step: 3}},
			Syntax:  "key path value [key path value ...]",
			Summary: "Atomically sets values in one or more documents.",
		}},
		{Write: merge, Needs: needs, MayNeed: mayNeed, Seeks: true, Spec: command.Spec{
			Name: "JSON.MERGE", Arity: 4, Flags: command.Write | command.DenyOOM,
			Keys:    command.FirstArg(updates),
			Syntax:  "key path value",
			Summary: "Applies a JSON merge patch to the values at a path.",
		}},
		{Write: del, InPlace: namesRoot, Seeks: true, Spec: command.Spec{
			Name: "JSON.DEL", Arity: -2, Flags: command.Write,
			Keys:    command.FirstArg(deletes),
			Syntax:  "key [path]",
			Summary: "Deletes the values at a path.",
		}},
		{Write: del, InPlace: namesRoot, Seeks: true, Spec: command.Spec{
			Name: "JSON.FORGET", Arity: -2, Flags: command.Write,
			Keys:    command.FirstArg(deletes),
			Syntax:  "key [path]",
			Summary: "Deletes the values at a path, like JSON.DEL.",
		}},
		{Write: clearValues, Seeks: true, Spec: command.Spec{
			Name: "JSON.CLEAR", Arity: -2, Flags: command.Write,
			Keys:    command.FirstArg(deletes),
			Syntax:  "key [path]",
			Summary: "Empties the arrays and objects at a path, and sets numbers to 0.",
		}},
		{Write: toggle, Seeks: true, Spec: command.Spec{
			Name: "JSON.TOGGLE", Arity: 3, Flags: command.Write,
			Keys:    command.FirstArg(updates),
			Syntax:  "key path",
			Summary: "Inverts the Boolean values at a path.",
		}},
		{Write: addition.run, Seeks: true, Spec: command.Spec{
			Name: "JSON.NUMINCRBY", Arity: 4, Flags: command.Write,
			Keys:    command.FirstArg(updates),
			Syntax:  "key path value",
			Summary: "Adds a number to the numbers at a path.",
		}},
		{Write: multiplication.run, Seeks: true, Spec: command.Spec{
			Name: "JSON.NUMMULTBY", Arity: 4, Flags: command.Write,
			Keys:    command.FirstArg(updates),
			Syntax:  "key path value",
			Summary: "Multiplies the numbers at a path by a number.",
		}},
		{Write: exponentiation.run, Seeks: true, Spec: command.Spec{
			Name: "JSON.NUMPOWBY", Arity: 4, Flags: command.Write,
			Keys:    command.FirstArg(updates),
			Syntax:  "key path value",
			Summary: "Raises the numbers at a path to a power.",
		}},
		{Write: strAppend, Needs: needs, MayNeed: mayNeed, Spec: command.Spec{
			Name: "JSON.STRAPPEND", Arity: -3, Flags: command.Write | command.DenyOOM,
			Keys:    command.FirstArg(updates),
			Syntax:  "key [path] value",
			Summary: "Appends to the strings at a path.",
		}},
		{Read: strLen, Spec: command.Spec{
			Name: "JSON.STRLEN", Arity: -2, Flags: command.ReadOnly,
			Keys:    command.FirstArg(reads),
			Syntax:  "key [path]",
			Summary: "Returns the lengths in bytes of the strings at a path.",
		}},
		{Write: arrAppend, Needs: needs, MayNeed: mayNeed, Seeks: true, Spec: command.Spec{
			Name: "JSON.ARRAPPEND", Arity: -4, Flags: command.Write | command.DenyOOM,
			Keys:    command.FirstArg(updates),
			Syntax:  "key path value [value ...]",
			Summary: "Appends elements to the arrays at a path.",
		}},
		{Write: arrInsert, Needs: needs, MayNeed: mayNeed, Seeks: true, Spec: command.Spec{
			Name: "JSON.ARRINSERT", Arity: -5, Flags: command.Write | command.DenyOOM,
			Keys:    command.FirstArg(updates),
			Syntax:  "key path index value [value ...]",
			Summary: "Inserts elements into the arrays at a path.",
		}},
		{Write: arrPop, Seeks: true, Spec: command.Spec{
			Name: "JSON.ARRPOP", Arity: -2, Flags: command.Write,
			Keys:    command.FirstArg(deletes),
			Syntax:  "key [path [index]]",
			Summary: "Removes and returns an element of each array at a path.",
		}},
		{Write: arrTrim, Seeks: true, Spec: command.Spec{
			Name: "JSON.ARRTRIM", Arity: 5, Flags: command.Write,
			Keys:    command.FirstArg(deletes),
			Syntax:  "key path start stop",
			Summary: "Trims the arrays at a path to a range of elements.",
		}},
		{Read: arrIndex, Spec: command.Spec{
			Name: "JSON.ARRINDEX", Arity: -4, Flags: command.ReadOnly,
			Keys:    command.FirstArg(reads),
			Syntax:  "key path value [start [stop]]",
			Summary: "Returns the first position of a value in each array at a path.",
		}},
		{Read: arrLen, Seeks: true, Spec: command.Spec{
			Name: "JSON.ARRLEN", Arity: -2, Flags: command.ReadOnly,
			Keys:    command.FirstArg(reads),
			Syntax:  "key [path]",
			Summary: "Returns the lengths of the arrays at a path.",
		}},
		{Read: objKeys, Seeks: true, Spec: command.Spec{
			Name: "JSON.OBJKEYS", Arity: -2, Flags: command.ReadOnly,
			Keys:    command.FirstArg(reads),
			Syntax:  "key [path]",
			Summary: "Returns the member names of the objects at a path.",
		}},
		{Read: objLen, Seeks: true, Spec: command.Spec{
			Name: "JSON.OBJLEN", Arity: -2, Flags: command.ReadOnly,
			Keys:    command.FirstArg(reads),
			Syntax:  "key [path]",
			Summary: "Returns the number of members of each object at a path.",
		}},
		{Spec: command.Spec{
			Name: "JSON.DEBUG", Arity: -2, Complexity: "That of the subcommand.",
			Summary: "Inspects how a document is stored.",
		}, Sub: []*call.Command{
			{Read: debugMemory, Spec: command.Spec{
				Name: "MEMORY", Arity: -3, Flags: command.ReadOnly,
				Keys:    []command.KeySpec{{Flags: reads, Pos: 2, Step: 1}},
				Syntax:  "key [path]",
				Summary: "Estimates the memory in bytes of the values at a path.",
			}},
			{Read: debugHelp, Spec: command.Spec{
				Name: "HELP", Arity: 2, Flags: command.Loading | command.Stale, Complexity: "O(1)",
				Summary: "Lists the subcommands.",
			}},
		}},
	})
}

// complete fills in what all entries share. Since is the first version of Redis that includes JSON.
func complete(all []*call.Command) []*call.Command {
	for _, c := range all {
		c.Level, c.ACL, c.Group, c.Since = rules.JSON, command.JSON, "module", "8.0.0"
		c.Complexity = cmp.Or(c.Complexity, "O(N) where N is the size of the values that are visited or written")
		if c.Write != nil {
			c.Rewrites, c.Grows = rewrites, true
		}
		if c.Needs != nil {
			c.Allocates = allocates
		}
		complete(c.Sub)
	}
	return all
}
