package sentinelapi

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/glob"
	"github.com/quorate/quorate/transport"
)

// An Embedded lets a data node answer as a Redis Sentinel, so that clients can find the primary.
//
// This file has the configuration subcommands of an Embedded. The nodes elect their leader by their
// own rules, and an operator must not be led to believe that these have changed. A change is
// therefore refused with a reason, unless it requests the value that is already in effect. The
// exception is MONITOR, which accepts a new name, but ignores its address and quorum.

// ownCommands returns the SENTINEL subcommands that are specific to a data node.
func (s *Embedded) ownCommands() []*transport.Command {
	const name = "master-name"
	help := helpCommand(embeddedHelp)
	help.Flags = command.Loading | command.Stale
	return []*transport.Command{
		subcommand("CONFIG", -3, "6.2.0", "<SET param value | GET param>", "Shows how the node announces itself.", s.config),
		subcommand("DEBUG", -2, "7.0.0", "[parameter value ...]", "Shows timing parameters.", s.debug),
		subcommand("FLUSHCONFIG", 2, "2.8.4", "", "Has no effect, because the state is already on disk.", func(c *transport.Session, _ [][]byte) { c.OK() }),
		subcommand("MONITOR", 6, "2.8.4", "name ip port quorum", "Adds a service name.", s.monitor),
		subcommand("PENDING-SCRIPTS", 2, "2.8.4", "", "Returns an empty list: no scripts are called.", func(c *transport.Session, _ [][]byte) { c.Array(0) }),
		subcommand("REMOVE", 3, "2.8.4", name, "Not supported.", s.remove),
		subcommand("RESET", 3, "2.8.4", "pattern", "Forgets unreachable nodes.", s.reset),
		subcommand("SET", -5, "2.8.4", name+" option value [option value ...]", "Accepts only the values that are already in effect.", s.set),
		help,
	}
}

var embeddedHelp = []string{
	"SENTINEL <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
	"CKQUORUM <master-name>", "    Check whether a majority of the nodes is reachable.",
	"CONFIG GET <param>", "    Show how this node announces itself.",
	"DEBUG", "    Show the timing parameters, in milliseconds.",
	"FAILOVER <master-name>", "    Make another node the primary.",
	"FLUSHCONFIG", "    Has no effect, because the state is already on disk.",
	"GET-MASTER-ADDR-BY-NAME <master-name>", "    Return the host and port of the primary.",
	"INFO-CACHE <master-name> [<master-name> ...]", "    List the nodes. Their INFO output is not cached.",
	"IS-MASTER-DOWN-BY-ADDR <ip> <port> <current-epoch> <runid>", "    Check whether the node at an address is the primary and is unreachable.",
	"MASTER <master-name>", "    Describe the primary.",
	"MASTERS", "    Describe the primary once for each service name.",
	"MONITOR <name> <ip> <port> <quorum>", "    Add a service name. The address and quorum are ignored.",
	"MYID", "    Return this node's ID.",
	"PENDING-SCRIPTS", "    Return an empty list: no scripts are called.",
	"REPLICAS <master-name>", "    Describe the replicas.",
	"RESET <pattern>", "    Forget unreachable nodes. If one comes back, it joins as a new node.",
	"SENTINELS <master-name>", "    Describe the other nodes as Sentinels.",
	"HELP", "    Prints this help.",
}

// fixedOption is a Sentinel option, its value, and the reason why it cannot be changed.
type fixedOption struct{ name, value, reason string }

// options returns the options of SENTINEL SET.
func (s *Embedded) options(v *serviceView) []fixedOption {
	const majority, users, scripts = "a majority of the nodes elects the leader", "the nodes do not use client passwords to reach each other", "no scripts are called"
	return []fixedOption{
		{"down-after-milliseconds", strconv.FormatInt(s.node().NodeTimeout().Milliseconds(), 10), "it is derived from cluster-node-timeout"},
		{"failover-timeout", strconv.FormatInt(handOverLimit.Milliseconds(), 10), majority},
		{"parallel-syncs", strconv.Itoa(max(v.nodes-1, 1)), "all nodes have the same log"},
		{"quorum", strconv.Itoa(v.needed()), majority},
		{"notification-script", "", scripts},
		{"client-reconfig-script", "", scripts},
		{"auth-pass", "", users},
		{"auth-user", "", users},
		{"master-reboot-down-after-period", "0", majority},
		{"primary-reboot-down-after-period", "0", majority}, // Valkey's name for it
	}
}

// set implements SENTINEL SET name option value ...
func (s *Embedded) set(c *transport.Session, args [][]byte) {
	if !s.knows(string(args[2])) {
		c.Error(errNoMaster)
		return
	}
	v, _ := s.view()
	options := s.options(&v)
	for i := 3; i < len(args); i += 2 {
		option, known := find(options, string(args[i]))
		if !known || i+1 == len(args) {
			c.Error("ERR Unknown option or number of arguments for SENTINEL SET '" + string(args[i][:min(len(args[i]), 128)]) + "'")
			return
		}
		if refused := refuseChange(option.name, string(args[i+1]), option.value, option.reason); refused != "" {
			c.Error(refused)
			return
		}
	}
	c.OK()
}

func find(options []fixedOption, name string) (fixedOption, bool) {
	for _, o := range options {
		if strings.EqualFold(o.name, name) {
			return o, true
		}
	}
	return fixedOption{}, false
}

