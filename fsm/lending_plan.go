package fsm

import (
	"iter"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/slots/hashslot"
)

// A cross-shard operation runs in one coordinating shard, to which the other shards
// ("participants") transfer their values. That is avoidable if no command reads a value (NoValue),
// if commands reach only some elements (Extents), or if the participant can run them itself after
// the commit (MayStay, or "delegation"). The keys of a delegated command with several keys are
// Tied: either all their values stay with the participant, or all are transferred.
//
// A link is a key that a value names, as a time series names the destinations of its compaction
// rules. A command may use such a key although it is not among its arguments, so Links tells the
// participant to look for them (lending_links.go).
//
// This file decides, from the commands alone, which values of a cross-shard operation need not travel.
// The participant has the last word, because it knows the values (lending_prepare.go).

// maxDelegatedBytes limits the arguments of a transaction that delegates, whose entry has them twice.
const maxDelegatedBytes = 16 << 20

// Plan sets NoValue, MayStay, Tied, Links and Extents in keys, which are those of operations that
// run together. shardOf returns the shard of a key. It requires rules.Delegation.
func Plan(keys []NeededKey, ops []*Op, shardOf func(key []byte) uint32) {
	links := slices.ContainsFunc(ops, (*Op).followsLinks)
	// If an operation locks all keys, a trial run on copies (discover.go) has already found its
	// linked keys, and their values are transferred.
	foreseen, promising := links && ops[0].LocksAllKeys(), false
	for i := range keys {
		keys[i].Links = links && !foreseen
	}
	for _, op := range ops {
		// The arguments do not tell how a script or a SORT with patterns uses the keys. The
		// commands of a bundle (region_bundles.go) are only placeholders. Neither can be planned.
		if op.has(reachesAnyKey) || op.Bundles() {
			return
		}
		if len(ops) == 1 && op.has(concernsAllKeys) && !op.writesLinks() && !op.ReadsLinks() {
			skipUnread(keys, op)
		}
		if op.argumentBytes() > maxDelegatedBytes {
			return
		}
		promising = promising || op.Tx != nil || op.has(func(c *Command, _ [][]byte) bool { return c.Extents != nil }) ||
			slices.ContainsFunc(op.Also, func(k NeededKey) bool { return k.Extents != nil })
	}
	// Only a transaction can delegate, and only a command with Extents can use part of a value.
	if !promising || foreseen {
		return
	}
	p := planner{neededKeys: neededKeys{keys: keys}, shardOf: shardOf, links: links, uses: make([]int, len(keys))}
	for _, op := range ops {
		p.add(op)
	}
	for i := range keys {
		// A part of a value suffices only if every use of the key has declared an extent.
		if keys[i].Tied = p.tied[i] != nil; len(keys[i].Extents) != p.uses[i] || ops[0].LocksAllKeys() {
			keys[i].Extents = nil
		}
		// A key that no command names is here only because of WATCH. It must be able to stay, or a
		// value that links to it could not.
		keys[i].MayStay = keys[i].MayStay || links && p.uses[i] == 0
	}
	// A key that must be transferred takes along all keys that share a command with it.
	for len(p.travel) > 0 {
		i := p.travel[0]
		p.travel, keys[i].MayStay = p.travel[1:], false
		p.travel = append(p.travel, p.tied[i]...)
		delete(p.tied, i)
	}
}

func reachesAnyKey(c *Command, args [][]byte) bool { return reachesKeys(c, args) && !c.ReadsLinks }

func concernsAllKeys(c *Command, _ [][]byte) bool { return c.Reach != NamedKeys }

func (o *Op) argumentBytes() (n int) {
	for i := range o.Tx {
		for _, arg := range o.Tx[i].Args {
			n += len(arg)
		}
	}
	return n
}

// skipUnread sets NoValue in a transaction with commands on all keys. Those need no values, except that
// SCAN can select types, and a key's value does not matter after a flush.
func skipUnread(keys []NeededKey, op *Op) {
	var o origins
	var seen neededKeys
	for _, k := range op.Also {
		seen.add(k.DB, k.Key, Use{})
	}
	for _, one := range op.Tx {
		if one = Unlisted(one); one.Cmd == nil {
			continue
		}
		if one.Cmd.Name == "SWAPDB" || one.Cmd.Name == "SCAN" && o.of(one.DB) != flushed {
			return
		}
		o.apply(one.Cmd, one.Args, one.DB, 0)
		one.Uses(func(db int, key []byte, use Use) {
			if o.of(db) != flushed {
				seen.add(db, key, use)
			}
		})
	}
	for i := 0; op.Tx != nil && i < len(keys); i++ {
		at := seen.find(keys[i].DB, keys[i].Key)
		keys[i].NoValue = at < 0 || seen.keys[at].NoValue
	}
}

