package transport

import (
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/security"
)

// This file tracks who a client has authenticated as, for permission checks. That is an ACL user, a
// user of an LDAP directory, or the operator: the built-in user of management programs that connect
// to quorate-operator-socket, which need no password.

// identity is the user that a session acts as. The session's goroutine owns it; other goroutines
// may read operator and the atomic fields.
type identity struct {
	users    *security.Users
	operator bool // the client came through the operator socket; fixed before the session runs

	user          atomic.Pointer[security.User]
	authenticated bool        // see mustAuth
	changingUsers atomic.Bool // see Session.Changing

	blocking blockingCall // what a change of permissions may have to withdraw
}

// beDefault restores the identity of a new connection: the operator, or else the default user. If
// that user now has a password, the client must authenticate.
func (id *identity) beDefault() {
	if id.operator {
		id.user.Store(id.users.Operator())
		id.authenticated = true
		return
	}
	u := id.users.Default()
	id.user.Store(u)
	id.authenticated = u.Rules().Open()
}

// become authenticates the client at addr as u.
func (id *identity) become(u *security.User, addr string) {
	id.user.Store(u)
	id.authenticated = true
	id.logLogin(u, addr)
}

// mustAuth reports whether the client may run only commands such as AUTH and HELLO.
func (id *identity) mustAuth() bool {
	return !id.authenticated && !id.users.Default().Rules().Open()
}

// loggedIn returns the session's user after a queued connection command. AUTH and HELLO run after a
// transaction's data commands, but each data command must be checked for the user at its position.
func (id *identity) loggedIn(q *queuedCommand, before *security.User) *security.User {
	var name, password []byte
	args := q.args
	switch q.node.Spec.Name {
	case "AUTH":
		if name, password = []byte(security.DefaultName), args[1]; len(args) == 3 {
			name, password = args[1], args[2]
		}
	case "HELLO":
		for i := 2; i+2 < len(args); i += 2 {
			if equalFold(args[i], "AUTH") {
				name, password = args[i+1], args[i+2]
				i++
			}
		}
	}
	if name != nil {
		if u := id.users.Authenticate(string(name), string(password)); u != nil {
			return u
		}
	}
	return before
}

// asksDirectory reports whether a login is decided by the directory. It is not for the name of an
// ACL user, nor for any spelling of a disabled one's, because directories ignore case.
func (id *identity) asksDirectory(d Directory, name string) bool {
	users := id.users
	if d == nil || !d.On() || users.Find(name) != nil {
		return false
	}
	name = directoryName(name)
	return !slices.ContainsFunc(users.All(), func(u *security.User) bool { return !u.Rules().On() && directoryName(u.Name) == name })
}

// logLogin records a login, if an operator has enabled that log. Repeated logins of a user from one
// host share an entry.
func (id *identity) logLogin(u *security.User, addr string) {
	logins := &id.users.Logins
	if logins.Kept() == 0 || id.operator {
		return
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil { // the path of a Unix socket
		host = addr
	}
	logins.Add(security.Entry{Reason: security.Allowed, Context: security.TopLevel, Object: host, Username: u.Name, Client: "addr=" + addr, At: time.Now()})
}
