package admin

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/security"
)

// Who may read the pages. Readers on this machine may, and with protected-mode off all others. Else
// these prove by HTTP's basic authentication that they are a user of ACL who may run the command that
// would say the same: INFO, and DEBUG for profiles. While the default user needs no password there is
// nobody whom they could be, and the reply says what to do, as clients are.
//
// /health asks nobody: load balancers and orchestrators often can't log in, and a node must not count
// as dead because a password has changed. So it has only its status for strangers. What is missing, as
// slots without a leader or room on a disk, would show them when the cluster is weak.
//
// A password is tried as AUTH tries it, and a failure is in ACL LOG. It is answered at a set time after
// the request came, which doesn't reveal whether the user exists, and costs whoever tries many
// passwords more than this node.

// refusalTime is when a wrong user or password is answered. A check takes microseconds.
const refusalTime = 50 * time.Millisecond

// maxLoggedName is how much of a name goes into ACL LOG: a header is longer than any user's name.
const maxLoggedName = 256

const (
	errNoPassword = "This node is in protected mode and its default user has no password, so it serves only " +
		"requests from this machine. Set a password (requirepass, or ACL SETUSER default) and use " +
		"basic authentication as a user who may run INFO, or set protected-mode no."
	errNeedsUser  = "Requests from other machines need basic authentication as a user who may run %s."
	errNeedsHTTPS = "Requests from other machines must use HTTPS."
)

// only serves a page to those who may run a command.
func (p *Pages) only(command string, page http.Handler) http.Handler {
	return p.inTime(func(w http.ResponseWriter, r *http.Request) {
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

// anybody serves a page to everybody, who may know all of it or not.
func (p *Pages) anybody(page func(w http.ResponseWriter, mayKnow bool)) http.Handler {
	return p.inTime(func(w http.ResponseWriter, r *http.Request) { page(w, p.trusted(linkOf(r))) })
}

// inTime refuses what isn't to be in the clear, and bounds the time for a request's body, which no
// page reads.
func (p *Pages) inTime(page http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength != 0 {
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(headerTime)) // a link can
		}
		if k := linkOf(r); k.secure == nil && !k.local && p.admin.Config.Current().Port == 0 && p.tls() != nil {
			http.Error(w, errNeedsHTTPS, http.StatusForbidden)
			return
		}
		page(w, r)
	})
}

// trusted reports whether a reader needs no password.
func (p *Pages) trusted(k *link) bool { return k.local || !p.admin.Config.Current().ProtectedMode }

// mayRun reports whether the reader is a user who may run a command. It logs who isn't.
func (p *Pages) mayRun(k *link, r *http.Request, name string) bool {
	begun := time.Now()
	given, password, ok := r.BasicAuth()
	if !ok {
		return p.shownCertificate(k, name)
	}
	if given == "" { // as AUTH with a password alone
		given = security.DefaultName
	}
	u := p.users.Authenticate(given, password)
	if u == nil {
		p.log(k, security.Auth, r.Pattern, given)
		retry.Sleep(r.Context(), time.Until(begun.Add(refusalTime)))
		return false
	}
	if !p.allows(u, name) {
		p.log(k, security.Command, name, given)
		return false
	}
	return true
}

// shownCertificate reports whether the reader's certificate names a user who may run a command, where
// clients are users by their certificates.
func (p *Pages) shownCertificate(k *link, name string) bool {
	if k.secure == nil || len(k.secure.VerifiedChains) == 0 || p.admin.Config.Current().TLS.AuthUser != "CN" {
		return false
	}
	u := p.users.Find(k.secure.PeerCertificates[0].Subject.CommonName)
	return u != nil && u.Rules().On() && p.allows(u, name)
}

func (p *Pages) allows(u *security.User, name string) bool {
	return u.Rules().Check(p.users.Commands.Named(name), [][]byte{[]byte(name)}, 0).Reason == security.Allowed
}

// log enters a refusal into ACL LOG. The client has all fields of CLIENT LIST, as programs expect them.
func (p *Pages) log(k *link, reason security.Reason, object, user string) {
	p.users.Log.Add(security.Entry{Reason: reason, Context: security.TopLevel, Object: object, Username: user[:min(len(user), maxLoggedName)], At: time.Now(),
		Client: fmt.Sprintf("id=0 addr=%s laddr=%s fd=-1 name=metrics-page age=0 idle=0 flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 "+
			"rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=0 events=r cmd=NULL user=default redir=-1 resp=2", k.RemoteAddr(), k.LocalAddr())})
}
