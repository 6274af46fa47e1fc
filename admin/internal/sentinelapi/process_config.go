package sentinelapi

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/glob"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/transport"
)

// A Process is a standalone replacement for Redis Sentinel. It joins each monitored server as a
// witness, a node that votes but serves no data, and keeps its settings in sentinel.conf.
//
// This file has the configuration subcommands of a Process. Each saves its change before it
// replies. The checks, their order and their texts match redis-server 7.0.15.

// ownCommands returns the SENTINEL subcommands that are specific to a standalone Sentinel.
func (p *Process) ownCommands() []*transport.Command {
	const name = "master-name"
	flush := func(c *transport.Session, _ [][]byte) {
		p.reply(c, p.change(func(*config.Sentinel) error { return nil }))
	}
	return []*transport.Command{
		subcommand("CONFIG", -3, "6.2.0", "<SET param value | GET param>", "Shows or changes how the process announces itself.", p.config),
		subcommand("DEBUG", -2, "7.0.0", "[parameter value ...]", "Shows or changes timing parameters.", p.debug),
		subcommand("FLUSHCONFIG", 2, "2.8.4", "", "Writes the configuration file.", flush),
		helpCommand(strings.Split(strings.TrimSpace(processHelp), "\n")),
		subcommand("MONITOR", 6, "2.8.4", "name ip port quorum", "Starts monitoring a server.", p.monitor),
		subcommand("PENDING-SCRIPTS", 2, "2.8.4", "", "Lists the scripts that run or wait.", p.scripts.pending),
		subcommand("REMOVE", 3, "2.8.4", name, "Stops monitoring a server.", p.remove),
		subcommand("RESET", 3, "2.8.4", "pattern", "Resets the state of the matching servers.", p.reset),
		subcommand("SET", -5, "2.8.4", name+" option value [option value ...]", "Changes the monitoring settings of a server.", p.set),
		subcommand("SIMULATE-FAILURE", -3, "3.2.0", "[crash-after-election | crash-after-promotion | help]", "Simulates a crash of this process during a failover.", p.simulateFailure),
	}
}

// reply writes OK or the error.
func (p *Process) reply(c *transport.Session, err error) {
	if err != nil {
		c.Error("ERR " + err.Error())
		return
	}
	c.OK()
}

// truncate shortens an argument for an error reply.
func truncate(arg []byte) string { return string(arg[:min(len(arg), 128)]) }

// monitor implements SENTINEL MONITOR name ip port quorum.
func (p *Process) monitor(c *transport.Session, args [][]byte) {
	quorum, err := strconv.Atoi(string(args[5]))
	if err != nil {
		c.Error("ERR Invalid quorum")
		return
	}
	port, err := strconv.Atoi(string(args[4]))
	if err != nil {
		c.Error("ERR Invalid port")
		return
	}
	if quorum <= 0 {
		c.Error("ERR Quorum must be 1 or greater.")
		return
	}
	host := string(args[3])
	if _, err := netip.ParseAddr(host); err != nil && !p.conf().ResolveHostnames {
		c.Error("ERR Invalid IP address or hostname specified")
		return
	}
	m := config.NewSentinelMaster(string(args[2]), host, port, quorum)
	m.DownAfter, m.FailoverTimeout = p.times.get("default-down-after").Milliseconds(), p.times.get("default-failover-timeout").Milliseconds()
	err = p.change(func(s *config.Sentinel) error { return s.Add(m) })
	p.reply(c, err)
	if err == nil || errors.Is(err, errNotWritten) {
		p.watch(m)
	}
}

// removeLimit is the timeout for removing a departing or failed node from a server.
const removeLimit = 15 * time.Second

// remove implements SENTINEL REMOVE name. It first removes the witness from the server. A voter
// that merely disappeared would leave the server permanently closer to losing its majority.
func (p *Process) remove(c *transport.Session, args [][]byte) {
	name := string(args[2])
	p.mu.Lock()
	w := p.watched[name]
	p.mu.Unlock()
	if w == nil {
		c.Error(errNoMaster)
		return
	}
	v, known := w.view()
	if n := w.member.Load(); known && n != nil && v.linkedToData(n) {
		ctx, cancel := context.WithTimeout(p.ctx, removeLimit)
		defer cancel()
		if err := n.Removal.RemoveMember(ctx, n.ID()); err != nil {
			c.Error(errorReply(err))
			return
		}
	}
	if known {
		p.report(w.name, []event{{"-monitor", w.ofMaster(v.master.node, "")}})
	}
	p.forget(name)
	p.reply(c, p.change(func(s *config.Sentinel) error {
		s.Masters = slices.DeleteFunc(s.Masters, func(m *config.SentinelMaster) bool { return m.Name == name })
		return nil
	}))
}

// linkedToData reports whether n is connected to a data node.
func (v *serviceView) linkedToData(n *node.Node) bool {
	return slices.ContainsFunc(append(v.replicas(), v.master), func(p peer) bool { return n.Linked(p.node.ID) })
}

// reset implements SENTINEL RESET pattern, which removes failed nodes.
func (p *Process) reset(c *transport.Session, args [][]byte) {
	n := 0
	var err error
	for _, of := range p.all() {
		if !glob.Match(args[2], []byte(of.name), false) {
			continue
		}
		n++
		if v, known := of.view(); known {
			of.process.publish([]event{{"+reset-master", of.ofMaster(v.master.node, "")}})
		}
		err = errors.Join(err, of.forgetGone())
	}
	if err != nil {
		c.Error(errorReply(err))
		return
	}
	c.Int(int64(n))
}

