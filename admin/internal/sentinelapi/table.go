package sentinelapi

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/transport"
)

// This file builds the command tables for Sentinel clients. A Sentinel serves no keys, so it offers
// only its own commands and a selection of the ordinary server's connection commands.

// embeddedSessionCommands are the connection commands on a data node's Sentinel port.
var embeddedSessionCommands = []string{"AUTH", "CLIENT", "COMMAND", "HELLO", "PING", "PSUBSCRIBE", "PUNSUBSCRIBE", "QUIT", "SUBSCRIBE", "UNSUBSCRIBE"}

// dataSubcommands are the subcommands of CLIENT that act on the clients of data. Those that only configure
// a connection remain, because libraries such as valkey-go also send them to Sentinels.
var dataSubcommands = []string{"PAUSE", "UNBLOCK", "UNPAUSE"}

// newTable returns a table of the connection commands named in ofSessions, plus others. It omits
// the subcommands of CLIENT that are named in without.
func newTable(ofSessions, without []string, others ...*transport.Command) *transport.Table {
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
