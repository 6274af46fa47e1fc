package admin

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/transport"
)

// latencyCommand is LATENCY.
func (a *Admin) latencyCommand() *transport.Command {
	special := []string{"nondeterministic_output", "request_policy:all_nodes", "response_policy:special"}
	sub := func(name string, arity int, since, syntax, summary string, tips []string, run func(*transport.Session, [][]byte)) *transport.Command {
		return &transport.Command{Run: run, Spec: command.Spec{Name: name, Arity: arity,
			Flags: command.Admin | command.NoScript | command.Loading | command.Stale,
			Group: "server", Since: since, Syntax: syntax, Complexity: "O(1)", Summary: summary, Tips: tips}}
	}
	histogram := sub("HISTOGRAM", -2, "7.0.0", "[command [command ...]]", "Returns how long commands took, as histograms.", special, a.latencyHistogram)
	histogram.Complexity = "O(N), N: commands in the reply"
	return &transport.Command{
		Spec: command.Spec{Name: "LATENCY", Arity: -2, Group: "server", Since: "2.8.13", Complexity: "That of the subcommand.",
			Summary: "Reports latency events and histograms.",
			Differs: "As in Redis, events measure execution time. They exclude the wait for " +
				"disks and other nodes. In contrast, `HISTOGRAM` and the `INFO` sections " +
				"`commandstats` and `latencystats` measure how long the client waited.\n" +
				"The events `command` and `fast-command` measure commands.\n" +
				"The event `aof-fsync-always` measures a write to the node's log including its " +
				"sync, and `aof-write-alone` a write without a sync.\n" +
				"The event `fork` measures the start of a snapshot or RDB file, during which " +
				"writes wait. The process does not actually fork.\n" +
				"The event `expire-cycle` measures a log entry that only deletes expired keys, " +
				"including its commit. `eviction-cycle` measures how long the primary takes to " +
				"choose keys for eviction.\n" +
				"Redis's other events are not reported, because clients never wait for what they " +
				"measure.\n" +
				"`DOCTOR` returns different text than in Redis."},
		Sub: []*transport.Command{
			sub("LATEST", 2, "2.8.13", "", "Returns the latest sample of every event.", special, a.latency.latest),
			sub("HISTORY", 3, "2.8.13", "event", "Returns the samples of an event.", special, a.latency.history),
			sub("GRAPH", 3, "2.8.13", "event", "Returns an ASCII graph of an event's latency samples.", special, a.latency.graph),
			sub("DOCTOR", 2, "2.8.13", "", "Returns a human-readable latency report.", special, a.latencyDoctor),
			sub("RESET", -2, "2.8.13", "[event [event ...]]", "Deletes the samples of events.",
				[]string{"request_policy:all_nodes", "response_policy:all_succeeded"}, a.latency.clear),
			histogram,
			{Run: latencyHelp, Spec: helpSpec("server", "2.8.13", command.Loading|command.Stale)},
		},
	}
}

// latencyHistogram implements LATENCY HISTOGRAM [command ...]: calls that took
// up to so many microseconds, for every bound at which there are more.
func (a *Admin) latencyHistogram(s *transport.Session, args [][]byte) {
	wanted := map[string]bool{}
	for _, arg := range args[2:] {
		wanted[strings.ToLower(string(arg))] = true
	}
	shown := slices.DeleteFunc(a.Counters.latencies(), func(c commandLatency) bool {
		parent, _, _ := strings.Cut(c.name, "|")
		return len(wanted) > 0 && !wanted[c.name] && !wanted[parent]
	})
	s.Map(len(shown))
	for _, c := range shown {
		s.BulkString(c.name)
		s.Map(2)
		s.BulkString("calls")
		s.Int(c.total)
		s.BulkString("histogram_usec")
		steps := c.steps()
		s.Map(len(steps))
		for _, step := range steps {
			s.Int(step.micros)
			s.Int(step.calls)
		}
	}
}

func latencyHelp(s *transport.Session, _ [][]byte) {
	help(s, "LATENCY",
		"DOCTOR", "    Return a human-readable latency report.",
		"GRAPH <event>", "    Return an ASCII graph of an event's latency samples.",
		"HISTORY <event>", "    Return the samples of an event: time and milliseconds.",
		"LATEST", "    Return the latest sample of every event.",
		"RESET [<event> ...]", "    Delete the samples of events (default: all).",
		"HISTOGRAM [COMMAND ...]", "    Return how long commands took, as cumulative histograms (default: all that were called).")
}
