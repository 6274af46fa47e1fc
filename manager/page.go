package manager

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strconv"

	"github.com/quorate/quorate/manager/console"
	"github.com/quorate/quorate/manager/machine"
	"github.com/quorate/quorate/manager/rest"
)

// The console has a port of its own where people look for it, but nothing depends on that: if something else has the port, the page is at that of the
// API. So a machine on which something runs at 8443 can have a manager, as it could before there was a console.

// listenForPage takes the console's port. It returns nil and 0 if that can't be had.
func listenForPage(o Options, m *machine.Manager) (net.Listener, int) {
	port := console.Port + o.PortOffset
	instead := fmt.Sprintf("https://%s/", net.JoinHostPort(o.Address, strconv.Itoa(machine.APIPort+o.PortOffset)))
	if port+10 > machine.APIPort { // others at this address may have their API there
		o.Log.Info("serving the console on the API port because the port offset is large", "console", instead)
		return nil, 0
	}
	if s := m.State(); s != nil { // one that isn't up yet would find its port taken
		for _, id := range s.DatabaseIDs() {
			if d := s.Databases[id]; d.Wanted.Port+o.PortOffset == port {
				o.Log.Warn("a database uses the console's port; serving the console on the API port instead", "database", d.Wanted.Name, "console", instead)
				return nil, 0
			}
		}
	}
	l, err := net.Listen("tcp", net.JoinHostPort(o.Address, strconv.Itoa(port)))
	if err != nil {
		o.Log.Warn("the console's port is in use; serving the console on the API port instead", "reason", err, "console", instead)
		return nil, 0
	}
	return l, port
}

// otherPages returns where the consoles of the other machines are.
func otherPages(m *machine.Manager) (all []string) {
	s := m.State()
	if s == nil {
		return nil
	}
	for _, id := range s.MachineIDs() {
		if id != m.Machine() {
			all = append(all, "https://"+s.Machines[id].Host(console.Port))
		}
	}
	return all
}

// servePage answers browsers at the console's port until ctx ends, with the limits of the API's server.
func servePage(ctx context.Context, o Options, l net.Listener, page http.Handler, like *http.Server) {
	if l == nil {
		return
	}
	server := &http.Server{Handler: page, ReadHeaderTimeout: like.ReadHeaderTimeout, ReadTimeout: like.ReadTimeout, IdleTimeout: like.IdleTimeout, MaxHeaderBytes: like.MaxHeaderBytes,
		ErrorLog: like.ErrorLog, TLSConfig: like.TLSConfig.Clone()}
	if err := rest.Serve(ctx, server, func() error { return server.ServeTLS(console.Listener(l), "", "") }); err != nil {
		o.Log.Error("the console's listener failed", "reason", err)
	}
}
