package sentinelapi

import (
	"bytes"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/transport"
)

// A standalone Sentinel has exactly the commands of redis-server 7.0.15 --sentinel.

// processSessionCommands are the connection commands that a Process takes from package transport.
var processSessionCommands = []string{"AUTH", "CLIENT", "COMMAND", "HELLO", "PING", "PSUBSCRIBE", "PUNSUBSCRIBE", "SUBSCRIBE", "UNSUBSCRIBE"}

// helloChannel is the channel on which Redis Sentinels announce themselves.
const helloChannel = "__sentinel__:hello"

// Table returns the commands of the process.
func (p *Process) Table() *transport.Table {
	s := handlers{p}
	info, role, shutdown := p.o.Info, p.o.Role, p.o.Shutdown
	info.Run, role.Run, shutdown.Run = s.info(p.infoSections()), s.role, p.shutdown
	others := []*transport.Command{&p.o.ACL, &info, &role, &shutdown, sentinelCommand(p, p.ownCommands()...)}
	for _, c := range transport.Commands() {
		if c.Name == "PUBLISH" {
			c.Run = publishHello
			others = append(others, c)
		}
	}
	return newTable(processSessionCommands, []string{"MAINT_NOTIFICATIONS", "NO-TOUCH"}, others...)
}

// publishHello implements PUBLISH. It accepts and ignores the announcements of Redis Sentinels.
func publishHello(c *transport.Session, args [][]byte) {
	if !bytes.Equal(args[1], []byte(helloChannel)) {
		c.Error("ERR Only HELLO messages are accepted by Sentinel instances.")
		return
	}
	c.Int(1)
}

// shutdown implements SHUTDOWN. It accepts Redis's options, although there is nothing to save.
func (p *Process) shutdown(c *transport.Session, args [][]byte) {
	abort, save, nosave := false, false, false
	for _, arg := range args[1:] {
		switch {
		case word(arg, "SAVE"):
			save = true
		case word(arg, "NOSAVE"):
			nosave = true
		case word(arg, "ABORT"):
			abort = true
		case word(arg, "NOW"), word(arg, "FORCE"):
		default:
			c.Error("ERR syntax error")
			return
		}
	}
	switch {
	case save && nosave || abort && len(args) > 2:
		c.Error("ERR syntax error")
	case abort:
		c.Error("ERR No shutdown in progress.")
	default:
		c.End()
		p.o.Stop()
	}
}

// infoSections returns the INFO sections of a standalone Sentinel.
func (p *Process) infoSections() []section {
	return []section{
		p.o.serverSection((*config.Settings).ClientPort),
		p.o.section("Clients"),
		p.o.section("Stats"),
		p.o.section("CPU"),
		{"Sentinel", handlers{p}.infoSentinel(func() (int, int, int64) {
			running, all := p.scripts.count()
			return running, all, p.fails.Load()
		})},
	}
}
