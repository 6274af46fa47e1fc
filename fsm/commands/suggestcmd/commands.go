package suggestcmd

import (
	"math"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/fsm/search/text"
	"github.com/quorate/quorate/rules"
)

func commands() []*call.Command {
	all := []*call.Command{
		{Write: add, Patches: true, Metered: true, Spec: command.Spec{
			Name: "FT.SUGADD", Arity: -4, Flags: command.Write | command.DenyOOM, Complexity: "O(log N)",
			Keys:    command.FirstArg(command.KeyRW | command.KeyUpdate),
			Syntax:  "key string score [INCR] [PAYLOAD payload]",
			Summary: "Adds a string to a suggestion dictionary, or changes its score.",
		}},
		{Write: del, Grows: true, Patches: true, Metered: true, Spec: command.Spec{
			Name: "FT.SUGDEL", Arity: 3, Flags: command.Write, Complexity: "O(log N)",
			Keys:    command.FirstArg(command.KeyRW | command.KeyDelete),
			Syntax:  "key string",
			Summary: "Removes a string from a suggestion dictionary.",
		}},
		{Read: get, Options: []call.Option{{Word: "TRIM", From: 3, Level: rules.SearchAsInRedis}}, Spec: command.Spec{
			Name: "FT.SUGGET", Arity: -3, Flags: command.ReadOnly, Complexity: "At most O(N) where N is the number of matches",
			Keys:    command.FirstArg(command.KeyRO | command.KeyAccess),
			Syntax:  "key prefix [FUZZY] [WITHSCORES] [WITHPAYLOADS] [MAX count] [TRIM]",
			Summary: "Returns the best completions of a prefix.",
		}},
		{Read: length, Metered: true, Spec: command.Spec{
			Name: "FT.SUGLEN", Arity: 2, Flags: command.ReadOnly, Complexity: "O(1)",
			Keys:    command.FirstArg(command.KeyRO),
			Syntax:  "key",
			Summary: "Returns the number of strings in a suggestion dictionary.",
		}},
	}
	for _, c := range all {
		c.Level, c.ACL, c.Group, c.Since = rules.Search, command.Search, "module", "8.0.0"
	}
	return all
}

// add implements FT.SUGADD. Reply: the number of strings. Without PAYLOAD, a string keeps its payload.
func add(c *call.WriteCall) {
	key, e := c.Args[1], newEntry(c.Args[2])
	d, ok := call.ModifyObject[*dictionary](c, key, objectType)
	if !ok {
		return
	}
	old := d.find(e)
	if problem := e.readArguments(c.Args[3:], old); problem != "" {
		c.Error(problem)
		return
	}
	if d == nil {
		d = &dictionary{}
		c.Put(key, keyspace.NewObjectValue(d))
	} else if old != nil {
		d.account(old, -1)
	}
	d.root = d.root.with(e)
	d.account(e, 1)
	c.Changed('d', "ft.sugadd", key)
	c.Int(int64(d.count))
}

// readArguments sets the score and payload, or returns an error reply. old may be nil.
func (e *entry) readArguments(args [][]byte, old *entry) string {
	score, ok := options.ParseNumber(string(args[0]))
	if !ok {
		return "ERR invalid score"
	}
	if old == nil {
		old = &entry{}
	}
	e.score, e.payload = score, old.payload
	for i := 1; i < len(args); i++ {
		switch {
		case call.IsWord(args[i], "INCR"):
			e.score = old.score + score
		case call.IsWord(args[i], "PAYLOAD") && i+1 < len(args):
			i++
			e.payload = string(args[i])
		default:
			return call.ErrSyntax
		}
	}
	if err := e.check(); err != nil {
		return "ERR " + err.Error()
	}
	return ""
}

// del implements FT.SUGDEL. Reply: 1 if the string has existed, and otherwise 0.
func del(c *call.WriteCall) {
	d, ok := call.ModifyObject[*dictionary](c, c.Args[1], objectType)
	if !ok {
		return
	}
	old := d.find(newEntry(c.Args[2]))
	if old != nil {
		d.root = d.root.without(old)
		d.account(old, -1)
		c.Shrunk('d', "ft.sugdel", c.Args[1], d.count)
	}
	c.Bool(old != nil)
}

// length implements FT.SUGLEN.
func length(c *call.ReadCall) {
	if d, ok := call.FindObject[*dictionary](c, c.Args[1], objectType); d != nil {
		c.Int(int64(d.count))
	} else if ok {
		c.Int(0)
	}
}

type getOptions struct {
	fuzzy, scores, payloads, trim bool
	respell                       bool // Other spellings of the prefix match too.
	limit                         int64
}

func readGetOptions(c *call.ReadCall) (o getOptions, ok bool) {
	asInRedis := c.Level().Has(rules.SearchAsInRedis)
	o.limit, o.respell, ok = 5, asInRedis, true
	for i := 3; ok && i < len(c.Args); i++ {
		switch arg := c.Args[i]; {
		case call.IsWord(arg, "FUZZY"):
			o.fuzzy = true
		case call.IsWord(arg, "WITHSCORES"):
			o.scores = true
		case call.IsWord(arg, "WITHPAYLOADS"):
			o.payloads = true
		case call.IsWord(arg, "TRIM") && asInRedis:
			o.trim = true
		case call.IsWord(arg, "MAX") && i+1 < len(c.Args):
			i++
			o.limit, ok = c.IntArgIn(i, 1, math.MaxInt32)
		default:
			c.Error(call.ErrSyntax)
			return o, false
		}
	}
	if ok && len(c.Args[2]) > maxText {
		c.Error("ERR the prefix is too long: the limit is 1024 bytes")
		return o, false
	}
	return o, ok
}

// get implements FT.SUGGET. Reply: a flat array with each string, its score and its payload.
func get(c *call.ReadCall) {
	o, ok := readGetOptions(c)
	if !ok {
		return
	}
	const shortReply = 100 // It is not worth releasing the shard's lock for.
	switch d, ok := call.FindObject[*dictionary](c, c.Args[1], objectType); {
	case !ok:
	case d == nil:
		c.Array(0)
	case o.limit <= shortReply && !o.fuzzy || !call.FinishUnlocked(c, c.Args[1], d, o.reply):
		o.reply(c, d)
	}
}

func (o getOptions) reply(c *call.ReadCall, d *dictionary) {
	found := d.root.complete(text.Lower(string(c.Args[2])), o)
	width := 1
	for _, extra := range [...]bool{o.scores, o.payloads} {
		if extra {
			width++
		}
	}
	c.Array(width * len(found))
	for _, m := range found {
		if c.BulkString(m.text); o.scores {
			c.Double([]byte(expr.FormatNumber(m.rank, -1)))
		}
		if o.payloads && m.payload == "" {
			c.Null()
		} else if o.payloads {
			c.BulkString(m.payload)
		}
	}
}
