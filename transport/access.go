package transport

import (
	"bytes"
	"cmp"
	"strings"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
)

// A user's permissions are checked when a command arrives, again when EXEC runs it, and in the
// state machine for commands that scripts call. The error texts are those of redis-server 7.0.15.
// For blocked commands, see blocked_access.go.

const errWrongPass = "WRONGPASS invalid username-password pair or user is disabled."

// SecurityCommands returns a table's commands in the form that ACL rules use.
func SecurityCommands(t *Table) *security.Commands {
	var top []*command.Spec
	for _, n := range t.All() {
		top = append(top, n.Spec)
	}
	return security.NewCommands(top)
}

// User returns the session's user. It is safe for concurrent use.
func (s *Session) User() *security.User { return s.auth.user.Load() }

// login authenticates the session. If that fails, it logs the attempt and returns the error reply.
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
	if u.Gone() { // a concurrent deletion did not see this session
		s.ending = true
	}
	return ""
}

// aclContext returns the context field for ACL LOG.
func (s *Session) aclContext() string {
	if s.tx.open || s.tx.executing || s.tx.ran > 0 {
		return security.InMulti
	}
	return security.TopLevel
}

// currentInfo publishes and returns the session's state. During a transaction, its command is EXEC.
func (s *Session) currentInfo() *info {
	s.publish(false)
	i := s.published()
	if s.tx.ran > 0 {
		i.cmd, i.multi = s.srv.opts.Table.Find([]byte("EXEC")).Spec, s.tx.ran
	}
	return &i
}

// logDenied adds an entry to ACL LOG.
func (s *Session) logDenied(r security.Reason, context, object, user string, client *info) {
	s.srv.users.Log.Add(security.Entry{Reason: r, Context: context, Object: object, Username: user,
		Client: strings.TrimSuffix(string(s.describeAt(nil, client)), "\n"), At: time.Now()})
}

// denied checks whether a user may run a command in a database, and logs a denial.
func (s *Session) denied(u *security.User, node *Node, args [][]byte, db int, context string) security.Reason {
	if isFence(node) {
		args = leaseOnly(args)
	}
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
		return "NOPERM No permissions to access database" // database rules come from Valkey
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

// checkRulesLevel returns an error reply if the command would put ACL rules into the log that
// earlier releases cannot read.
func (s *Session) checkRulesLevel(node *Node) string {
	if u := s.User(); !u.Rules().LimitsDatabases() || s.srv.opts.Router.Level().Has(rules.DatabaseRules) || s.runAs(u, node) == nil {
		return ""
	}
	return s.NeedsLevel("a script of a user who may not use all databases", rules.DatabaseRules)
}

// runAs returns the permissions for a command that finds further commands or keys while it runs, or
// that may read the stream of a capture. It returns nil for other commands and for unrestricted users.
func (s *Session) runAs(u *security.User, node *Node) *fsm.RunAs {
	spec, may, context := node.Spec, u.Rules(), security.InScript
	switch {
	case may.Unlimited():
		return nil
	case spec.Group == "scripting", spec.Name == "SORT", spec.Name == "SORT_RO", spec.Name == "ONCE", spec.Name == "FENCE":
	case node.Item.Data != nil && (fsm.QueriesLabels(node.Item.Data) || s.limitsCaptures(may, node.Item.Data)):
		context = s.aclContext()
	default:
		return nil
	}
	// Capture this now: the session may read further commands before this one runs.
	client := s.currentInfo()
	return &fsm.RunAs{Rules: may.Permissions(), Denied: func(r security.Reason, object string) {
		s.logDenied(r, context, object, u.Name, client)
	}}
}

// limitsCaptures reports whether a command could read a capture that the rules forbid.
func (s *Session) limitsCaptures(may *security.Rules, cmd *fsm.Command) bool {
	return cmd.Capture&call.ReadsEntries != 0 && !may.Unlimited() && may.LimitsReads() &&
		s.srv.opts.Router.Level().Has(rules.DatabaseRules) // A reader may block until captures exist.
}

// deniedReply returns the encoded error if the user may no longer run a queued command, or nil.
func (s *Session) deniedReply(u *security.User, q *queuedCommand, db int) []byte {
	r := s.denied(u, q.node, q.args, db, security.InMulti)
	if r == security.Allowed {
		return nil
	}
	var w resp.Writer
	w.Error(errNoPermNow(r))
	return w.Buf
}

// ApplyUsers closes the sessions affected by a change of users: those whose user was deleted, those
// of directory members whose groups no longer map to a user, and those with subscriptions that are
// no longer permitted. by is the session that made the change, which still gets its reply. It may
// be nil. Blocked commands that are no longer permitted end with an error.
func (s *Server) ApplyUsers(c security.Change, by *Session) {
	if len(c.Gone) == 0 && len(c.Limited) == 0 {
		return
	}
	defer s.withdrawForbidden()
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
		case gone[u], u.IsMember() && u.Gone(), (limited[u] || u.IsMember()) && session.subs.any() && !session.subs.permittedBy(u.Rules()):
		default:
			continue
		}
		switch {
		case session == by:
			session.ending = true
		case session.auth.changingUsers.Load():
			// The session checks this itself; see Changing.
		default:
			session.kill()
		}
	}
}

// ReviewUsers closes the sessions whose user is gone or whose subscriptions are no longer
// permitted. It handles changes for which ApplyUsers is not called.
func (s *Server) ReviewUsers() {
	defer s.withdrawForbidden()
	for _, session := range s.sessions.all() {
		if u := session.User(); !session.auth.changingUsers.Load() && (u.Gone() || session.subs.any() && !session.subs.permittedBy(u.Rules())) {
			session.kill()
		}
	}
}

// EndUnproven closes the sessions of the default user, except for those inside Changing. A server
// calls it if it learns late that this user has a password.
func (s *Server) EndUnproven() {
	for _, session := range s.sessions.all() {
		if session.User() == s.users.Default() && !session.auth.changingUsers.Load() {
			session.kill()
		}
	}
}

// Changing runs a change of users that may affect this session when the cluster applies it. If so,
// the session closes only after its reply.
func (s *Session) Changing(run func()) {
	s.auth.changingUsers.Store(true)
	run()
	s.auth.changingUsers.Store(false)
	if u := s.User(); u.Gone() || s.subs.any() && !s.subs.permittedBy(u.Rules()) {
		s.ending = true
	}
}

// MayRunOnAllKeys reports whether a command exists under its own name, and whether the user may run it on
// all keys of all databases. line is an example of it.
func (s *Session) MayRunOnAllKeys(line string) bool {
	args, rules := bytes.Fields([]byte(line)), s.User().Rules()
	spec := s.srv.Users().Commands.Find(args)
	return spec != nil && s.srv.opts.Table.Called(args[0]) != nil &&
		(rules.Unlimited() || !rules.LimitsDatabases() && rules.CoversPrefixes(spec, args, s.db, []string{""}, true))
}
