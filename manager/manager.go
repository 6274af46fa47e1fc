// Package manager runs many databases on a set of machines. Each database is a Quorate server with
// as many nodes as it needs. [Run] starts the manager of one machine.
//
// The manager acts like a human operator: it starts servers with a configuration file and sends
// them commands, and imports none of their implementation. If it needs something that an operator
// cannot do, the server gets a new command.
//
// Every machine runs a manager, which serves the REST API (package rest). The managers store the
// desired state in the system database, which is itself a Quorate server (package system). One of
// them, the leading manager, moves the databases toward that state (package control).
package manager

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/manager/console"
	"github.com/quorate/quorate/manager/local"
	"github.com/quorate/quorate/manager/machine"
	"github.com/quorate/quorate/manager/names"
	"github.com/quorate/quorate/manager/rest"
	"github.com/quorate/quorate/manager/trust"
)

// Options configures a manager.
type Options struct {
	Dir     string
	Address string   // to listen on; "": all, announcing the first externally reachable one
	Memory  int64    // bytes that databases may reserve; 0: the machine's memory
	Peers   []string // other machines, for when all addresses have changed and host names fail
	DNS     string   // host:port of the DNS server for database names; "": disabled
	Program string   // the executable for servers
	Version string
	Log     hclog.Logger
	// PortOffset is added to all ports, so that several managers can share an address.
	PortOffset int
}

// Run runs this machine's manager until ctx is canceled. The databases keep running afterwards.
func Run(ctx context.Context, o Options) error {
	redis.SetLogger(debugLogger{o.Log}) // go-redis logs to stderr by default
	for {
		again, err := run(ctx, o)
		if err != nil || !again {
			return err
		}
	}
}

// debugLogger logs the messages of go-redis at debug level, because callers get the errors anyway.
type debugLogger struct{ hclog.Logger }

func (q debugLogger) Printf(_ context.Context, format string, args ...any) {
	q.Debug(fmt.Sprintf(format, args...))
}

// run runs the manager once. again is true if it must restart, because the machine has left its
// cluster or the cluster is being recovered after losing its majority.
func run(ctx context.Context, o Options) (again bool, err error) {
	listener, err := net.Listen("tcp", net.JoinHostPort(o.Address, strconv.Itoa(machine.APIPort+o.PortOffset)))
	if err != nil {
		return false, fmt.Errorf("listen for requests: %w. If another manager runs on this machine, give each its own --address or --port-offset", err)
	}
	m, err := machine.Open(machine.Options{Dir: o.Dir, Address: o.Address, PortOffset: o.PortOffset, Peers: o.Peers, Program: o.Program, Memory: o.Memory, Version: o.Version, Log: o.Log,
		Tasks: rest.Tasks})
	if err != nil {
		return false, errors.Join(err, listener.Close())
	}
	defer m.Close()
	selfSigned, err := trust.SelfSigned(time.Now()) // used until the machine has a cluster
	if err != nil {
		return false, errors.Join(err, listener.Close())
	}
	socket, err := local.Listen(o.Dir)
	if err != nil {
		return false, errors.Join(fmt.Errorf("listen on the local socket: %w", err), listener.Close())
	}
	api := rest.Handler(m)
	page, port := listenForConsole(o, m)
	others := func() []string { return otherConsoles(m) }
	server := &http.Server{
		Handler: console.Doorway(api, others, machine.APIPort+o.PortOffset, port), ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		// client errors
		ErrorLog: o.Log.Named("api").StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
		TLSConfig: &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			if own := m.Certificate(); own != nil {
				return own, nil
			}
			return selfSigned, nil
		}},
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // ends with ctx
		select {
		case <-m.Restart():
			cancel()
		case <-ctx.Done():
		}
	}()
	if o.DNS != "" {
		go func() { // ends with ctx
			dns := &names.Server{Domain: m.Domain, Lookup: m.Names, Log: o.Log}
			if err := dns.Serve(ctx, o.DNS); err != nil {
				o.Log.Error("the DNS server for database names failed", "reason", err)
			}
		}()
	}
	// The local socket needs its own http.Server. With a shared one, HTTP/2 support would depend on
	// which listener starts first.
	inside := &http.Server{Handler: rest.Owner(api), ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute, IdleTimeout: 2 * time.Minute, ErrorLog: server.ErrorLog}
	ended := make(chan struct{})
	go func() { // ends with ctx
		defer close(ended)
		if err := rest.Serve(ctx, inside, func() error { return inside.Serve(socket) }); err != nil {
			o.Log.Error("the listener for local commands failed", "reason", err)
		}
	}()
	measured := make(chan struct{})
	go func() { // ends with ctx
		defer close(measured)
		serveMetrics(ctx, o, m, api, server.TLSConfig)
	}()
	seen := make(chan struct{})
	go func() { // ends with ctx
		defer close(seen)
		serveConsole(ctx, o, page, console.Handler(api, others), server)
	}()
	seenAt := listener.Addr()
	if page != nil {
		seenAt = page.Addr()
	}
	o.Log.Info("ready", "api", "https://"+listener.Addr().String(), "console", "https://"+seenAt.String(), "dir", o.Dir, "in a cluster", m.State() != nil)
	err = rest.Serve(ctx, server, func() error { return server.ServeTLS(listener, "", "") })
	cancel()
	<-ended
	<-measured
	<-seen
	select {
	case <-m.Restart():
		return err == nil, err
	default:
		if err == nil {
			m.SayStop()
		}
		return false, err
	}
}