// errorReply formats an error for a client.
func errorReply(err error) string {
	text := strings.ReplaceAll(err.Error(), "\n", "; ")
	if strings.HasPrefix(text, "TRYAGAIN ") {
		return text
	}
	return "ERR " + text
}

// set implements SENTINEL SET name option value [option value ...]. As in Redis, the options before
// an invalid one take effect.
func (p *Process) set(c *transport.Session, args [][]byte) {
	name := string(args[2])
	p.mu.Lock()
	w := p.watched[name]
	p.mu.Unlock()
	if w == nil {
		c.Error(errNoMaster)
		return
	}
	refused := ""
	var events []event
	err := p.change(func(s *config.Sentinel) error {
		m := s.Master(name)
		if m == nil {
			refused = errNoMaster
			return errors.New("it was removed meanwhile")
		}
		for i := 3; i < len(args) && refused == ""; {
			var words []string
			if words, refused = setOption(s, m, args[i:]); refused == "" {
				i += len(words)
				if strings.EqualFold(words[0], "auth-pass") {
					words[1] = "******"
				}
				v, _ := w.view()
				events = append(events, event{"+set", w.ofMaster(v.master.node, " "+strings.Join(words, " "))})
			}
		}
		if len(events) == 0 {
			return errors.New(refused)
		}
		return nil
	})
	p.report(w.name, events)
	if refused != "" {
		c.Error(refused)
		return
	}
	p.reply(c, err)
}

// setOption applies the first option in args. It returns the arguments used, or an error reply.
func setOption(s *config.Sentinel, m *config.SentinelMaster, args [][]byte) (words []string, refused string) {
	option := strings.ToLower(string(args[0]))
	count := 2
	if option == "rename-command" {
		count = 3
	}
	unknown := "ERR Unknown option or number of arguments for SENTINEL SET '" + truncate(args[0]) + "'"
	if len(args) < count {
		return nil, unknown
	}
	value := string(args[1])
	var err error
	switch option {
	case "rename-command":
		err = m.Rename(value, string(args[2]))
	case "notification-script", "client-reconfig-script":
		if s.DenyScriptsReconfig {
			return nil, "ERR Reconfiguration of scripts path is denied for security reasons. Check the deny-scripts-reconfig configuration directive in your Sentinel configuration"
		}
		if err = m.Set(option, value); err != nil {
			return nil, "ERR " + strings.TrimSuffix(err.Error(), ".")
		}
	default:
		err = m.Set(option, value)
	}
	switch {
	case errors.Is(err, config.ErrSentinelOption):
		return nil, unknown
	case err != nil:
		return nil, "ERR Invalid argument '" + truncate(args[1]) + "' for SENTINEL SET '" + truncate(args[0]) + "'"
	}
	for _, a := range args[:count] {
		words = append(words, string(a))
	}
	return words, ""
}

// config implements SENTINEL CONFIG GET pattern and CONFIG SET option value.
func (p *Process) config(c *transport.Session, args [][]byte) {
	switch {
	case word(args[2], "SET") && len(args) == 5:
		option, value := strings.ToLower(string(args[3])), string(args[4])
		refused := ""
		err := p.change(func(s *config.Sentinel) error {
			if !slices.Contains(announceOptions, option) {
				refused = "ERR Invalid argument '" + truncate(args[3]) + "' to SENTINEL CONFIG SET"
			} else if s.Announce(option, value) != nil {
				refused = "ERR Invalid value '" + truncate(args[4]) + "' to SENTINEL CONFIG SET '" + truncate(args[3]) + "'"
			}
			if refused != "" {
				return errors.New(refused)
			}
			return nil
		})
		if refused != "" {
			c.Error(refused)
			return
		}
		p.reply(c, err)
	case word(args[2], "GET") && len(args) == 4:
		s := p.conf()
		yesNo := map[bool]string{true: "yes", false: "no"}
		values := []string{yesNo[s.ResolveHostnames], yesNo[s.AnnounceHostnames], s.AnnounceIP, strconv.Itoa(s.AnnouncePort), s.User, s.Pass}
		var found fieldList
		for i, option := range announceOptions {
			if glob.Match(args[3], []byte(option), true) {
				found.add(option, values[i])
			}
		}
		found.write(c)
	default:
		c.Error("ERR Only SENTINEL CONFIG GET <option> / SET <option> <value> are supported.")
	}
}

// announceOptions are the options of SENTINEL CONFIG.
var announceOptions = []string{"resolve-hostnames", "announce-hostnames", "announce-ip", "announce-port", "sentinel-user", "sentinel-pass"}

// The flags of SENTINEL SIMULATE-FAILURE, as INFO reports them.
const (
	crashAfterElection  = 1
	crashAfterPromotion = 2
)

// simulateFailure implements SENTINEL SIMULATE-FAILURE [CRASH-AFTER-ELECTION]
// [CRASH-AFTER-PROMOTION] [HELP].
func (p *Process) simulateFailure(c *transport.Session, args [][]byte) {
	p.fails.Store(0)
	for _, a := range args[2:] {
		switch {
		case word(a, "crash-after-election"):
			p.fails.Store(p.fails.Load() | crashAfterElection)
			p.o.Log(true, "Failure simulation: this Sentinel will crash after being successfully elected as failover leader")
		case word(a, "crash-after-promotion"):
			p.fails.Store(p.fails.Load() | crashAfterPromotion)
			p.o.Log(true, "Failure simulation: this Sentinel will crash after promoting the selected replica to master")
		case word(a, "help"):
			c.Array(2)
			c.BulkString("crash-after-election")
			c.BulkString("crash-after-promotion")
			return
		default:
			c.Error("ERR Unknown failure simulation specified")
			return
		}
	}
	c.OK()
}
