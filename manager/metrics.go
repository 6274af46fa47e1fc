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

// portAgain is how long a port that another program has isn't tried again.
const portAgain = time.Minute

// serveMetrics answers Prometheus until ctx ends. Databases go on without it, so another program at the port is no reason to end.
func serveMetrics(ctx context.Context, o Options, m *machine.Manager, api *rest.API, secure *tls.Config) {
	server := &http.Server{Handler: api.Metrics(exporter.Handler(m, o.Log)), TLSConfig: secure.Clone(), ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute, IdleTimeout: 2 * time.Minute,
		MaxHeaderBytes: 64 << 10, ErrorLog: o.Log.Named("metrics").StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug})} // what clients do wrong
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
		retry.Sleep(ctx, portAgain)
	}
}
