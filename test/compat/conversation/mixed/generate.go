package mixed

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
)

// Features selects what the programs on one server may use. Each program uses a random subset.
type Features struct {
	Scripts    bool
	Cached     bool // EVALSHA and FCALL; see Features.Setup.
	Undeclared bool // Scripts use keys that they do not declare.
	Forgeries  bool // Scripts return the server's own error texts.
	Watch      bool
	Once       bool
	Fence      bool
	AllKeys    bool // Commands for all keys, and for a second database.
	Tracking   bool

	AllKeysInScripts bool // With AllKeys, a transaction may combine scripts with commands for all keys.

	NoKeyless bool // Commands without a key concern one node, as in cluster mode.
	Links     bool // Compaction rules may link keys in different slots.
	OneShard  bool // The server never has several shards.
	NoSwaps   bool // The server refuses SWAPDB.
	Portable  bool // Only commands that Valkey has too, and answers in the same way.
	OneSlot   bool // The keys of a command or transaction must share a slot, as in Redis Cluster.
	Replicas  bool // All nodes but the first are read-only replicas.
	DefaultDB bool // Programs share database 0 with the workloads, instead of database 1.

	Level rules.Level // Only commands and options of this feature level, unless it is 0.

	// These select workloads. Fence also selects one.
	Documents      bool
	Expiry         bool
	SizeInCounters bool // Some writes of the counters contain DBSIZE. Use it only with several shards.

	LargestValue int // In bytes.
}

// DrawFeatures returns a random subset, so that one frequent failure does not hide the others.
func DrawFeatures(r *rand.Rand) Features {
	on := func(percent int) bool { return r.IntN(100) < percent }
	return Features{Scripts: on(80), Cached: on(70), Undeclared: on(80), Forgeries: on(30), Watch: on(70),
		Once: on(60), Fence: on(40), AllKeys: on(50), Tracking: on(50), AllKeysInScripts: on(70), Documents: on(40), Expiry: on(40), SizeInCounters: on(30),
		LargestValue: pick(r, 20, 200, 600, 600, 3000)}
}

// tags are in four different shards if there are four.
var tags = []string{"{a}", "{b}", "{c}", "{d}"}

type generator struct {
	*rand.Rand
	Features
	p        *Program
	families []string
	tags     []string   // The prefixes of the keys that the next unit may use.
	slots    [][]string // The possible values of tags. There are several only with OneSlot.
	space    string     // It follows the tag in each key.
	swaps    bool       // Whether the server allows SWAPDB.
	bulky    bool       // Its values are long, and many of its reads return them.
	serial   int
	recent   []string // The keys that were named last.
	retries  []unit   // The earlier units with ONCE.
}

// Most programs share a database, and their keys contain their number. Every sixth may use commands
// for all keys, and then has two databases to itself. More databases would slow down snapshots.
const (
	sharedDB   = 1
	ownDBEvery = 6
)

// Databases returns the number of databases that so many programs and the workloads need.
func Databases(programs int) int { return 2 + 2*(1+(programs-1)/ownDBEvery) }

// Generate returns the nth program for a seed. The programs of a seed can run at the same time.
func Generate(seed uint64, n int, f Features) *Program {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, uint64(n))), Features: f, p: &Program{db: sharedDB},
		space: strconv.Itoa(n) + ":", swaps: !f.Fence && !f.Documents && !f.NoSwaps}
	if f.DefaultDB {
		g.p.db = 0
	}
	if g.AllKeys = g.AllKeys && n%ownDBEvery == 0; g.AllKeys {
		g.p.db = 2 + 2*(n/ownDBEvery)
	}
	g.Once, g.Fence = g.Once && !g.Portable, g.Fence && !g.Portable
	for _, on := range []*bool{&g.Scripts, &g.Undeclared, &g.Forgeries, &g.Watch, &g.Once} {
		*on = *on && g.chance(65)
	}
	g.p.slow, g.bulky = g.chance(25), g.chance(25)
	g.LargestValue >>= pick(g.Rand, 0, 0, 2, 4)
	g.chooseKeys()
	g.Links = slices.Contains(g.families, "series") && g.Links && g.chance(60)
	limited := g.chance(20) // For all clients, because the IDs of ONCE belong to a user.
	for range 1 + g.IntN(3) {
		resp3 := g.chance(35)
		g.p.clients = append(g.p.clients, client{g.IntN(60), resp3, resp3 && g.Tracking && g.chance(50), limited})
	}
	if g.Replicas { // Only the first client can write, unless there is a failover.
		g.p.clients[0].node = 0
		g.p.clients = append(g.p.clients, client{node: 1 + g.IntN(2), limited: limited})
	}
	if g.Fence {
		acquire := []string{"LEASE", "ACQUIRE", g.leaseKey(), "holder", "3600000"}
		g.add(0, unit{calls: []call{{args: acquire, marks: "?+", write: true}}})
		g.p.keys = append(g.p.keys, g.leaseKey())
	}
	for _, family := range g.families {
		var units []unit
		for _, g.tags = range g.slots {
			for _, tag := range g.tags {
				if g.chance(75) {
					units = append(units, unit{calls: []call{g.expand(loadCatalog().templates[family][0], tag+g.space+family)}})
				}
			}
		}
		g.add(g.client(), units...)
	}
	for range 5 + g.IntN(12) {
		g.action()
	}
	return g.p
}

