package rest

import (
	"time"

	"github.com/quorate/quorate/manager/state"
)

// Clients of a database with TLS see the certificate of the machine that they connect to, which is renewed by itself. Some know only others: then
// the owner gives one, by tls_certificate and tls_key, and has to replace it before it ends. Redis Enterprise has one such certificate, for all
// databases. The key is never answered.

// shown reads which certificate clients are to see. One that is sent back without its key is the same as before.
func (w *draft) shown() error {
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

func shownCertificate(w *state.Wanted) string {
	if w.Shown == nil {
		return ""
	}
	return w.Shown.Certificate
}

// shownUntil returns when that certificate ends, "" if it is renewed by itself.
func shownUntil(w *state.Wanted) string {
	if w.Shown == nil {
		return ""
	}
	return stamp(w.Shown.Ends())
}
