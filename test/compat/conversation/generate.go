package conversation

import (
	"math/rand/v2"
	"slices"
	"strconv"
)

// generator builds one program. Each program uses a random subset of the features and data types,
// so that rare combinations occur often and one frequent failure does not hide the others.
type generator struct {
	*rand.Rand
	p       *program
	tags    []string // hash tags of this program's keys
	types   []string // data types of this program's keys
	serial  int      // the last unique number
	cached  []string // sources of the scripts that earlier steps have cached
	scripts bool     // whether pipelines and transactions contain scripts
	publish bool     // whether they contain messages

	migrating bool
}

// actionsPerProgram is the number of actions in a program. An action adds one or more steps.
const actionsPerProgram = 30

// writers are the clients that send pipelines and transactions. Only the last is on another node
// than the entry node.
var writers = []string{"w0", "w1", "w2"}

// generate returns the program for a seed, and for a server whose slots are migrating or not.
func generate(seed uint64, migrating bool) *program {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), migrating: migrating}
	g.p = &program{strict: g.chance(50), scripts: map[string]string{}}
	g.tags = subset(g, 2+g.IntN(3), "{a}", "{b}", "{c}", "{d}") // one in each of four shards
	g.types = subset(g, 1+g.IntN(3), allTypes...)
	g.scripts, g.publish = g.chance(65), g.chance(50)
	for i, name := range writers {
		g.p.clients = append(g.p.clients, client{name: name, resp3: g.chance(30)})
		if i == len(writers)-1 {
			g.p.clients[i].node = 1 + g.IntN(2)
		}
	}
	actions := g.chooseActions()
	for range actionsPerProgram {
		pick(g, actions...)()
	}
	g.readEverything()
	ph := phases[seed%uint64(len(phases))] // consecutive seeds cover all phases
	ph.seed = g.Uint64()
	g.p.phase = &ph
	return g.p
}

// chooseActions selects the program's features, adds their clients, and returns their actions.
// An action that is listed twice is twice as likely.
func (g *generator) chooseActions() []func() {
	actions := []func(){g.single, g.single, g.pipeline, g.pipeline, g.pipeline}
	if g.chance(60) {
		g.p.events = pick(g, "KA", "EA", "KEA", "KAn", "EAm", "KEAnm", "Kg$lx", "Enx")
	}
	if g.publish || g.p.events != "" {
		g.addSubscribers()
		actions = append(actions, g.subscription)
	}
	if g.chance(45) {
		g.addTrackers()
		actions = append(actions, g.trackedRead, g.trackedRead, g.trackedRead)
	}
	if g.chance(50) {
		actions = append(actions, g.watch, g.watch)
	}
	if g.chance(40) {
		g.addBlockers()
		actions = append(actions, g.block, g.block)
	}
	if g.scripts {
		actions = append(actions, g.cacheScript)
	}
	for _, rare := range []func(){g.expire, g.limit, g.manyKeys, g.flush} {
		if g.chance(20) {
			actions = append(actions, g.sometimes(rare))
		}
	}
	return actions
}

// sometimes returns an action that runs an expensive action less often than the others.
func (g *generator) sometimes(action func()) func() {
	return func() {
		if g.chance(40) {
			action()
		}
	}
}

// add appends a step that sends the units as one pipeline.
func (g *generator) add(client string, units ...unit) {
	g.p.steps = append(g.p.steps, step{client: client, units: units, barrier: g.chance(35)})
}

func (g *generator) writer() string { return pick(g, writers...) }

func (g *generator) single() { g.add(g.writer(), g.unit()) }

func (g *generator) pipeline() {
	g.add(g.writer(), repeat(2+g.IntN(7), g.unit)...)
}

// unit returns a command or a transaction.
func (g *generator) unit() unit {
	if g.chance(20) {
		return g.transaction()
	}
	return unit{g.command(false)}
}

func (g *generator) transaction() unit {
	body := repeat(1+g.IntN(4), func() command { return g.command(true) })
	if g.chance(4) {
		return slices.Concat(unit{{"MULTI"}}, body, unit{{"DISCARD"}})
	}
	return multi(body...)
}

// command returns a data command, a script call or a message.
func (g *generator) command(inMulti bool) command {
	switch {
	case g.scripts && g.chance(35):
		return g.scriptCall(inMulti)
	case g.publish && g.chance(20):
		return g.message()
	case inMulti && g.chance(5): // a blocking command does not block in a transaction
		kind := pick(g, typeList, typeZSet)
		return g.blockingCommand(kind, "", g.keys(kind, 2))
	case g.chance(30):
		return g.read(pick(g, g.types...))
	}
	return g.write(pick(g, g.types...))
}

// watch adds an optimistic transaction. Other clients may write between WATCH and EXEC.
func (g *generator) watch() {
	clients := subset(g, 2, writers...)
	kind := pick(g, g.types...)
	watch := append(command{"WATCH"}, g.keys(kind, 1+g.IntN(2))...)
	if g.chance(30) { // a missing key is a special case of WATCH
		g.add(clients[1], unit{append(command{"DEL"}, watch[1:]...)})
	}
	g.add(clients[0], unit{watch}, unit{g.read(kind)})
	for range g.IntN(3) {
		switch g.IntN(4) {
		case 0:
			g.add(clients[1], g.unit())
		case 1:
			g.add(clients[1], multi(g.create(kind, watch[1]), g.remove(kind, watch[1])))
		case 2:
			g.add(clients[1], g.transaction())
		default:
			g.add(clients[1], unit{g.read(kind)})
		}
	}
	if g.chance(8) {
		g.add(clients[0], unit{{"UNWATCH"}})
	}
	g.add(clients[0], g.transaction())
}

// expire lets a key expire and then writes it, so that both servers must have deleted it by the
// end of the step, whether actively or lazily.
func (g *generator) expire() {
	kind := pick(g, g.types...)
	key := g.key(kind)
	g.add(g.writer(), unit{g.create(kind, key)})
	g.add(g.writer(), unit{{"PEXPIRE", key, "5"}, {sleep, "10ms"}, g.create(kind, key)})
}

func (g *generator) flush() { g.add(g.writer(), unit{{"FLUSHALL"}}) }

// readEverything adds a step that compares the final contents of all keys.
func (g *generator) readEverything() {
	var units []unit
	for _, kind := range allTypes {
		for _, tag := range g.tags {
			units = append(units, unit{readAll(kind, tag+kind)})
		}
	}
	g.add(g.writer(), units...)
}

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

// unique returns a number that is greater than all earlier ones in this program.
func (g *generator) unique() string {
	g.serial++
	return strconv.Itoa(g.serial)
}

// multi wraps commands in a transaction.
func multi(body ...command) unit { return slices.Concat(unit{{"MULTI"}}, body, unit{{"EXEC"}}) }

func pick[T any](g interface{ IntN(int) int }, choices ...T) T {
	return choices[g.IntN(len(choices))]
}

// subset returns up to n distinct choices in random order.
func subset[T any](g *generator, n int, choices ...T) []T {
	choices = slices.Clone(choices)
	g.Shuffle(len(choices), func(i, j int) { choices[i], choices[j] = choices[j], choices[i] })
	return choices[:min(n, len(choices))]
}

func repeat[T any](n int, next func() T) []T {
	out := make([]T, n)
	for i := range out {
		out[i] = next()
	}
	return out
}