func (g *generator) chooseKeys() {
	all := loadCatalog()
	for want := 1 + g.IntN(2); len(g.families) < want; {
		family := pick(g.Rand, all.families...)
		if g.bulky || g.chance(35) {
			family = pick(g.Rand, "string", "string", "list", "hash")
		}
		first := all.templates[family][0]
		if !slices.Contains(g.families, family) && !(g.Portable && first.has("+")) && g.atLevel(first.words) {
			g.families = append(g.families, family)
		}
	}
	for _, i := range g.Perm(len(tags))[:2+g.IntN(3)] {
		if g.tags = append(g.tags, tags[i]); g.OneSlot {
			g.slots = append(g.slots, []string{tags[i] + "x", tags[i] + "y"})
		}
	}
	if !g.OneSlot {
		g.slots = [][]string{g.tags}
	}
	for _, g.tags = range g.slots {
		for _, tag := range g.tags {
			for _, family := range g.families {
				g.p.keys = append(g.p.keys, tag+g.space+family)
			}
		}
		g.p.keys = append(g.p.keys, g.keptKey())
	}
}

// chooseSlot selects the keys of the next units, if they must share a slot.
func (g *generator) chooseSlot() {
	if g.OneSlot {
		g.tags, g.recent = pick(g.Rand, g.slots...), nil
	}
}

// atLevel reports whether the feature level has a command and its options.
func (g *generator) atLevel(words []string) bool {
	if g.Level == 0 {
		return true
	}
	args := arguments(words)
	cmd := fsm.CommandNamed(args)
	return cmd == nil || cmd.CheckLevel(cmd.Name, args, g.Level) == nil
}

func (g *generator) add(client int, units ...unit) {
	for ; g.Links && len(units) > 1; units = units[1:] {
		g.add(client, units[0])
	}
	if len(units) > 0 {
		// A lone command takes other paths, but only marks reveal an incomplete EXEC without a timeout.
		marked := g.chance(30) || slices.ContainsFunc(units, func(u unit) bool { return u.multi })
		g.p.steps = append(g.p.steps, step{client, units, marked})
	}
}

func (g *generator) client() int {
	if g.Replicas && g.chance(40) {
		return 0
	}
	return g.IntN(len(g.p.clients))
}

// action adds one or more steps.
func (g *generator) action() {
	client := g.client()
	switch g.chooseSlot(); {
	case g.Watch && g.chance(20):
		g.add(client, unit{calls: []call{{args: []string{"WATCH", g.key(""), g.key("")}[:2+g.IntN(2)]}}})
		// PFCOUNT conflicts only if it stores its result, which it does not where writes are refused.
		if u := g.unit(); g.chance(45) && !u.any(func(c call) bool { return c.args[0] == "PFCOUNT" && len(c.args) == 2 }) {
			g.add(g.client(), u)
		}
		if g.chance(25) {
			g.add(client, unit{calls: []call{{args: []string{"WATCH", g.key("")}}}})
		}
		u := g.transaction()
		for slices.Contains(u.wrapper, "ONCE") && g.chance(80) { // The server refuses that after WATCH.
			u = g.transaction()
		}
		g.add(client, u)
	case g.AllKeys && !g.Links && g.chance(10):
		choose := func(db string) unit { return unit{calls: []call{{args: []string{"SELECT", db}}}} }
		g.add(client, choose("$other"), g.unit(), g.unit(), choose("$db"))
	case len(g.retries) > 0 && g.chance(15):
		g.add(client, pick(g.Rand, g.retries...))
	case g.Scripts && g.Undeclared && g.chance(15):
		g.overtake(client)
	case g.chance(20), g.bulky && g.chance(30):
		g.add(client, g.reads(2+g.IntN(5))...)
	default:
		units := make([]unit, pick(g.Rand, 1, 1, 2, 3, 5))
		for i := range units {
			g.chooseSlot()
			units[i] = g.unit()
		}
		g.add(client, units...)
	}
	if g.chance(40) { // Another node must see the result at once.
		g.add(g.client(), g.reads(1)...)
	}
}

