package transport

import (
	"cmp"
	"strings"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
)

// A session acts as a user. What he may do is looked at when a command arrives,
// again when EXEC runs it, and in the state machine for the commands of scripts.
// The texts are those of redis-server 7.0.15.

const errWrongPass = "WRONGPASS invalid username-password pair or user is disabled."

// SecurityCommands returns a table's commands as rules of users name them.
func SecurityCommands(t *Table) *security.Commands {
	var top []*command.Spec
	for _, n := range t.All() {
		top = append(top, n.Spec)
	}
	return security.NewCommands(top)
}

// User returns whom the session acts as. Safe for concurrent use.
func (s *Session) User() *security.User { return s.auth.user.Load() }

// login makes the session a user's if the password is right. Otherwise it logs the attempt and returns the error to reply.
func (s *Session) login(name, password, object []byte) (refusal string) {
	u := s.srv.users.Authenticate(string(name), string(password))
	if u == nil && s.auth.asksDirectory(s.srv.opts.Directory, string(name)) {
		var undecided bool
		if u, refusal, undecided = s.askDirectory(string(name), string(password)); undecided {
			return refusal
		}
	}
	if u == nil {
		s.logDenied(security.Auth, s.aclContext(), string(object), string(name), s.currentInfo())
		return cmp.Or(refusal, errWrongPass)
	}
	s.auth.become(u, s.addr)
	if u.Gone() { // deleted in this moment; who did that didn't see this session
		s.ending = true
	}
	return ""
}

// aclContext is what a command is part of, for ACL LOG.
func (s *Session) aclContext() string {
	if s.tx.open || s.executing {
		return security.InMulti
	}
	return security.TopLevel
}

// currentInfo returns what the session shows of itself now. While a transaction runs that is EXEC.
func (s *Session) currentInfo() *info {
	s.publish(false)
	i := s.published()
	if s.ran > 0 {
		i.cmd, i.multi = s.srv.opts.Table.Find([]byte("EXEC")).Spec, s.ran
	}
	return &i
}

// logDenied enters something into ACL LOG.
func (s *Session) logDenied(r security.Reason, context, object, user string, client *info) {
	s.srv.users.Log.Add(security.Entry{Reason: r, Context: context, Object: object, Username: user,
		Client: strings.TrimSuffix(string(s.describeAt(nil, client)), "\n"), At: time.Now()})
}

// denied looks whether a user may run a command while a database is selected, and logs if not.
func (s *Session) denied(u *security.User, node *Node, args [][]byte, db int, context string) security.Reason {
	d := u.Rules().Check(node.Spec, args, db)
	if d.Reason != security.Allowed {
		s.logDenied(d.Reason, context, d.Object(node.Spec, args), u.Name, s.currentInfo())
	}
	return d.Reason
}

// errNoPerm is the reply to a command that its user may not run.
func errNoPerm(r security.Reason, spec *command.Spec) string {
	switch r {
	case security.Database:
		return "NOPERM No permissions to access database" // the rules are Valkey's
	case security.Key:
		return "NOPERM this user has no permissions to access one of the keys used as arguments"
	case security.Channel:
		return "NOPERM this user has no permissions to access one of the channels used as arguments"
	}
	return "NOPERM this user has no permissions to run the '" + spec.FullName() + "' command"
}

// errNoPermNow is the reply to a queued command that its user may not run any more.
func errNoPermNow(r security.Reason) string {
	why := "no permission to execute the command or subcommand"
	switch r {
	case security.Database:
		why = "no permission to access database"
	case security.Key:
		why = "no permission to touch the specified keys"
	case security.Channel:
		why = "no permission to access one of the channels used as arguments"
	}
	return "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. " +
		"This command is no longer allowed for the following reason: " + why
}

