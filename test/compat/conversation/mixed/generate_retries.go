package mixed

import (
	"slices"
	"strconv"
)

// This file generates scripts that must run twice on several shards, and the writes that could
// overtake their second attempt.
//
// The other scripts seldom do that. A node learns the undeclared keys of a script, and locks them
// in advance from then on. It also sends a script by itself until that has written. These scripts
// therefore have a new text each time, which first runs once with only its declared key.

// overtake adds a pipeline in which scripts write a declared key and then use one that the node
// cannot predict. Further writes of both keys follow each script.
func (g *generator) overtake(client int) {
	key, body := g.key(""), scriptBody+" -- "+g.space+g.number()
	script := func(commands ...call) unit {
		c := call{args: []string{"EVAL", body, "1", key}, keys: []string{key}, write: true, inner: commands}
		for _, inner := range commands {
			c.args = append(c.args, scriptArguments(inner, true)...)
		}
		return unit{calls: []call{c}}
	}
	g.add(client, script(g.expand(loadCatalog().templates[familyOf(key)][0], key)))
	var units []unit
	for range 1 + g.IntN(2) {
		other := key
		for other == key {
			other = g.key(familyOf(key))
		}
		units = append(units, script(g.writeOf(key), g.writeOf(other)))
		for range 1 + g.IntN(2) {
			// A node that is not the primary puts only scripts into the batch of a script.
			if next := g.writeOf(pick(g.Rand, key, key, other)); g.chance(50) {
				units = append(units, script(next))
			} else {
				units = append(units, unit{calls: []call{next}})
			}
		}
	}
	g.add(client, units...)
}

// writeOf returns a write of a key that a script can call too.
func (g *generator) writeOf(key string) call {
	for {
		if t := pick(g.Rand, loadCatalog().templates[familyOf(key)]...); t.write && g.allows(t, "!%*^") {
			if c := g.expand(t, key); g.atLevel(c.args) {
				return c
			}
		}
	}
}

// scriptArguments encodes a command for scriptBody. If hide is set, its keys are written backwards.
func scriptArguments(c call, hide bool) []string {
	args := []string{strconv.Itoa(len(c.args))}
	for _, arg := range c.args {
		if hide && slices.Contains(c.keys, arg) {
			backwards := []byte(arg)
			slices.Reverse(backwards)
			arg = "<" + string(backwards)
		}
		args = append(args, arg)
	}
	return args
}
