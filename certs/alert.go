package certs

import (
	"crypto/tls"
	"fmt"
	"io"
)

// AlertScanner finds the plaintext alert with which a client aborts a handshake. In TLS 1.3, an
// OpenSSL client rejects a certificate before it has switched to the handshake keys. crypto/tls has
// switched by then, so it reports a corrupt record instead of the alert. The zero value is ready to
// use.
type AlertScanner struct {
	head  [7]byte // A record's type, version and length, then an alert's level and code.
	have  int     // The bytes of head that are filled.
	skip  int     // The bytes until the next record.
	found bool
	alert tls.AlertError
}

const (
	recordHead  = 5
	alertRecord = 21
)

// Scan processes the next bytes received from the client.
func (a *AlertScanner) Scan(b []byte) {
	for len(b) > 0 {
		if n := min(a.skip, len(b)); n > 0 {
			a.skip -= n
			b = b[n:]
			continue
		}
		a.head[a.have] = b[0]
		a.have++
		b = b[1:]
		length := int(a.head[3])<<8 | int(a.head[4])
		switch {
		case a.have < recordHead:
		case a.head[0] != alertRecord || length != 2: // An encrypted alert is longer.
			a.have, a.skip = 0, length
		case a.have == len(a.head):
			a.have, a.found, a.alert = 0, true, tls.AlertError(a.head[6])
		}
	}
}

// Explain returns the client's alert as an error, or the handshake's err if there was no alert.
func (a *AlertScanner) Explain(err error) error {
	switch {
	case !a.found:
		return err
	case a.alert == 0: // close_notify
		return io.EOF
	}
	return fmt.Errorf("remote error: %w", a.alert)
}
