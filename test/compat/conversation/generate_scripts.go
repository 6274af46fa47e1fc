package conversation

import (
	"slices"
	"strconv"
	"strings"
)

// scriptCall returns a call of a script with few keys.
func (g *generator) scriptCall(inMulti bool) command {
	if len(g.cached) > 0 && g.chance(30) {
		// Prefer the newest script, which the fewest shards have cached.
		source := pick(g, g.cached[len(g.cached)-1], pick(g, g.cached...))
		return append(command{"EVALSHA", digest(source)}, g.scriptArgs(scriptName(source))...)
	}
	names := []string{"put", "get", "move", "count", "count", "enqueue", "dequeue", "fail"}
	if !inMulti {
		// Documented: a transaction that writes refuses undeclared keys in read-only scripts.
		names = append(names, "peek")
	}
	if g.publish {
		names = append(names, "announce", "announce", "announce", "relay")
	}
	name := pick(g, names...)
	return g.call(name, g.scriptArgs(name)...)
}

// call returns a command that calls a script without relying on the script cache.
func (g *generator) call(name string, args ...string) command {
	suffix := ""
	if scripts[name].readOnly && g.chance(60) {
		suffix = "_RO"
	}
	if g.chance(25) {
		return append(command{"FCALL" + suffix, name}, args...)
	}
	variant := 0
	if g.chance(50) {
		g.serial++
		variant = g.serial
	}
	return append(command{"EVAL" + suffix, scriptSource(name, variant)}, args...)
}

// scriptArgs returns the key count, the keys and the arguments for a script with few keys.
func (g *generator) scriptArgs(name string) []string {
	switch name {
	case "put":
		return []string{"1", g.key(typeString), g.unique()}
	case "get":
		return []string{"1", g.key(typeString)}
	case "peek":
		return append([]string{"1"}, g.keys(typeString, 2)...)
	case "move":
		return append([]string{"2"}, g.keys(typeList, 2)...)
	case "count":
		return []string{"1", g.key(typeString), g.key(typeHash), g.unique()}
	case "enqueue":
		return []string{"1", g.key(typeList), g.unique()}
	case "dequeue":
		return append([]string{"1"}, g.keys(typeList, 2)...)
	case "fail":
		return slices.Concat([]string{"1"}, g.keys(typeString, 2), []string{g.unique()})
	case "announce":
		return append([]string{"1", g.key(typeList)}, g.message()...)
	case "relay":
		return slices.Concat([]string{"1", g.key(typeList)}, g.message(), []string{g.key(typeHash)})
	}
	panic("no arguments are defined for the script " + name)
}

// cacheScript caches a new script variant for later EVALSHA calls. It does not use EVAL_RO, which
// is documented not to cache its script.
func (g *generator) cacheScript() {
	name := pick(g, "put", "put", "count", "enqueue", "move")
	g.serial++
	source := scriptSource(name, g.serial)
	g.p.scripts[digest(source)] = source
	if g.chance(25) {
		g.add(g.writer(), unit{{"SCRIPT", "LOAD", source}})
	} else {
		g.add(g.writer(), unit{append(command{"EVAL", source}, g.scriptArgs(name)...)})
	}
	g.cached = append(g.cached, source)
	if g.chance(50) { // call it at once, followed by other commands on its first key
		args := g.scriptArgs(name)
		key := args[1]
		_, kind, _ := strings.Cut(key, "}")
		g.add(g.writer(), unit{append(command{"EVALSHA", digest(source)}, args...)},
			unit{pick(g, readAll(kind, key), g.create(kind, key))}, g.unit())
	}
}

// limit pipelines a rate limiter that uses TIME as a unique member. It never does so within a
// transaction, where TIME stands still on Valkey.
func (g *generator) limit() {
	key := g.key("limit")
	g.add(g.writer(), repeat(2+g.IntN(10), func() unit { return unit{g.call("admit", "1", key)} })...)
}

// manyKeys builds a chain of over 100 keys, each of which holds the number of the next, and calls
// a script that finds them through the data.
func (g *generator) manyKeys() {
	cart := g.key("cart")
	items, ids := command{"MSET"}, command{"RPUSH", cart}
	for i := range 100 + g.IntN(60) {
		items = append(items, "item:"+strconv.Itoa(i), strconv.Itoa(i+1))
		ids = append(ids, strconv.Itoa(i))
	}
	g.add(g.writer(), unit{{"DEL", cart}}, unit{items}, unit{ids})
	call := g.call(pick(g, "sum", "walk", "consume"), "1", cart)
	g.add(g.writer(), unit{call}, unit{{"GETDEL", "item:" + strconv.Itoa(g.IntN(100))}})
}
