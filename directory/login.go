package directory

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	ber "github.com/go-asn1-ber/asn1-ber"
	"github.com/go-ldap/ldap/v3"
)

// A login takes these steps at one server, on a connection of its own, which is closed behind it. Connections that are kept were turned
// down: a server closes them when it likes, each has somebody bound who must not be taken for the next one, and with the cache there
// is nothing to gain that a user would notice.
//
// Whatever a server answers to the password counts as a refusal unless it says that it can't tell now. Everything else that goes wrong is
// an error of its own: a service account that was locked must not look like a wrong password.

// Step is a part of a login.
type Step int

// The steps, in their order.
const (
	Reach Step = iota
	Bind
	Find
	Password
	Groups
	Roles
)

// String returns what is so after the step.
func (s Step) String() string {
	return [...]string{"server reached", "service account bound", "user found", "password right", "groups found", "roles that follow"}[s]
}

// ErrWrong is returned for a name that the directory doesn't have, and for a password that isn't right.
var ErrWrong = errors.New("there is no such user in the directory, or the password is wrong")

// Failure is why a directory gave no answer.
type Failure struct {
	Step   Step
	Server string // its URL
	Err    error

	elsewhere bool // another server may do better
	silent    bool // the server has answered nothing at all
}

// Error implements error.
func (f *Failure) Error() string { return fmt.Sprintf("%s: %v (step: %s)", f.Server, f.Err, f.Step) }

// Unwrap returns the cause.
func (f *Failure) Unwrap() error { return f.Err }

// attempt is a login at one server.
type attempt struct {
	conf           *Config
	server         *server
	name, password string
	dry            bool               // whatever the password is, only the user's groups are wanted
	say            func(Step, string) // hears of each step that went well
	before         string             // why others weren't asked
	why            string             // what the server said with a refusal
	answered       bool               // the server has answered something

	link *link
	conn *ldap.Conn
	dn   string
	own  []string // groups that the user's entry names
	refs []string // continuation references of the last search
}

// run returns the user's groups, ErrWrong or a *Failure.
func (a *attempt) run(ctx context.Context) (groups []string, err error) {
	step := Reach
	fail := func(err error) error {
		if errors.Is(err, ErrWrong) {
			return err
		}
		c := code(err)
		return &Failure{Step: step, Server: a.server.url.String(), Err: a.link.explain(ctx, err), silent: !a.answered,
			elsewhere: a.link.failed() || c == ldap.LDAPResultBusy || c == ldap.LDAPResultUnavailable}
	}
	if a.link, a.conn, err = a.server.connect(ctx, a.conf); err != nil {
		return nil, fail(err)
	}
	defer a.link.end(a.conn)
	a.say(step, a.server.url.String()+a.link.encryption()+a.before)

	step = Bind
	if err := a.bindService(); err != nil {
		return nil, fail(err)
	}
	step = Find
	if err := a.find(); err != nil {
		return nil, fail(err)
	}
	a.say(step, a.dn)
	step = Password
	if !a.dry {
		if err := a.prove(); err != nil {
			return nil, fail(err)
		}
		a.say(step, "")
	}
	step = Groups
	if groups, err = a.groups(); err != nil {
		return nil, fail(err)
	}
	if len(groups) == 0 {
		a.say(step, list(groups)+a.unfollowed())
	} else {
		a.say(step, list(groups))
	}
	return groups, nil
}

// bindService makes the service account ask what follows.
func (a *attempt) bindService() error {
	if a.conf.BindDN == "" {
		a.say(Bind, "none is configured: searches are anonymous")
		return nil
	}
	if err := a.bind(a.conf.BindDN, a.conf.BindPassword); err != nil {
		return err
	}
	a.say(Bind, a.conf.BindDN)
	return nil
}

// rebindService returns to the service account after the user's bind. Without one, the user searches.
func (a *attempt) rebindService() error {
	if a.conf.BindDN == "" {
		return nil
	}
	return a.bind(a.conf.BindDN, a.conf.BindPassword)
}

func (a *attempt) bind(dn, password string) error {
	a.link.expect()
	err := a.conn.Bind(dn, password)
	a.answered = a.answered || err == nil || code(err) != none
	return err
}

// find sets the user's DN.
func (a *attempt) find() error {
	if isAccountName(a.conf.UserDN) {
		return a.fillAccountName()
	}
	if a.conf.UserDN != "" {
		a.dn = fill(a.conf.UserDN, ldap.EscapeDN, a.name, "")
		return nil
	}
	s := a.conf.UserSearch
	found, err := a.search(s, s.filled(a.name, ""), 2, a.conf.GroupAttribute)
	switch {
	case code(err) == ldap.LDAPResultSizeLimitExceeded, err == nil && len(found) > 1:
		return errors.New("the search found more than one entry for the name, so the user is ambiguous")
	case err != nil:
		return err
	case len(found) == 0:
		a.why = "no entry below " + named(s.Base) + " matches " + s.filled(a.name, "") + a.unfollowed()
		return ErrWrong
	case found[0].DN == "": // whoever binds without a name is let in
		return errors.New("the search found an entry without a DN")
	}
	a.dn, a.own = found[0].DN, found[0].GetEqualFoldAttributeValues(a.conf.GroupAttribute)
	return nil
}

