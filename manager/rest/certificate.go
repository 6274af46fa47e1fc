package rest

import (
	"time"

	"github.com/quorate/quorate/manager/state"
)

// By default, a database with TLS presents the certificate of the machine that the client connects
// to, which is renewed automatically. For clients that trust only other CAs, users can set a custom
// certificate (tls_certificate and tls_key), which they must replace before it expires. Unlike in
// Redis Enterprise, it is set per database. Responses never include the key.

// applyCertificate validates and sets the custom certificate, or removes it if it is empty. Sending
// back the current certificate without its key changes nothing.
func (w *draft) applyCertificate() error {
	is := ""
	if w.Shown != nil {
		is = w.Shown.Certificate
	}
	switch {
	case w.certificate == nil && w.key != "":
		return state.Invalid("invalid_certificate", "tls_key requires tls_certificate")
	case w.certificate == nil || *w.certificate == is && w.key == "":
		return nil
	case *w.certificate == "" && w.key == "":
		w.Shown = nil
		return nil
	}
	own := &state.Identity{Certificate: *w.certificate, Key: w.key}
	if _, problem := own.Leaf(time.Now()); problem != nil {
		return problem
	}
	w.Shown = own
	return nil
}

func customCertificate(w *state.Wanted) string {
	if w.Shown == nil {
		return ""
	}
	return w.Shown.Certificate
}

// certificateExpiry returns when the custom certificate expires, or "" if there is none.
func certificateExpiry(w *state.Wanted) string {
	if w.Shown == nil {
		return ""
	}
	return timestamp(w.Shown.Ends())
}
