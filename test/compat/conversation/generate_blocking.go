package conversation

import (
	"slices"
	"strconv"
)

// producer is the client that wakes blocked clients. It never watches keys, so its transactions
// cannot be aborted by a slot migration.
const producer = "p"

// blockers are the clients that send blocking commands.
var blockers = []string{"b0", "b1"}

func (g *generator) addBlockers() {
	g.p.clients = append(g.p.clients, client{name: producer},
		client{name: blockers[0], resp3: g.chance(30)},
		client{name: blockers[1], resp3: g.chance(30), node: g.IntN(3)})
}

// block adds a step during which clients are blocked.
//
// Documented: if a client is blocked on keys of several shards, other clients can see and take an
// element before it does, and a transaction that fills several shards serves it in shard order. So
// such a client has no competitor, the producer does not pipeline, and each unit fills one key.
// The same applies while slots migrate, because the client must block again at the new shard.
func (g *generator) block() {
	kind := pick(g, typeList, typeZSet, typeStream)
	keys := g.keys(kind, 1+g.IntN(3))
	prepare := []unit{{append(command{"DEL"}, keys...)}}
	if kind == typeStream {
		for _, key := range keys {
			prepare = append(prepare, unit{{"XGROUP", "CREATE", key, "g", "$", "MKSTREAM"}})
		}
	}
	if g.chance(15) { // the command does not have to block
		prepare = append(prepare, unit{g.create(kind, pick(g, keys...))})
	}
	g.add(producer, prepare...)

	s := step{client: producer, serial: len(keys) > 1 || g.migrating, barrier: true}
	count := 1
	if !s.serial {
		count += g.IntN(2)
	}
	for _, name := range subset(g, count, blockers...) {
		s.waits = append(s.waits, wait{name, g.blockingCommand(kind, name, keys)})
	}
	s.units = repeat(1+g.IntN(3), func() unit { return g.wake(kind, pick(g, keys...)) })
	if kind == typeStream && g.chance(35) { // this wakes XREADGROUP with an error
		key := pick(g, keys...)
		destroy := command{"XGROUP", "DESTROY", key, "g"}
		s.units[0] = unit{pick(g, destroy, destroy, command{"DEL", key})}
	}
	g.p.steps = append(g.p.steps, s)
}

func (g *generator) blockingCommand(kind, consumer string, keys []string) command {
	count := strconv.Itoa(len(keys))
	ids := func(id string) []string { return slices.Repeat([]string{id}, len(keys)) }
	switch {
	case kind == typeList && len(keys) == 2 && g.chance(40):
		return command{"BLMOVE", keys[0], keys[1], "LEFT", "RIGHT", "0"}
	case kind == typeList && g.chance(25):
		return slices.Concat(command{"BLMPOP", "0", count}, keys, command{"LEFT", "COUNT", "2"})
	case kind == typeList:
		return slices.Concat(command{pick(g, "BLPOP", "BRPOP")}, keys, command{"0"})
	case kind == typeZSet && g.chance(25):
		return slices.Concat(command{"BZMPOP", "0", count}, keys, command{"MIN"})
	case kind == typeZSet:
		return slices.Concat(command{pick(g, "BZPOPMIN", "BZPOPMAX")}, keys, command{"0"})
	case g.chance(35):
		return slices.Concat(command{"XREAD", "BLOCK", "0", "STREAMS"}, keys, ids(pick(g, "$", "0")))
	}
	read := command{"XREADGROUP", "GROUP", "g", consumer, "BLOCK", "0", "STREAMS"}
	return slices.Concat(read, keys, ids(">"))
}

// wake returns a unit that may wake the clients that are blocked on key.
func (g *generator) wake(kind, key string) unit {
	elsewhere := g.key("spare")
	switch n := g.IntN(10); {
	case n == 0: // nobody may see this element
		return multi(g.create(kind, key), command{"DEL", key})
	case n == 1:
		return multi(g.create(kind, key), command{"SET", elsewhere, g.unique()}, g.create(kind, key))
	case n == 2 && kind != typeStream:
		return multi(command{"DEL", elsewhere}, g.create(kind, elsewhere),
			command{"RENAME", elsewhere, key})
	case n == 3:
		return unit{readAll(kind, key)}
	case n <= 5 && kind == typeList:
		return unit{g.call("enqueue", "1", key, g.unique())}
	}
	return unit{g.create(kind, key)}
}
