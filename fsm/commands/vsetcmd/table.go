package vsetcmd

import (
	"cmp"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// Family lists the commands and the type of vector sets. The flag Fast follows our costs, not those
// of Redis, because a script is charged the size of the whole set for each command without it.
var Family = call.Family{Types: []*keyspace.ObjectType{objectType}, Commands: complete([]*call.Command{
	{Write: add, Spec: command.Spec{
		Name: "VADD", Arity: -5, Flags: command.Write | command.DenyOOM | command.Fast,
		Complexity: "O(log N)",
		Syntax: "key [REDUCE dim] <FP32 blob | VALUES num value [value ...]> element [CAS] " +
			"[NOQUANT | Q8 | BIN] [EF effort] [SETATTR attributes] [M numlinks]",
		Summary: "Adds an element to a vector set, or replaces its vector.",
		Differs: "The first EF applies to the whole set. Vectors must be finite.",
	}},
	{Write: remove, Spec: command.Spec{
		Name: "VREM", Arity: 3, Flags: command.Write | command.Fast,
		Complexity: "O(log N)",
		Syntax:     "key element",
		Summary:    "Removes an element from a vector set.",
	}},
	{Write: setAttributes, Spec: command.Spec{
		Name: "VSETATTR", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast,
		Complexity: "O(log N)",
		Syntax:     "key element attributes",
		Summary:    "Sets or removes the JSON attributes of an element.",
		Differs:    "It is refused when memory is full.",
	}},
	{Read: similar, AvoidsLog: true, Spec: command.Spec{
		Name: "VSIM", Arity: -4, Flags: command.ReadOnly,
		Complexity: "O(log N) with the graph, and O(N) for an exact search",
		Syntax: "key <ELE element | FP32 blob | VALUES num value [value ...]> [WITHSCORES] [WITHATTRIBS] " +
			"[COUNT count] [EPSILON delta] [EF effort] [FILTER expression] [FILTER-EF effort] [TRUTH] [NOTHREAD]",
		Summary: "Returns the elements that are most similar to a vector or an element.",
		Differs: "Ties are ordered by name. Scores may differ in their last digits.",
	}},
	{Read: links, AvoidsLog: true, Spec: command.Spec{
		Name: "VLINKS", Arity: -3, Flags: command.ReadOnly,
		Complexity: "O(log N) with the graph, and O(N) for an exact search",
		Syntax:     "key element [WITHSCORES]",
		Summary:    "Returns the neighbors of an element.",
		Differs:    "It returns one layer with the M nearest elements, not the links of the graph.",
	}},
	{Read: cardinality, Spec: command.Spec{
		Name: "VCARD", Arity: 2, Flags: command.ReadOnly | command.Fast,
		Complexity: "O(1)",
		Syntax:     "key",
		Summary:    "Returns the number of elements in a vector set.",
	}},
	{Read: dimension, Spec: command.Spec{
		Name: "VDIM", Arity: 2, Flags: command.ReadOnly | command.Fast,
		Complexity: "O(1)",
		Syntax:     "key",
		Summary:    "Returns the dimension of the stored vectors.",
	}},
	{Read: embedding, Spec: command.Spec{
		Name: "VEMB", Arity: -3, Flags: command.ReadOnly | command.Fast,
		Complexity: "O(log N)",
		Syntax:     "key element [RAW]",
		Summary:    "Returns the stored vector of an element.",
	}},
	{Read: getAttributes, Spec: command.Spec{
		Name: "VGETATTR", Arity: 3, Flags: command.ReadOnly | command.Fast,
		Complexity: "O(log N)",
		Syntax:     "key element",
		Summary:    "Returns the JSON attributes of an element.",
	}},
	{Read: info, Spec: command.Spec{
		Name: "VINFO", Arity: 2, Flags: command.ReadOnly | command.Fast,
		Complexity: "O(1)",
		Syntax:     "key",
		Summary:    "Returns the settings and size of a vector set.",
		Differs:    "max-level and hnsw-max-node-uid are derived from the size, and vset-uid is 0.",
	}},
	{Read: isMember, Spec: command.Spec{
		Name: "VISMEMBER", Arity: 3, Flags: command.ReadOnly | command.Fast, Since: "8.2.0",
		Complexity: "O(log N)",
		Syntax:     "key element",
		Summary:    "Reports whether an element is in a vector set.",
	}},
	{Read: randomMember, Spec: command.Spec{
		Name: "VRANDMEMBER", Arity: -2, Flags: command.ReadOnly,
		Complexity: "O(log N) for each returned element",
		Syntax:     "key [count]",
		Summary:    "Returns random elements of a vector set.",
	}},
	{Read: listRange, Seeks: true, Spec: command.Spec{
		Name: "VRANGE", Arity: -4, Flags: command.ReadOnly, Since: "8.4.0",
		Complexity: "O(log N + M) where M is the number of returned elements",
		Syntax:     "key start end [count]",
		Summary:    "Returns the elements in a lexicographical range.",
	}},
})}

// complete fills in what all entries share.
func complete(all []*call.Command) []*call.Command {
	for _, c := range all {
		c.Level, c.Group, c.Since = rules.VectorSets, "module", cmp.Or(c.Since, "8.0.0")
		c.Keys = command.FirstArg(command.KeyRO | command.KeyAccess)
		if c.Write != nil {
			c.Keys = command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyUpdate)
			c.Patches = true
		}
	}
	return all
}
