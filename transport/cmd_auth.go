package transport

import (
	"context"
	"time"

	"github.com/quorate/quorate/security"
)

// AUTH first looks for the name among the ACL users, and then asks the LDAP directory, if there is
// one. That may take seconds, so only this session waits. It stops waiting if the client
// disconnects, and processes no further input meanwhile.
//
// A transaction cannot wait for the directory, because all of its permissions are checked before
// its first command runs.

// Directory authenticates users that are not ACL users of the server. It is safe for concurrent
// use.
type Directory interface {
	// On reports whether a directory is configured.
	On() bool
	// Login returns the user if the password is correct. Otherwise refusal is the error reply, or
	// "" for a wrong password, and undecided is true if the directory did not reject the user.
	// Login returns early if ctx is done.
	Login(ctx context.Context, name, password string) (u *security.User, refusal string, undecided bool)
}

const errDirectoryInMulti = "ERR an LDAP user cannot log in inside a transaction"

// authCmd implements AUTH [username] password.
func authCmd(s *Session, args [][]byte) {
	name, password := []byte(security.DefaultName), args[1]
	switch {
	case len(args) > 3:
		s.Error(errSyntax)
		return
	case len(args) == 3:
		name, password = args[1], args[2]
	case s.srv.users.Default().Rules().NoPass():
		s.Error("ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?")
		return
	}
	if refusal := s.login(name, password, args[0]); refusal != "" {
		s.Error(refusal)
		return
	}
	s.OK()
}

// directoryAnswer is what Directory.Login returns.
type directoryAnswer struct {
	user      *security.User
	refusal   string
	undecided bool
}

// askDirectory is Directory.Login for this session's client.
func (s *Session) askDirectory(name, password string) (u *security.User, refusal string, undecided bool) {
	if s.tx.executing {
		return nil, errDirectoryInMulti, true
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	answers := make(chan directoryAnswer, 1)
	// Owned by the session. It ends when the directory answers, or soon after cancel.
	go func() {
		u, refusal, undecided := s.srv.opts.Directory.Login(ctx, name, password)
		answers <- directoryAnswer{u, refusal, undecided}
	}()
	began, look := time.Now(), time.NewTicker(pauseLook)
	defer look.Stop()
	for waits := false; ; {
		select {
		case got := <-answers:
			return got.user, got.refusal, got.undecided
		case <-look.C:
		}
		if !waits { // send earlier replies, and let push messages through
			waits = true
			s.publish(false)
			if !s.write() {
				s.killed.Store(true)
			}
			s.out.queue.rest()
			defer s.out.queue.begin()
		}
		if time.Since(began) >= abandonedAfter {
			s.leftWaiting()
		}
		if s.stopping() {
			return nil, errStopping, true
		}
	}
}

// errStopping is the reply to a client that is waiting when the server shuts down.
const errStopping = "TRYAGAIN the server is shutting down"
