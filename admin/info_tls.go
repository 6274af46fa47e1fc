package admin

import (
	"time"

	"github.com/quorate/quorate/transport"
)

// TLSFigures holds the expiry times of the server and client certificates, or of their CA
// certificates if those expire first. A zero time means that there is no such certificate.
type TLSFigures struct {
	ServerEnds, ClientEnds time.Time
}

// infoTLS adds the TLS fields to Quorate's own INFO section.
func infoTLS(a *Admin, s *transport.Session, f *fields) {
	if a.TLS == nil {
		return
	}
	t := a.TLS()
	if t.ServerEnds.IsZero() {
		return
	}
	f.add("tls_cert_ends", t.ServerEnds.UTC().Format(time.RFC3339)) // expiry time of `tls-cert-file` or of its CA certificate
	f.add("tls_cert_ends_in_days", daysUntil(t.ServerEnds))         // whole days until `tls_cert_ends`
	if !t.ClientEnds.IsZero() {
		f.add("tls_client_cert_ends", t.ClientEnds.UTC().Format(time.RFC3339)) // the same expiry time for `tls-client-cert-file`
		f.add("tls_client_cert_ends_in_days", daysUntil(t.ClientEnds))         // whole days until `tls_client_cert_ends`
	}
	f.add("tls_failed_handshakes", s.Server().FailedHandshakes()) // failed TLS handshakes with clients
}

// daysUntil returns the number of whole days until end. It is negative once end has passed.
func daysUntil(end time.Time) int {
	left := time.Until(end)
	if left < 0 {
		left -= 24 * time.Hour
	}
	return int(left / (24 * time.Hour))
}
