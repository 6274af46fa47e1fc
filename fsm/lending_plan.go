package fsm

import (
	"slices"

	"github.com/quorate/quorate/fsm/call"
)

// This file decides, from the commands alone, which values of a cross-shard operation need not travel.
// The participant has the last word, because it knows the values (lending_prepare.go).

// Plan sets NoValue, MayStay and Extents in keys, which are those of operations that run together. shardOf
// returns the shard of a key. It requires rules.Delegation.
func Plan(keys []NeededKey, ops []*Op, shardOf func(key []byte) uint32) {
	links, promising := false, false
	for _, op := range ops {
		if op.LocksAllKeys() && !op.Reaches() && !op.writesLinks() {
			skipFlushed(keys, op)
		}
		if op.Reaches() || op.Bundles() || op.has(concernsAllKeys) {
			return
		}
		links = links || op.writesLinks()
		promising = promising || op.Tx != nil || op.has(func(c *Command, _ [][]byte) bool { return c.Extents != nil })
	}
	if !promising {
		return
	}
	p := planner{neededKeys: neededKeys{keys: keys}, shardOf: shardOf, links: links, uses: make([]int, len(keys))}
	for _, op := range ops {
		p.add(op)
	}
	for i := range keys {
		if len(keys[i].Extents) != p.uses[i] {
			keys[i].Extents = nil
		}
	}
	for len(p.travel) > 0 {
		i := p.travel[0]
		p.travel, keys[i].MayStay = p.travel[1:], false
		p.travel = append(p.travel, p.tied[i]...)
		delete(p.tied, i)
	}
}

func concernsAllKeys(c *Command, _ [][]byte) bool { return c.Reach != NamedKeys || ChangesAllShards(c) }

// planner is the state of Plan. It refers to keys by their positions.
type planner struct {
	neededKeys
	shardOf func(key []byte) uint32
	links   bool // A command follows the links between values.

	uses   []int         // How often commands name each key.
	travel []int         // The keys that the coordinating shard uses.
	tied   map[int][]int // The keys that share a command with a key, and so must be where it is.
}

func (p *planner) add(op *Op) {
	for _, k := range op.Also {
		p.travel = p.use(p.travel, k.DB, k.Key)
	}
	for i := range op.Tx {
		p.addCommand(&op.Tx[i], true)
	}
	p.addCommand(op, false)
	op.eachCommand(func(one *Op) {
		if one.Cmd.Extents == nil || !one.Cmd.ArityOK(len(one.Args)) {
			return
		}
		for _, x := range one.Cmd.Extents(one.Args) {
			if i := p.find(one.DB, x.Key); i >= 0 {
				p.keys[i].Extents = append(p.keys[i].Extents, x)
			}
		}
	})
}

// use counts a use of a key, and appends its position to used.
func (p *planner) use(used []int, db int, key []byte) []int {
	if i := p.find(db, key); i >= 0 {
		p.uses[i]++
		return append(used, i)
	}
	return used
}

func (p *planner) addCommand(op *Op, inTx bool) {
	if op.Cmd == nil {
		return
	}
	var used []int
	op.Uses(func(db int, key []byte, _ Use) { used = p.use(used, db, key) })
	if !inTx || !p.delegable(op.Cmd, used) {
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
		return false // They use hidden metadata, as LEASE does, or store a reply or an estimate.
	case len(used) < 2:
		return !p.links || c.Name != "RESTORE" // That could bring a link.
	case c.Needs != nil && c.Extents == nil, c.WritesLinks && c.Divisible == 0:
		return false // They allocate as much as a transfer does, or create a link.
	}
	shard := p.shardOf(p.keys[used[0]].Key)
	return !slices.ContainsFunc(used[1:], func(i int) bool { return p.shardOf(p.keys[i].Key) != shard })
}

// Extent is the part of a value that a command can reach.
type Extent = call.Extent
