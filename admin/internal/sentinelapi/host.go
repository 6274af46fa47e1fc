package sentinelapi

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/transport"
)

// Host is what a Sentinel needs from the process that it runs in.
type Host struct {
	Config  *config.Config
	Started time.Time
	RunID   string

	// Info and Role are the table entries of INFO and ROLE. A Sentinel replaces their handlers.
	Info, Role transport.Command
	// InfoSection returns the fields of the INFO section Server, Clients, Stats or CPU, as a server
	// in plain mode reports them.
	InfoSection func(c *transport.Session, name string) string
}

// section returns an INFO section that a Sentinel reports unchanged.
func (h *Host) section(name string) section {
	return section{name, func(c *transport.Session, t *infoText) {
		t.WriteString(h.InfoSection(c, name))
	}}
}

// serverSection returns the INFO section Server, with the mode and the port of a Sentinel.
func (h *Host) serverSection(port func(*config.Settings) int64) section {
	return section{"Server", func(c *transport.Session, t *infoText) {
		text, s := h.InfoSection(c, "Server"), h.Config.Current()
		text = strings.Replace(text, "redis_mode:standalone", "redis_mode:sentinel", 1)
		t.WriteString(strings.Replace(text,
			fmt.Sprint("tcp_port:", s.ClientPort()), fmt.Sprint("tcp_port:", port(s)), 1))
	}}
}
