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

// The console normally has its own port. If that port is unavailable, the console is served on the
// API port, so that another program on port 8443 does not prevent the manager from running.

// listenForConsole listens on the console's port. It returns nil and 0 if the port is unavailable.
func listenForConsole(o Options, m *machine.Manager) (net.Listener, int) {
	port := console.Port + o.PortOffset
	instead := fmt.Sprintf("https://%s/", net.JoinHostPort(o.Address, strconv.Itoa(machine.APIPort+o.PortOffset)))
	if port+10 > machine.APIPort { // the port may be the API port of another manager at this address
		o.Log.Info("serving the console on the API port because the port offset is large", "console", instead)
		return nil, 0
	}
	if s := m.State(); s != nil { // do not take the port of a database that has yet to start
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

// otherConsoles returns the URLs of the other machines' consoles.
func otherConsoles(m *machine.Manager) (all []string) {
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

// serveConsole serves the console on l until ctx is canceled, with the settings of the server like.
func serveConsole(ctx context.Context, o Options, l net.Listener, page http.Handler, like *http.Server) {
	if l == nil {
		return
	}
	server := &http.Server{Handler: page, ReadHeaderTimeout: like.ReadHeaderTimeout, ReadTimeout: like.ReadTimeout, IdleTimeout: like.IdleTimeout, MaxHeaderBytes: like.MaxHeaderBytes,
		ErrorLog: like.ErrorLog, TLSConfig: like.TLSConfig.Clone()}
	if err := rest.Serve(ctx, server, func() error { return server.ServeTLS(console.Listener(l), "", "") }); err != nil {
		o.Log.Error("the console's listener failed", "reason", err)
	}
}
