package requests

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// A secondary region shows all data of the primary region. If the primary region has a password and
// the new region has none, that must be a decision and not an omission. The manager does not know
// the other cluster, so it asks the database as any client could, before any data is copied.

// probeTimeout limits that question. Without an answer the request is accepted: the servers still
// refuse unauthenticated writes (quorate-region-open).
const probeTimeout = 3 * time.Second

// checkOpenSecondary returns an error if a new database would expose a protected region by omission.
func checkOpenSecondary(ctx context.Context, w *state.Wanted) error {
	open := len(w.Passwords) == 0 && !w.Closed && (!w.TLS || len(w.Certificates) == 0)
	if w.Region.Of == "" || !open || w.Region.Open || !requiresPassword(ctx, w.Region.Of, w.TLS) {
		return nil
	}
	return state.Invalid("missing_password", "the database at %s requires a password, but its new secondary region has none: add --client-password (authentication_redis_pass), or --no-client-password (an empty authentication_redis_pass) to let anyone read and write the data through it", w.Region.Of)
}

// requiresPassword reports whether the server at an address answers PING with NOAUTH.
func requiresPassword(ctx context.Context, addr string, useTLS bool) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	context.AfterFunc(ctx, func() { _ = socket.Close() }) // also when this function returns
	conn := socket
	if useTLS {
		conn = tls.Client(socket, &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // regions need not share a CA, and no secret is sent
	}
	if _, err := io.WriteString(conn, "*1\r\n$4\r\nPING\r\n"); err != nil {
		return false
	}
	line, _ := bufio.NewReader(io.LimitReader(conn, 256)).ReadString('\n') // its beginning is enough
	return strings.HasPrefix(line, "-NOAUTH")
}
