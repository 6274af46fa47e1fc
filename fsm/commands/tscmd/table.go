package tscmd

import (
	"cmp"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/timeseries"
	"github.com/quorate/quorate/rules"
)

const (
	reads   = command.KeyRO | command.KeyAccess
	updates = command.KeyRW | command.KeyUpdate
	grows   = command.Write | command.DenyOOM

	policySyntax = "<BLOCK | FIRST | LAST | MIN | MAX | SUM>"
	alterSyntax  = "[RETENTION milliseconds] [CHUNK_SIZE size] [DUPLICATE_POLICY " + policySyntax + "] " +
		"[IGNORE maxtimediff maxvaldiff] [LABELS label value [label value ...]]"
	createSyntax = "[ENCODING <COMPRESSED | UNCOMPRESSED>] " + alterSyntax

	perChunk = "O(N) where N is the number of chunks"
	perRule  = "O(M) for a sample in order, where M is the number of compaction rules"
)

var bothKeys = []command.KeySpec{{Flags: updates | command.KeyAccess, Pos: 1, Last: 1, Step: 1}}

var table = []*call.Command{
	{Write: create, Patches: true, Spec: command.Spec{
		Name: "TS.CREATE", Arity: -2, Flags: grows, Keys: command.FirstArg(command.KeyRW | command.KeyInsert),
		Syntax: "key " + createSyntax, Summary: "Creates a time series.",
		Differs: "See [Time series](timeseries.md#differences-from-redis) for all `TS.*` commands.",
	}},
	{Write: alter, Patches: true, Spec: command.Spec{
		Name: "TS.ALTER", Arity: -2, Flags: grows, Keys: command.FirstArg(updates),
		Syntax: "key " + alterSyntax, Summary: "Changes the settings or labels of a time series.",
	}},
	{Write: add, Log: logAdd, Patches: true, Metered: true, WritesLinks: true, Spec: command.Spec{
		Name: "TS.ADD", Arity: -4, Flags: grows, Keys: command.FirstArg(updates), Complexity: perRule,
		Syntax:  "key timestamp value [ON_DUPLICATE " + policySyntax + "] " + createSyntax,
		Summary: "Adds a sample to a time series, which is created if it is missing.",
	}},
	{Write: madd, Metered: true, WritesLinks: true, Divisible: 3, Spec: command.Spec{
		Name: "TS.MADD", Arity: -4, Flags: grows, Keys: []command.KeySpec{{Flags: updates, Pos: 1, Last: -1, Step: 3}},
		Syntax: "key timestamp value [key timestamp value ...]", Complexity: perRule,
		Summary: "Adds samples to existing time series.",
	}},
	incrementCommand("TS.INCRBY", 1, "Adds a sample that is higher than the newest one by a given amount."),
	incrementCommand("TS.DECRBY", -1, "Adds a sample that is lower than the newest one by a given amount."),
	{Write: del, Grows: true, Patches: true, WritesLinks: true, Spec: command.Spec{
		Name: "TS.DEL", Arity: 4, Flags: command.Write, Keys: command.FirstArg(command.KeyRW | command.KeyDelete),
		Syntax: "key from to", Complexity: perChunk, Summary: "Deletes the samples between two timestamps.",
	}},
	{Write: createRule, WritesLinks: true, Spec: command.Spec{
		Name: "TS.CREATERULE", Arity: -6, Flags: grows, Keys: bothKeys,
		Syntax: "source destination AGGREGATION aggregator duration [alignment]", Summary: "Creates a compaction rule.",
	}},
	{Write: deleteRule, Spec: command.Spec{
		Name: "TS.DELETERULE", Arity: 3, Flags: command.Write, Keys: bothKeys,
		Syntax: "source destination", Summary: "Deletes a compaction rule.",
	}},
	{Write: apply, Patches: true, Spec: command.Spec{
		Name: "TS._APPLY", Arity: -4, Flags: grows, Keys: command.FirstArg(updates | command.KeyAccess),
		Syntax: "key <PUT | DEL | HEADER | CHUNKS> data [data ...]", Complexity: perChunk,
		Summary: "Changes one time series without running its compaction rules.",
		Differs: "This command is specific to Quorate. Replication and `quorate restore` use it.",
	}},
	{Read: get, Metered: true, ReadsLinks: true, ByPattern: hasLatest, Spec: command.Spec{
		Name: "TS.GET", Arity: -2, Flags: command.ReadOnly, Keys: command.FirstArg(reads),
		Syntax: "key [LATEST]", Summary: "Returns the newest sample of a time series.",
	}},
	rangeCommand("TS.RANGE", false, "Returns or aggregates the samples in a range, oldest first."),
	rangeCommand("TS.REVRANGE", true, "Returns or aggregates the samples in a range, newest first."),
	{Read: info, ReadsLinks: true, ByPattern: func([][]byte) bool { return true }, Spec: command.Spec{
		Name: "TS.INFO", Arity: -2, Flags: command.ReadOnly, Keys: command.FirstArg(reads),
		Syntax: "key [DEBUG]", Complexity: perChunk, Summary: "Returns the settings and statistics of a time series.",
	}},
}

func incrementCommand(name string, sign float64, summary string) *call.Command {
	write := func(c *call.WriteCall) { increment(c, sign, strings.ToLower(name)) }
	return &call.Command{Write: write, Log: logIncrement, Patches: true, Metered: true, WritesLinks: true, Spec: command.Spec{
		Name: name, Arity: -3, Flags: grows, Keys: command.FirstArg(updates), Complexity: perRule,
		Syntax: "key amount [TIMESTAMP timestamp] " + createSyntax, Summary: summary,
	}}
}

func rangeCommand(name string, reverse bool, summary string) *call.Command {
	read := func(c *call.ReadCall) { readRange(c, reverse) }
	return &call.Command{Read: read, Seeks: true, ReadsLinks: true, ByPattern: hasLatest, Spec: command.Spec{
		Name: name, Arity: -4, Flags: command.ReadOnly, Keys: command.FirstArg(reads),
		Syntax: "key " + timeseries.RangeSyntax, Summary: summary,
		Complexity: "O(N) where N is the number of samples in the range",
	}}
}

// commands fills in what all entries share.
func commands() []*call.Command {
	all := append(queryCommands(), table...)
	for _, c := range all {
		c.Level, c.ACL, c.Group, c.Since = max(c.Level, rules.TimeSeries), command.TimeSeries, "module", "8.0.0"
		c.Complexity = cmp.Or(c.Complexity, "O(1)")
	}
	return all
}
