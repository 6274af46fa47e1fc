package admin

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/security"
)

// This file controls access to the HTTP endpoints. Local clients are always allowed, and so is
// everyone if protected-mode is off. Other clients must authenticate, with HTTP basic
// authentication or a client certificate, as an ACL user who may run the equivalent command: INFO
// for metrics, and DEBUG for profiles. While the default user has no password, they are refused
// with instructions, as on the client port.
//
// /health and /ready need no authentication. Load balancers and orchestrators often cannot log in,
// and a password change must not make a node appear dead. Untrusted clients get only the status,
// because details such as leaderless slots or a full disk would reveal when the cluster is weak.
//
// Passwords are checked as by AUTH, and failures are recorded in ACL LOG. A failure is answered a
// fixed time after the request, which hides whether the user exists and slows down guessing.

// authFailureDelay is the response time for wrong credentials. The check itself takes microseconds.
const authFailureDelay = 50 * time.Millisecond

// maxLoggedName limits the length of a user name in ACL LOG, since HTTP headers can be very long.
const maxLoggedName = 256

const (
	errNoPassword = "This node is in protected mode and its default user has no password, so it serves only " +
		"requests from this machine. Set a password (requirepass, or ACL SETUSER default) and use " +
		"basic authentication as a user who may run INFO, or set protected-mode no."
	errNeedsUser  = "Requests from other machines need basic authentication as a user who may run %s."
	errNeedsHTTPS = "Requests from other machines must use HTTPS."
)

// only restricts page to trusted clients and to users who may run command.
func (p *Pages) only(command string, page http.Handler) http.Handler {
	return p.guard(func(w http.ResponseWriter, r *http.Request) {
		k := linkOf(r)
		switch {
		case p.trusted(k):
		case p.users.Default().Rules().NoPass():
			http.Error(w, errNoPassword, http.StatusForbidden)
			return
		case !p.mayRun(k, r, command):
			w.Header().Set("WWW-Authenticate", `Basic realm="Quorate", charset="UTF-8"`)
			http.Error(w, fmt.Sprintf(errNeedsUser, strings.ToUpper(command)), http.StatusUnauthorized)
			return
		}
		k.busy.Store(true)
		defer k.busy.Store(false)
		page.ServeHTTP(w, r)
	})
}

// anybody serves page without authentication. mayKnow is true if the client may see details.
func (p *Pages) anybody(page func(w http.ResponseWriter, mayKnow bool)) http.Handler {
	return p.guard(func(w http.ResponseWriter, r *http.Request) { page(w, p.trusted(linkOf(r))) })
}

// guard refuses remote plaintext requests if the server is TLS-only (port 0). It also sets a
// deadline for the request body, which no endpoint reads.
func (p *Pages) guard(page http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength != 0 {
			// The error is ignored because a link always supports deadlines.
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(headerTime))
		}
		if k := linkOf(r); k.secure == nil && !k.local && p.admin.Config.Current().Port == 0 && p.tls() != nil {
			http.Error(w, errNeedsHTTPS, http.StatusForbidden)
			return
		}
		page(w, r)
	})
}

// trusted reports whether a client is exempt from authentication.
func (p *Pages) trusted(k *link) bool { return k.local || !p.admin.Config.Current().ProtectedMode }

// mayRun reports whether the client authenticates as a user who may run the named command. If it
// refuses basic authentication credentials, it records that in ACL LOG.
func (p *Pages) mayRun(k *link, r *http.Request, name string) bool {
	begun := time.Now()
	given, password, ok := r.BasicAuth()
	if !ok {
		return p.certificateAllows(k, name)
	}
	if given == "" { // As in AUTH with only a password.
		given = security.DefaultName
	}
	u := p.users.Authenticate(given, password)
	if u == nil {
		p.log(k, security.Auth, r.Pattern, given)
		retry.Sleep(r.Context(), time.Until(begun.Add(authFailureDelay)))
		return false
	}
	if !p.allows(u, name) {
		p.log(k, security.Command, name, given)
		return false
	}
	return true
}

// certificateAllows reports whether the client's certificate names a user who may run the named
// command. It requires tls-auth-clients-user CN.
func (p *Pages) certificateAllows(k *link, name string) bool {
	if k.secure == nil || len(k.secure.VerifiedChains) == 0 || p.admin.Config.Current().TLS.AuthUser != "CN" {
		return false
	}
	u := p.users.Find(k.secure.PeerCertificates[0].Subject.CommonName)
	return u != nil && u.Rules().On() && p.allows(u, name)
}

func (p *Pages) allows(u *security.User, name string) bool {
	return u.Rules().Check(p.users.Commands.Named(name), [][]byte{[]byte(name)}, 0).Reason == security.Allowed
}

// log records a refusal in ACL LOG. The entry has all CLIENT LIST fields, which parsers expect.
func (p *Pages) log(k *link, reason security.Reason, object, user string) {
	p.users.Log.Add(security.Entry{Reason: reason, Context: security.TopLevel, Object: object, Username: user[:min(len(user), maxLoggedName)], At: time.Now(),
		Client: fmt.Sprintf("id=0 addr=%s laddr=%s fd=-1 name=metrics-page age=0 idle=0 flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 "+
			"rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=0 events=r cmd=NULL user=default redir=-1 resp=2", k.RemoteAddr(), k.LocalAddr())})
}