// checkRulesLevel returns an error for a command whose user's rules would go into the log, where earlier releases can't read them.
func (s *Session) checkRulesLevel(node *Node) string {
	if u := s.User(); !u.Rules().LimitsDatabases() || s.srv.opts.Router.Level().Has(rules.DatabaseRules) || s.runAs(u, node) == nil {
		return ""
	}
	return "ERR " + (&rules.NeededError{What: "a script of a user who may not use all databases", Level: rules.DatabaseRules, Now: s.srv.opts.Router.Level()}).Error()
}

// runAs returns the user for a command that meets others or keys on its way; nil for
// other commands, and if nothing is forbidden to him.
func (s *Session) runAs(u *security.User, node *Node) *fsm.RunAs {
	spec := node.Spec
	if spec.Group != "scripting" && spec.Name != "SORT" && spec.Name != "SORT_RO" && spec.Name != "ONCE" {
		return nil
	}
	may := u.Rules()
	if may.Unlimited() {
		return nil
	}
	// By the time the command runs the session may have read those that follow.
	client := s.currentInfo()
	return &fsm.RunAs{Rules: may.Permissions(), Denied: func(r security.Reason, object string) {
		s.logDenied(r, security.InScript, object, u.Name, client)
	}}
}

// deniedReply is the reply, in the protocol's form, of a queued command that its user
// may not run any more; nil: he may.
func (s *Session) deniedReply(u *security.User, q *queuedCommand, db int) []byte {
	r := s.denied(u, q.node, q.args, db, security.InMulti)
	if r == security.Allowed {
		return nil
	}
	var w resp.Writer
	w.Error(errNoPermNow(r))
	return w.Buf
}

// ApplyUsers ends the sessions that a change of the users concerns: those whose user
// is gone, or a member for whose groups nobody stands any more, and those that subscribe to what their user may not hear any more. by
// is the session that made the change, which still gets its answer; it may be nil.
func (s *Server) ApplyUsers(c security.Change, by *Session) {
	if len(c.Gone) == 0 && len(c.Limited) == 0 {
		return
	}
	gone, limited := map[*security.User]bool{}, map[*security.User]bool{}
	for _, u := range c.Gone {
		gone[u] = true
	}
	for _, u := range c.Limited {
		limited[u] = true
	}
	for _, session := range s.sessions.all() {
		u := session.User()
		switch {
		case gone[u], u.IsMember() && u.Gone(), (limited[u] || u.IsMember()) && session.subs.any() && !s.hub.permits(session, u.Rules()):
		default:
			continue
		}
		switch {
		case session == by:
			session.ending = true
		case session.auth.changingUsers.Load():
			// It looks itself when it has answered.
		default:
			session.kill()
		}
	}
}

// ReviewUsers ends the sessions whose user is gone, or that subscribe to what he may not hear any more. It is for what changes without an
// ApplyUsers.
func (s *Server) ReviewUsers() {
	for _, session := range s.sessions.all() {
		if u := session.User(); !session.auth.changingUsers.Load() && (u.Gone() || session.subs.any() && !s.hub.permits(session, u.Rules())) {
			session.kill()
		}
	}
}

// EndUnproven ends the sessions of the default user, but for those that make a change.
// It is for a server that learns late that he has a password.
func (s *Server) EndUnproven() {
	for _, session := range s.sessions.all() {
		if session.User() == s.users.Default() && !session.auth.changingUsers.Load() {
			session.kill()
		}
	}
}

// Changing runs something that may end this very session by a change of the users
// that comes back from the cluster; it is answered before.
func (s *Session) Changing(run func()) {
	s.auth.changingUsers.Store(true)
	run()
	s.auth.changingUsers.Store(false)
	if u := s.User(); u.Gone() || s.subs.any() && !s.srv.hub.permits(s, u.Rules()) {
		s.ending = true
	}
}

// permits reports whether rules allow all of a session's subscriptions.
func (h *hub) permits(s *Session, rules *security.Rules) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for kind, names := range s.subs.names {
		for name := range names {
			if !rules.Hears([]byte(name), kind == patterns) {
				return false
			}
		}
	}
	return true
}