// undecided are the answers to a password that say nothing about it.
var undecided = []uint16{ldap.LDAPResultOperationsError, ldap.LDAPResultProtocolError, ldap.LDAPResultTimeLimitExceeded, ldap.LDAPResultConfidentialityRequired,
	ldap.LDAPResultStrongAuthRequired, ldap.LDAPResultReferral, ldap.LDAPResultBusy, ldap.LDAPResultUnavailable, ldap.LDAPResultOther}

// prove binds as the user. An empty password never gets here: a server takes it for somebody who wants to be nobody, and agrees.
func (a *attempt) prove() error {
	err := a.bind(a.dn, a.password)
	if c := code(err); err == nil || c == none {
		return err
	} else if !slices.Contains(undecided, c) {
		a.why = said(err)
		return ErrWrong
	}
	return referred(err)
}

// groups returns the names of the user's groups, as the directory has them.
func (a *attempt) groups() ([]string, error) {
	byEntry := a.conf.GroupAttribute != ""
	if byEntry && a.conf.UserDN == "" || !byEntry && a.conf.GroupSearch.IsZero() {
		return a.own, nil
	}
	if err := a.rebindService(); err != nil {
		return nil, err
	}
	if err := a.resolveAccount(); err != nil {
		return nil, err
	}
	if byEntry {
		found, err := a.search(Search{Base: a.dn, Scope: "base"}, "(objectClass=*)", 2, a.conf.GroupAttribute)
		if err != nil || len(found) != 1 {
			return nil, errors.Join(errors.New("the user's entry can't be read"), err)
		}
		return found[0].GetEqualFoldAttributeValues(a.conf.GroupAttribute), nil
	}
	s := a.conf.GroupSearch
	found, err := a.search(s, s.filled(a.name, a.dn), 0, "")
	if err != nil {
		return nil, err
	}
	var groups []string
	for _, g := range found {
		groups = append(groups, g.DN)
	}
	return groups, nil
}

// search returns entries with one attribute, or none.
func (a *attempt) search(s Search, filter string, most int, attribute string) ([]*ldap.Entry, error) {
	if attribute == "" {
		attribute = "1.1" // RFC 4511: no attributes
	}
	a.link.expect()
	r, err := a.conn.Search(ldap.NewSearchRequest(s.Base, scopes[s.Scope], ldap.NeverDerefAliases, most, int(a.conf.Timeout.Seconds())+1, false,
		filter, []string{attribute}, nil))
	a.answered = a.answered || err == nil || code(err) != none
	if err != nil {
		return nil, referred(err)
	}
	// Continuation references (RFC 4511, 4.5.3) are no failure, even without entries: Active Directory
	// adds them to every search from the root of a domain.
	a.refs = r.Referrals
	return r.Entries, nil
}

// unfollowed describes the references of the last search for a report, or returns "".
func (a *attempt) unfollowed() string {
	if len(a.refs) == 0 {
		return ""
	}
	return " (references to other servers are not followed: " + list(a.refs) + ")"
}

// none is the code of an error that the server hasn't sent.
const none = ^uint16(0)

// code returns the server's result code, or none.
func code(err error) uint16 {
	var e *ldap.Error
	if errors.As(err, &e) && e.ResultCode < ldap.ErrorNetwork {
		return e.ResultCode
	}
	return none
}

// said returns what a server has answered, in one line.
func said(err error) string {
	var e *ldap.Error
	if !errors.As(err, &e) {
		return err.Error()
	}
	text := ldap.LDAPResultCodeMap[e.ResultCode]
	if detail := strings.TrimSpace(e.Err.Error()); detail != "" {
		text += " (" + short(detail) + ")"
	}
	return text
}

// referred explains an error that sends us to another server.
func referred(err error) error {
	if code(err) != ldap.LDAPResultReferral {
		return err
	}
	var e *ldap.Error
	errors.As(err, &e)
	return otherServer(referrals(e.Packet))
}

// referralTag is that of the referral in an LDAPResult (RFC 4511, 4.1.9).
const referralTag = 3

// referrals returns the URLs in an answer.
func referrals(p *ber.Packet) (urls []string) {
	if p == nil || len(p.Children) < 2 {
		return nil
	}
	for _, part := range p.Children[1].Children {
		if part.ClassType != ber.ClassContext || part.Tag != referralTag {
			continue
		}
		for _, u := range part.Children {
			urls = append(urls, ber.DecodeString(u.Data.Bytes()))
		}
	}
	return urls
}

// otherServer is the error for a referral. To follow it was turned down: it would have passwords sent wherever an answer says.
func otherServer(urls []string) error {
	return fmt.Errorf("the directory refers to another server, %s: passwords are sent "+
		"only to configured servers, so add it to the configuration", list(urls))
}

// list joins texts of a directory for people.
func list(texts []string) string {
	const most = 20
	if len(texts) == 0 {
		return "none"
	}
	if len(texts) > most {
		return fmt.Sprintf("%s and %d more", list(texts[:most]), len(texts)-most)
	}
	quoted := make([]string, len(texts))
	for i, t := range texts {
		quoted[i] = short(t)
	}
	return strings.Join(quoted, "; ")
}

// short returns a text of a directory so that it fits into a line.
func short(text string) string {
	const most = 300
	text = strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "?"))
	if len(text) > most {
		text = strings.ToValidUTF8(text[:most], "") + "..."
	}
	return text
}

// named returns a DN for people.
func named(dn string) string {
	if dn == "" {
		return "the root"
	}
	return dn
}