// reads returns n units that only read.
func (g *generator) reads(n int) []unit {
	units := make([]unit, n)
	for i := range units {
		if i > 0 {
			g.chooseSlot()
		}
		c := g.command("", false)
		if g.Scripts && g.chance(20) {
			c = g.script(false, g.Undeclared)
		}
		units[i] = unit{calls: []call{c}}
	}
	return units
}

func (g *generator) unit() unit {
	switch {
	case g.chance(25):
		return g.transaction()
	case g.Scripts && g.Forgeries && g.chance(10):
		return unit{calls: []call{g.forgery()}}
	case g.chance(30):
		return g.reads(1)[0]
	case g.Scripts && g.chance(35):
		return g.wrap(unit{calls: []call{g.script(true, g.Undeclared)}})
	}
	return g.wrap(unit{calls: []call{g.command("!", true)}})
}

const longestTransaction = 4 // Commands.

func (g *generator) transaction() unit {
	u, writes := unit{multi: true}, g.chance(65)
	for range 1 + g.IntN(longestTransaction) {
		c := g.command("!", writes)
		if script := writes && g.chance(70); g.Scripts && g.chance(35) {
			// Documented: a transaction that writes refuses undeclared keys in read-only scripts.
			c = g.script(script, g.Undeclared && script == writes)
		}
		u.calls = append(u.calls, c)
	}
	if u.hasScriptAndAllKeys() && !g.AllKeysInScripts {
		return g.transaction()
	}
	u.discard = g.chance(3)
	return g.wrap(u)
}

// wrap sometimes puts ONCE or FENCE, or both, in front of a unit that writes.
func (g *generator) wrap(u unit) unit {
	if !u.writes() {
		return u
	}
	if g.Fence && g.chance(20) && !u.has("*") && g.tags[0] == g.slots[0][0] {
		u.wrapper = []string{"FENCE", g.leaseKey(), "$token"}
	}
	if g.Once && g.chance(30) {
		u.wrapper = append([]string{"ONCE", "$id" + g.number()}, u.wrapper...)
		g.retries = append(g.retries, u)
	}
	return u
}

// command returns a command whose template has none of the marks in avoid.
func (g *generator) command(avoid string, mayWrite bool) call {
	if strings.Contains(avoid, "!") && !g.OneShard {
		avoid += "^"
	}
	for large := g.bulky && !mayWrite && g.chance(60); ; {
		key, family := g.key(""), anyFamily
		if g.chance(75) {
			family = familyOf(key)
		} else if g.chance(20) && !g.NoKeyless {
			family = keyless
		}
		t := pick(g.Rand, loadCatalog().templates[family]...)
		for wanted := g.AllKeys && g.chance(20); wanted && !t.has("*"); {
			t = pick(g.Rand, loadCatalog().templates[anyFamily]...)
		}
		if g.allows(t, avoid) && (mayWrite || !t.write) && (!large || t.has("=")) {
			if c := g.expand(t, key); g.atLevel(c.args) {
				return c
			}
		}
	}
}

// allows reports whether the features permit a template, and it has none of the marks in avoid.
func (g *generator) allows(t template, avoid string) bool {
	switch {
	case t.has("*") && !g.AllKeys, t.has("+") && g.Portable, t.has("&") && !g.Links:
		return false
	case t.has("@") && g.OneSlot, t.has("/") && g.Replicas, t.has(":") && g.Level != 0 && !g.Level.Has(rules.ServerQueries):
		return false
	case t.words[0] == "SWAPDB" && !g.swaps: // Documented: a server with a lease, a capture or an index refuses it.
		return false
	}
	return !strings.ContainsAny(t.marks, avoid)
}

