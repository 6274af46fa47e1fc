package manager

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/exporter"
	"github.com/quorate/quorate/manager/machine"
	"github.com/quorate/quorate/manager/rest"
)

// listenRetryInterval is the pause between attempts to listen on the metrics port.
const listenRetryInterval = time.Minute

// serveMetrics serves Prometheus metrics until ctx is canceled. Databases do not depend on it, so a
// port in use is retried instead of stopping the manager.
func serveMetrics(ctx context.Context, o Options, m *machine.Manager, api *rest.API, secure *tls.Config) {
	server := &http.Server{Handler: api.Metrics(exporter.Handler(m, o.Log)), TLSConfig: secure.Clone(), ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute, IdleTimeout: 2 * time.Minute,
		// ErrorLog mostly gets errors that clients cause, so it logs at the debug level.
		MaxHeaderBytes: 64 << 10, ErrorLog: o.Log.Named("metrics").StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug})}
	for said := false; ctx.Err() == nil; said = true {
		l, err := net.Listen("tcp", net.JoinHostPort(o.Address, strconv.Itoa(exporter.Port+o.PortOffset)))
		if err == nil {
			if err = rest.Serve(ctx, server, func() error { return server.ServeTLS(l, "", "") }); err == nil {
				return
			}
		}
		if !said {
			o.Log.Warn("cannot serve Prometheus metrics; retrying every minute", "reason", err)
		}
		retry.Sleep(ctx, listenRetryInterval)
	}
}