// config implements SENTINEL CONFIG GET pattern and CONFIG SET option value.
func (s *Embedded) config(c *transport.Session, args [][]byte) {
	now := s.host.Config.Current()
	names := "no"
	if now.Announce.Endpoint == "hostname" {
		names = "yes"
	}
	const node = "use the cluster-announce-* and cluster-preferred-endpoint-type directives to set how a node is announced"
	options := []fixedOption{
		{"resolve-hostnames", names, node},
		{"announce-hostnames", names, node},
		{"announce-ip", now.Announce.IP, node},
		{"announce-port", "0", node},
		{"sentinel-user", "", node},
		{"sentinel-pass", "", node},
	}
	switch {
	case word(args[2], "GET") && len(args) == 4:
		var found []fixedOption
		for _, o := range options {
			if glob.Match(args[3], []byte(o.name), true) {
				found = append(found, o)
			}
		}
		c.Map(len(found))
		for _, o := range found {
			c.BulkString(o.name)
			c.BulkString(o.value)
		}
	case word(args[2], "SET") && len(args) == 5:
		option, known := find(options, string(args[3]))
		if !known {
			c.Error("ERR Invalid argument '" + string(args[3][:min(len(args[3]), 128)]) + "' to SENTINEL CONFIG SET")
			return
		}
		if refused := refuseChange(option.name, string(args[4]), option.value, option.reason); refused != "" {
			c.Error(refused)
			return
		}
		c.OK()
	default:
		c.Error("ERR Only SENTINEL CONFIG GET <option> / SET <option> <value> are supported.")
	}
}

// debug implements SENTINEL DEBUG [parameter value ...] for the timings that a data node has.
func (s *Embedded) debug(c *transport.Session, args [][]byte) {
	ms := func(n int64) string { return strconv.FormatInt(n, 10) }
	const fixed = "it is fixed"
	options := []fixedOption{
		{"PING-PERIOD", ms(pingInterval.Milliseconds()), fixed},
		{"DEFAULT-DOWN-AFTER", ms(s.node().NodeTimeout().Milliseconds()), "it is derived from cluster-node-timeout"},
		{"DEFAULT-FAILOVER-TIMEOUT", ms(handOverLimit.Milliseconds()), fixed},
	}
	for i := 2; i < len(args); i += 2 {
		option, known := find(options, string(args[i]))
		if !known || i+1 == len(args) {
			c.Error("ERR Unknown option or number of arguments for SENTINEL DEBUG '" + string(args[i][:min(len(args[i]), 128)]) + "'")
			return
		}
		if refused := refuseChange(option.name, string(args[i+1]), option.value, option.reason); refused != "" {
			c.Error(refused)
			return
		}
	}
	if len(args) > 2 {
		c.OK()
		return
	}
	c.Map(len(options))
	for _, o := range options {
		c.BulkString(o.name)
		c.BulkString(o.value)
	}
}

// reset implements SENTINEL RESET pattern, which removes failed nodes.
func (s *Embedded) reset(c *transport.Session, args [][]byte) {
	v, known := s.view()
	n := 0
	for _, name := range s.names() {
		if !known || !glob.Match(args[2], []byte(name), true) {
			continue
		}
		n++
		if ports := s.ports.Load(); ports != nil {
			ports.publish("+reset-master", func(tls bool) string { return s.ofMaster(v.master.node, "")(name, tls) })
		}
	}
	if n > 0 {
		if err := s.forgetGone(); err != nil {
			c.Error(errorReply(err))
			return
		}
	}
	c.Int(int64(n))
}

// monitor implements SENTINEL MONITOR name ip port quorum.
func (s *Embedded) monitor(c *transport.Session, args [][]byte) {
	name := string(args[2])
	quorum, err := strconv.ParseInt(string(args[5]), 10, 64)
	port, bad := strconv.ParseInt(string(args[4]), 10, 64)
	switch {
	case err != nil:
		c.Error("ERR Invalid quorum")
	case quorum <= 0:
		c.Error("ERR Quorum must be 1 or greater.")
	case bad != nil || port < 0 || port > 65535:
		c.Error("ERR Invalid port")
	case slices.Contains(s.names(), name):
		c.Error("ERR Duplicate master name.")
	case len(s.host.Config.Current().SentinelNames) > 0:
		c.Error(`ERR Master names are set in the configuration: add a "sentinel monitor" line on each node`)
	case !s.knows(name):
		c.Error("ERR A name must have at most " + strconv.Itoa(maxSentinelName) + " characters and no spaces")
	default:
		c.OK()
	}
}

// remove implements SENTINEL REMOVE name. It always fails, since applications may use the name.
func (s *Embedded) remove(c *transport.Session, args [][]byte) {
	switch {
	case !slices.Contains(s.names(), string(args[2])):
		c.Error(errNoMaster)
	case len(s.host.Config.Current().SentinelNames) > 0:
		c.Error(`ERR Master names are set in the configuration: remove the "sentinel monitor" line on each node`)
	default:
		c.Error(`ERR These nodes answer to any master name unless their configuration has "sentinel monitor" lines`)
	}
}

// refuseChange returns an error reply with the current value and the reason, or "" if value is
// already in effect.
func refuseChange(option, value, now, reason string) string {
	if strings.EqualFold(value, now) {
		return ""
	}
	return fmt.Sprintf("ERR '%s' is '%s' and can't be changed here: %s", option, now, reason)
}
