package transport

import (
	"context"
	"time"

	"github.com/quorate/quorate/security"
)

// AUTH looks for a name among the server's own users. Others are asked for in a directory, if there is one: that may take seconds, so the
// session alone waits. It ends the wait when its client is gone, and what the client has sent behind the AUTH stays where it is until then.
//
// In a transaction nobody waits: its commands are checked for their user before the first of them runs.

// Directory knows users that the server has none of itself. Safe for concurrent use.
type Directory interface {
	// On reports whether there is anybody to ask.
	On() bool
	// Login returns a user whose password is right. Otherwise refusal is the error to reply, "" for that of a wrong password, and undecided
	// says that the directory hasn't refused him. It returns early when ctx ends.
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
	if s.executing {
		return nil, errDirectoryInMulti, true
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	answers := make(chan directoryAnswer, 1)
	// Owned by the session. Ends when the directory has answered, at the latest soon after cancel.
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
		if !waits { // what was answered before goes out, and messages do, too
			waits = true
			s.publish(false)
			if !s.write() {
				s.killed.Store(true)
			}
			s.pushes.rest()
			defer s.pushes.begin()
		}
		if time.Since(began) >= abandonedAfter {
			s.leftWaiting()
		}
		if s.stopping() {
			return nil, errStopping, true
		}
	}
}

// errStopping is for a client that waits while the server ends.
const errStopping = "TRYAGAIN the server is shutting down"
