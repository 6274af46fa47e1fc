package hllcmd

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/hyperloglog"
	"github.com/quorate/quorate/fsm/keyspace"
)

// Family contains the commands of this package.
var Family = call.Family{Commands: hyperloglogCommands}

// hyperloglogCommands treat strings as HyperLogLogs.
var hyperloglogCommands = []*call.Command{
	{Write: pfadd, Mutations: sketchMutations, Spec: command.Spec{
		Name: "PFADD", Arity: -2, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.HyperLogLog,
		Keys:  command.FirstArg(command.KeyRW | command.KeyInsert),
		Group: "hyperloglog", Since: "2.8.9", Complexity: "O(1) for each element",
		Syntax:  "key [element [element ...]]",
		Summary: "Adds elements to the HyperLogLog at a key, which is created if it is missing.",
		Differs: "If the last run of a sparse value is truncated, a write to that run fails " +
			"with `INVALIDOBJ`, whereas Redis overwrites it. Registers that were changed " +
			"before the error count as a modification for `WATCH`.",
	}},
	{Read: pfcount, Logged: &call.Command{Write: pfcountLogged, Mutations: sketchMutations, Spec: pfcountSpec}, Spec: pfcountSpec},
	{Write: pfmerge, Mutations: sketchMutations, Spec: command.Spec{
		Name: "PFMERGE", Arity: -2, Flags: command.Write | command.DenyOOM, ACL: command.HyperLogLog,
		Keys: []command.KeySpec{
			{Flags: command.KeyRW | command.KeyAccess | command.KeyInsert, Pos: 1, Step: 1},
			{Flags: command.KeyRO | command.KeyAccess, Pos: 2, Last: -1, Step: 1},
		},
		Group: "hyperloglog", Since: "2.8.9", Complexity: "O(N) where N is the number of keys, with a large constant",
		Syntax:  "destkey [sourcekey [sourcekey ...]]",
		Summary: "Merges HyperLogLogs into the one at the first key.",
	}},
	{Write: pfdebug, Mutations: sketchMutations, Spec: command.Spec{
		Name: "PFDEBUG", Arity: 3, Flags: command.Write | command.DenyOOM | command.Admin, ACL: command.HyperLogLog,
		Internal: true,
		Keys:     []command.KeySpec{{Flags: command.KeyRW | command.KeyAccess, Pos: 2, Step: 1}},
		Group:    "hyperloglog", Since: "2.8.9", Complexity: "O(1), with a large constant",
		Syntax:  "subcommand key",
		Summary: "Inspects the encoding of a HyperLogLog, or converts it to the dense encoding.",
		Differs: "`DECODE` fails if its reply would exceed `proto-max-bulk-len`.",
	}},
}

var pfcountSpec = command.Spec{
	Name: "PFCOUNT", Arity: -2, Flags: command.ReadOnly | command.MayReplicate, ACL: command.HyperLogLog,
	Keys: []command.KeySpec{
		{Flags: command.KeyRW | command.KeyAccess, Notes: "the estimate is kept in the value", Pos: 1, Last: -1, Step: 1},
	},
	Group: "hyperloglog", Since: "2.8.9", Complexity: "O(1) for one key, O(N) where N is the number of keys otherwise, with a large constant",
	Syntax:  "key [key ...]",
	Summary: "Estimates the number of distinct elements in the union of HyperLogLogs.",
	Differs: "On a `READONLY` connection to a replica, the estimate is not cached in " +
		"the value, because only a log entry can change a value.",
}

// sketch returns the HyperLogLog stored in e, or writes an error and returns nil. The caller must
// not change the bytes.
func sketch(c *call.Request, e *keyspace.Entry) []byte {
	if e.Kind() != keyspace.KindString {
		c.Error(call.ErrWrongType)
		return nil
	}
	var buf [20]byte
	if b := e.Str(buf[:]); hyperloglog.Valid(b) {
		return b
	}
	c.Error(errHLLType)
	return nil
}

// sparseMax is the length in bytes up to which a sparse HyperLogLog may grow.
func sparseMax(c *call.ReadCall) int {
	return min(c.Limits().HLLSparseMaxBytes, keyspace.MaxString)
}

// pfadd implements PFADD key [element [element ...]]. Reply: 1 if the key was created or a register
// changed, and otherwise 0. As in Redis, changes made before corruption is detected are kept.
//
// Source: Redis 7.0 docs for PFADD.
func pfadd(c *call.WriteCall) {
	key := c.Args[1]
	e := c.Modify(key)
	var b []byte
	changes := 0 // Redis counts the new key and each changed register.
	if e == nil {
		changes++
		b = hyperloglog.New()
	} else {
		if sketch(&c.Request, e) == nil {
			return
		}
		b = e.Raw(0)
	}
	var err error
	for _, element := range c.Args[2:] {
		var raised bool
		if b, raised, err = hyperloglog.Add(b, element, sparseMax(&c.ReadCall)); err != nil {
			break
		}
		if raised {
			changes++
		}
	}
	if changes > 0 && err == nil {
		hyperloglog.Invalidate(b)
	}
	if e == nil {
		c.Put(key, keyspace.NewOwnedString(b))
	} else {
		e.SetValue(keyspace.NewOwnedString(b))
	}
	switch {
	case err != nil:
		if changes > 0 {
			c.Modified(key)
		}
		c.Error(errHLLCorrupt)
	case changes > 0:
		c.Changed('$', "pfadd", key)
		c.AddChanges(changes - 1)
		c.Int(1)
	default:
		c.Int(0)
	}
}

// pfcount implements PFCOUNT key [key ...]. For a single key, Redis caches the estimate in the
// value. If that cache is stale, pfcount asks the machine to run pfcountLogged instead.
//
// Source: Redis 7.0 docs for PFCOUNT.
func pfcount(c *call.ReadCall) {
	if len(c.Args) > 2 {
		countUnion(&c.Request, c.Find)
		return
	}
	e := c.Find(c.Args[1])
	if e == nil {
		c.Int(0)
		return
	}
	b := sketch(&c.Request, e)
	if b == nil {
		return
	}
	cached, ok := hyperloglog.Cached(b)
	if ok {
		c.Int(int64(cached))
		return
	}
	n, err := hyperloglog.Count(b)
	if err != nil {
		c.Error(errHLLCorrupt)
		return
	}
	if n != cached { // An out-of-range estimate looks stale even when it is cached.
		c.RequireLog()
	}
	c.Int(int64(n))
}

// pfcountLogged implements PFCOUNT inside a log entry, where it can cache the estimate in the
// value.
func pfcountLogged(c *call.WriteCall) {
	if len(c.Args) > 2 {
		countUnion(&c.Request, c.TakeAny)
		return
	}
	key := c.Args[1]
	e := c.TakeAny(key)
	if e == nil {
		c.Int(0)
		return
	}
	b := sketch(&c.Request, e)
	if b == nil {
		return
	}
	b = e.Raw(0)
	n, ok := hyperloglog.Cached(b)
	if !ok {
		var err error
		if n, err = hyperloglog.Count(b); err != nil {
			c.Error(errHLLCorrupt)
			return
		}
		hyperloglog.Cache(b, n)
		c.Modified(key) // without an event, as in Redis
	}
	c.Int(int64(n))
}

// countUnion replies with the estimate for the union of all keys.
func countUnion(c *call.Request, find func(key []byte) *keyspace.Entry) {
	var all [hyperloglog.Registers]byte
	if _, ok := mergeSketches(c, &all, c.Args[1:], find); ok {
		c.Int(int64(hyperloglog.CountAll(&all)))
	}
}

// mergeSketches merges the HyperLogLogs at keys into all, and reports whether any is dense. ok is
// false if it has written an error.
func mergeSketches(c *call.Request, all *[hyperloglog.Registers]byte, keys [][]byte, find func(key []byte) *keyspace.Entry) (dense, ok bool) {
	for _, key := range keys {
		e := find(key)
		if e == nil {
			continue
		}
		b := sketch(c, e)
		if b == nil {
			return false, false
		}
		dense = dense || hyperloglog.EncodingOf(b) == hyperloglog.Dense
		if hyperloglog.Merge(all, b) != nil {
			c.Error(errHLLCorrupt)
			return false, false
		}
	}
	return dense, true
}

// pfmerge implements PFMERGE destkey [sourcekey [sourcekey ...]]. It raises the same event as
// PFADD. The result is dense if any input is, including the destination's old value.
//
// Source: Redis 7.0 docs for PFMERGE.
func pfmerge(c *call.WriteCall) {
	var all [hyperloglog.Registers]byte
	dense, ok := mergeSketches(&c.Request, &all, c.Args[1:], c.TakeAny)
	if !ok {
		return
	}
	key := c.Args[1]
	e := c.Modify(key)
	var b []byte
	if e == nil {
		b = hyperloglog.New()
	} else {
		b = e.Raw(0)
	}
	var err error
	if dense {
		b, err = hyperloglog.ToDense(b)
	}
	if err == nil {
		b, err = hyperloglog.RaiseAll(b, &all, sparseMax(&c.ReadCall))
	}
	if err != nil { // Not expected: mergeSketches has validated the destination.
		c.Error(errHLLCorrupt)
		return
	}
	if e == nil {
		c.Put(key, keyspace.NewOwnedString(b))
	} else {
		e.SetValue(keyspace.NewOwnedString(b))
	}
	c.Changed('$', "pfadd", key)
	c.OK()
}

// sketchMutations records an update of each HyperLogLog that a command has written.
func sketchMutations(e call.Effect, _ [][]byte) {
	e.RecordWritten(converge.Put(keyspace.KindString, nil))
}
