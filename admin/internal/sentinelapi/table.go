package sentinelapi

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/transport"
)

// sentinelPortCommands are the commands of sessions that a data node has on its port for clients of Sentinel.
var sentinelPortCommands = []string{"AUTH", "CLIENT", "COMMAND", "HELLO", "PING", "PSUBSCRIBE", "PUNSUBSCRIBE", "QUIT", "SUBSCRIBE", "UNSUBSCRIBE"}

// dataSubcommands are those of CLIENT that are about data.
var dataSubcommands = []string{"CACHING", "GETREDIR", "PAUSE", "TRACKING", "TRACKINGINFO", "UNBLOCK", "UNPAUSE", "NO-TOUCH"}

// sentinelTable returns a table of commands of sessions, by name, and others. CLIENT lacks the subcommands in without.
func sentinelTable(ofSessions, without []string, others ...*transport.Command) *transport.Table {
	t := command.NewTable[transport.Handler]()
	item := func(c *transport.Command) (h transport.Handler) {
		if c.Run != nil {
			h.Conn = c
		}
		return h
	}
	add := func(c *transport.Command) {
		spec := c.Spec
		spec.Subs = nil
		n := t.Add(&spec, item(c))
		for _, sub := range c.Sub {
			if c.Name != "CLIENT" || !slices.Contains(without, sub.Name) {
				spec := sub.Spec
				n.AddSub(&spec, item(sub))
			}
		}
	}
	for _, c := range transport.Commands() {
		if slices.Contains(ofSessions, c.Name) {
			add(c)
		}
	}
	for _, c := range others {
		add(c)
	}
	return t
}
