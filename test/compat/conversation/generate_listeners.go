package conversation

import "strconv"

// channels are used both as ordinary channels and as shard channels.
var channels = []string{"news.a", "news.b", "chat"}

// subscribers are on nodes 0, 1 and 2.
var subscribers = []string{"s0", "s1", "s2"}

// message returns a PUBLISH or SPUBLISH command with a unique payload.
func (g *generator) message() command {
	return command{pick(g, "PUBLISH", "PUBLISH", "SPUBLISH"), pick(g, channels...), "p" + g.unique()}
}

func (g *generator) addSubscribers() {
	for node, name := range subscribers {
		c := client{name: name, node: node, resp3: g.chance(50), subscriber: true}
		g.p.clients = append(g.p.clients, c)
		g.add(name, repeat(3+g.IntN(3), func() unit { return g.subscribe("SUBSCRIBE") })...)
	}
}

// subscription changes a subscription in the middle of a program.
func (g *generator) subscription() {
	g.add(pick(g, subscribers...), g.subscribe(pick(g, "SUBSCRIBE", "UNSUBSCRIBE")))
}

// subscribe returns SUBSCRIBE or UNSUBSCRIBE, as given by verb, or its variant for patterns or
// shard channels. The patterns do not overlap, because Valkey matches them in hash table order.
func (g *generator) subscribe(verb string) unit {
	var choices []command
	if g.publish {
		choices = append(choices, command{verb, pick(g, channels...)}, command{"P" + verb, "news.*"},
			command{"S" + verb, pick(g, channels...)}, command{"S" + verb, pick(g, channels...)})
	}
	if g.p.events != "" {
		choices = append(choices,
			command{"P" + verb, "__keyspace@0__:*"}, command{"P" + verb, "__keyevent@0__:*"},
			pick(g, command{verb, "__keyspace@0__:" + g.key(pick(g, g.types...))},
				command{verb, "__keyevent@0__:" + pick(g, "del", "new", "keymiss", "expired")}))
	}
	return unit{pick(g, choices...)}
}

// addTrackers adds the tracking clients t0 and t1, and the targets of their redirections.
func (g *generator) addTrackers() {
	for i := range 2 {
		c := client{name: "t" + strconv.Itoa(i), node: g.IntN(3), resp3: true}
		c.tracking = []string{"ON"}
		if g.chance(35) {
			c.tracking = append(c.tracking, "BCAST")
			if g.chance(50) {
				c.tracking = append(c.tracking, "PREFIX", g.tags[0], "PREFIX", g.tags[1])
			}
		}
		if g.chance(25) {
			c.tracking = append(c.tracking, "NOLOOP")
		}
		if g.chance(30) {
			c.redirect, c.resp3 = "r"+strconv.Itoa(i), g.chance(30)
			target := client{name: c.redirect, resp3: g.chance(30), subscriber: true}
			target.node = pick(g, c.node, g.IntN(3))
			g.p.clients = append(g.p.clients, target)
		}
		g.p.clients = append(g.p.clients, c)
	}
}

// trackedRead lets a tracking client read keys, and sometimes write them.
func (g *generator) trackedRead() {
	g.add(pick(g, "t0", "t1"), repeat(1+g.IntN(3), func() unit {
		kind := pick(g, g.types...)
		switch g.IntN(10) {
		case 0:
			return unit{g.write(kind)}
		case 1:
			return multi(g.read(kind), g.read(kind))
		case 2:
			return unit{g.call("get", g.scriptArgs("get")...)}
		}
		return unit{g.read(kind)}
	})...)
}