// planner is the state of Plan. It refers to keys by their positions.
type planner struct {
	neededKeys
	shardOf func(key []byte) uint32
	links   bool // A command follows the links between values.

	uses   []int         // How often commands name each key.
	travel []int         // The keys that the coordinating shard uses.
	tied   map[int][]int // The keys that share a command with a key, and so must be where it is.
}

// add records the uses and extents of an operation's keys. That includes Op.Also, the keys that an
// earlier attempt turned out to need although no argument names them.
func (p *planner) add(op *Op) {
	for _, k := range op.Also {
		if op.Cmd == nil { // Otherwise, addCommand counts this use.
			p.travel = p.use(p.travel, k.DB, k.Key)
		}
		if i := p.find(k.DB, k.Key); i >= 0 {
			p.keys[i].Extents = append(p.keys[i].Extents, k.Extents...)
		}
	}
	// Delegated commands run late: after all others. That is wrong for one that precedes a command
	// on all keys, because a flush must follow it, and KEYS or SCAN must see its effect. Only the
	// reply to DBSIZE can be corrected afterwards.
	late := true
	for i := range slices.Backward(op.Tx) {
		late = late && (!op.Tx[i].has(concernsAllKeys) || op.Tx[i].listsSize())
		p.addCommand(&op.Tx[i], late)
	}
	p.addCommand(op, false)
	for db, x := range op.Extents() {
		if i := p.find(db, x.Key); i >= 0 {
			p.keys[i].Extents = append(p.keys[i].Extents, x)
		}
	}
}

// Extents iterates over the extents of the operation's commands, each with its database.
func (o *Op) Extents() iter.Seq2[int, Extent] {
	return func(yield func(int, Extent) bool) {
		more := true
		o.eachCommand(func(one *Op) {
			if more && one.Cmd.Extents != nil && one.Cmd.ArityOK(len(one.Args)) {
				for _, x := range one.Cmd.Extents(one.Args) {
					more = more && yield(one.DB, x)
				}
			}
		})
	}
}

// use counts a use of a key, and appends its position to used.
func (p *planner) use(used []int, db int, key []byte) []int {
	if i := p.find(db, key); i >= 0 {
		p.uses[i]++
		return append(used, i)
	}
	return used
}

// addCommand marks a command's keys as MayStay and ties them together if the command can be
// delegated. Otherwise, it records that they must be transferred.
func (p *planner) addCommand(op *Op, mayRunLate bool) {
	if op.Cmd == nil {
		return
	}
	var used []int
	op.Uses(func(db int, key []byte, _ Use) { used = p.use(used, db, key) })
	if !mayRunLate || !p.delegable(op.Cmd, used) {
		p.travel = append(p.travel, used...)
		return
	}
	for _, i := range used {
		if p.keys[i].MayStay = true; i != used[0] {
			if p.tied == nil {
				p.tied = map[int][]int{}
			}
			p.tied[i], p.tied[used[0]] = append(p.tied[i], used[0]), append(p.tied[used[0]], i)
		}
	}
}

// delegable reports whether a participant can run a command on the given keys after the commit, when
// nothing can be refused or requested anymore.
func (p *planner) delegable(c *Command, used []int) bool {
	switch {
	case isInternal(c), Wraps(c), c.Logged != nil, c.Parent() != nil && c.Group == "generic" && !c.Bound:
		// These involve more than their keys' values, or store something although they read: LEASE
		// uses hidden metadata, ONCE stores its reply, and PFCOUNT stores its estimate.
		return false
	case len(used) < 2:
		return !p.links || c.Name != "RESTORE" // The restored value could have links.
	case c.WritesLinks && c.Divisible == 0:
		// It may create a link, as TS.CREATERULE does. Linked values can stay only within one slot.
		return len(used) == 2 && hashslot.Of(p.keys[used[0]].Key) == hashslot.Of(p.keys[used[1]].Key)
	}
	shard := p.shardOf(p.keys[used[0]].Key)
	return !slices.ContainsFunc(used[1:], func(i int) bool { return p.shardOf(p.keys[i].Key) != shard })
}

// Extent is the part of a value that a command can reach.
type Extent = call.Extent
