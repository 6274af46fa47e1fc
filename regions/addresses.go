package regions

import (
	"net"
	"slices"
	"strings"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/regions/roster"
)

// ownAddrs returns the addresses at which other regions can reach this one.
func (ls *links) ownAddrs() []string {
	cfg := ls.opt.Config.Current()
	all := slices.Clone(cfg.Region.Addresses)
	if len(all) == 0 {
		if all = ls.opt.Server.Addresses(); len(all) == 1 {
			ls.mu.Lock()
			source := ls.ownIP
			ls.mu.Unlock()
			host, port, _ := net.SplitHostPort(all[0])
			all[0] = net.JoinHostPort(singleHost(cfg, host, source), port)
		}
	}
	all = slices.DeleteFunc(all, func(addr string) bool { return roster.CheckAddr(addr) != nil })
	return all[:min(len(all), roster.MostAddrs)]
}

// singleHost returns the host of a region with one node, which may know itself only as 127.0.0.1 or
// not at all. It prefers the announced address, then a bound one. The source address of a connection
// to another region, which may be nil, is used only if the node listens on it.
func singleHost(cfg *config.Settings, known string, source net.IP) string {
	if cfg.Announce.IP != "" {
		return cfg.Announce.IP
	}
	if known != "" && !net.ParseIP(known).IsLoopback() {
		return known
	}
	var external, loopback []string
	listensOnSource := len(cfg.Bind) == 0
	for _, b := range cfg.Bind {
		b = strings.TrimPrefix(b, "-")
		switch ip := net.ParseIP(b); {
		case b == "*" || b == "0.0.0.0":
			listensOnSource = listensOnSource || source.To4() != nil
		case b == "::*" || ip.IsUnspecified():
			listensOnSource = listensOnSource || source.To4() == nil
		case ip.IsLoopback() || b == "localhost":
			loopback = append(loopback, b)
		default:
			external = append(external, b)
		}
	}
	bound := slices.Concat(external, loopback)
	switch {
	case source != nil && !source.IsLoopback() && slices.Contains(external, source.String()):
		return source.String()
	case len(external) > 0:
		return external[0]
	case source != nil && (listensOnSource || slices.Contains(bound, source.String())):
		return source.String()
	case len(loopback) > 0:
		return loopback[0]
	}
	return known
}