// script returns a call of scriptBody. If undeclared is set, it may declare other keys than it uses.
func (g *generator) script(write, undeclared bool) call {
	c := call{write: write}
	var args []string
	for range 1 + g.IntN(3) {
		avoid := "!%"
		if !undeclared {
			avoid += "*"
		}
		inner := g.command(avoid, write)
		c.inner, c.keys = append(c.inner, inner), append(c.keys, inner.keys...)
		args = append(args, scriptArguments(inner, undeclared && g.chance(30))...)
	}
	if key := g.keptKey(); write && g.chance(15) {
		c.inner, c.keys = append(c.inner, call{args: []string{"SET", key}, keys: []string{key}, write: true}), append(c.keys, key)
		args = append(args, "3", "KEEP", key, "x")
	}
	if undeclared && g.chance(70) {
		c.keys = append(c.keys[:g.IntN(len(c.keys)+1)], g.key(""))
	}
	name, body := "EVAL", scriptBody+strings.Repeat(" ", g.IntN(20)) // A node learns the keys of each digest.
	if g.Cached && g.chance(25) {
		name, body = "EVALSHA", scriptDigest
	} else if g.Cached && g.chance(25) {
		name, body = "FCALL", "run"
	}
	if !write {
		if name += "_RO"; body == "run" {
			body = "run_ro"
		}
	}
	c.args = slices.Concat([]string{name, body, strconv.Itoa(len(c.keys))}, c.keys, args)
	return c
}

func (g *generator) forgery() call {
	c := call{write: true, forged: pick(g.Rand, serverTexts...)}
	c.args = []string{"EVAL", forgeryBody + strings.Repeat(" ", g.IntN(200)), "1", g.key(""), pick(g.Rand, "err", "ok"), c.forged}
	// Appending corrupts a HyperLogLog. PFCOUNT notices that only if it has no cached result, which
	// depends on the topology.
	if strings.HasSuffix(c.args[3], ":hll") {
		c.args[3] = g.keptKey()
	}
	if g.Undeclared {
		c.args = append(c.args, g.key(""), g.key(""))
	}
	return c
}

// farSeconds is a Unix time in 2100.
const farSeconds = 4102444800

// expand fills in a template, with key as K.
func (g *generator) expand(t template, key string) call {
	other := key
	for other == key {
		other = g.key(familyOf(key))
	}
	c := call{marks: t.marks, write: t.write}
	for _, word := range t.words {
		choice := pick(g.Rand, strings.Split(word, "|")...)
		for arg := range strings.FieldsFuncSeq(choice, func(r rune) bool { return r == '~' }) {
			switch arg {
			case "K":
				arg, c.keys = key, append(c.keys, key)
			case "L":
				arg, c.keys = other, append(c.keys, other)
			case "V":
				arg = g.value()
			case "V...":
				for range g.IntN(20) {
					c.args = append(c.args, g.value())
				}
				arg = g.value()
			case "S":
				arg = g.key("string")
			case "M":
				arg = pick(g.Rand, "m0", "m1", "m2")
			case "N":
				arg = g.number()
			case "$far":
				arg = fmt.Sprint(farSeconds + g.Int64N(1000))
			case "$farms":
				arg = fmt.Sprintf("%d%03d", farSeconds+g.Int64N(1000), g.IntN(1000))
			}
			c.args = append(c.args, arg)
		}
	}
	return c
}

// key returns a key of a family, or of any if that is "". Recent keys are more likely.
func (g *generator) key(family string) string {
	if family != "" {
		return pick(g.Rand, g.tags...) + g.space + family
	}
	key := pick(g.Rand, g.tags...) + g.space + pick(g.Rand, g.families...)
	if len(g.recent) > 0 && g.chance(40) {
		key = pick(g.Rand, g.recent...)
	}
	g.recent = append(g.recent[max(len(g.recent)-2, 0):], key)
	return key
}

// keptKey is the key for KEEP; see scriptBody.
func (g *generator) keptKey() string { return g.tags[0] + g.space + keptSuffix }

const keptSuffix = "kept"

func (g *generator) leaseKey() string {
	if g.OneSlot {
		return g.slots[0][0] + g.space + "lease"
	}
	return "{c}" + g.space + "lease"
}

func familyOf(key string) string { return key[strings.IndexByte(key, ':')+1:] }

func (g *generator) number() string {
	g.serial++
	return strconv.Itoa(g.serial)
}

func (g *generator) value() string {
	switch {
	case g.chance(4):
		return pick(g.Rand, serverTexts...)
	case !g.bulky && g.chance(50):
		return "v" + g.number()
	}
	padding := make([]byte, g.IntN(g.LargestValue+1)) // It is random, because transfers are compressed.
	for i := range padding {
		padding[i] = byte('a' + g.IntN(26))
	}
	return "v" + g.number() + string(padding)
}

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }
