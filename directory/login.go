package directory

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	"github.com/go-ldap/ldap/v3"
)

// This file performs one login at one server. Each attempt has its own connection. A pool would
// have to handle connections that the server has closed, and must never reuse the previous user's
// bind. With the cache, it would not be noticeably faster.
//
// Any error result of the user's bind counts as a wrong password, except the codes in undecided.
// Other errors are reported as a Failure: a locked service account must not look like a wrong
// password.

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

// String describes the step as completed, for reports.
func (s Step) String() string {
	return [...]string{"server reached", "service account bound", "user found", "password right", "groups found", "roles that follow"}[s]
}

// ErrWrong is returned for an unknown user or a wrong password.
var ErrWrong = errors.New("there is no such user in the directory, or the password is wrong")

// Failure is an error that kept a server from accepting or rejecting a login.
type Failure struct {
	Step   Step
	Server string // its URL
	Err    error

	tryNext bool // Another server may succeed.
	silent  bool // The server has answered no bind or search of this attempt.
}

// Error implements error.
func (f *Failure) Error() string { return fmt.Sprintf("%s: %v (step: %s)", f.Server, f.Err, f.Step) }

// Unwrap returns the cause.
func (f *Failure) Unwrap() error { return f.Err }

// attempt is a login at one server.
type attempt struct {
	conf            *Config
	server          *server
	name, password  string
	skipPassword    bool               // Only look up the groups, for Directory.Test.
	onStep          func(Step, string) // Called after each successful step.
	earlierFailures string             // Why the preceding servers failed or were skipped.
	rejection       string             // The reason for ErrWrong.
	answered        atomic.Bool        // The server has answered a bind or search.

	link        *link
	conn        *ldap.Conn
	dn          string
	entryGroups []string // groups listed in the user's entry
	refs        []string // continuation references of the last search
}

// run returns the user's groups, ErrWrong or a *Failure.
func (a *attempt) run(ctx context.Context) (groups []string, err error) {
	step := Reach
	fail := func(err error) error {
		if errors.Is(err, ErrWrong) {
			return err
		}
		c := code(err)
		return &Failure{Step: step, Server: a.server.url.String(), Err: a.link.explain(ctx, err), silent: !a.answered.Load(),
			tryNext: a.link.failed() || c == ldap.LDAPResultBusy || c == ldap.LDAPResultUnavailable}
	}
	if a.link, a.conn, err = a.server.connect(ctx, a.conf); err != nil {
		return nil, fail(err)
	}
	defer a.link.end(a.conn)
	a.onStep(step, a.server.url.String()+a.link.encryption()+a.earlierFailures)

	step = Bind
	if err := a.bindService(); err != nil {
		return nil, fail(err)
	}
	step = Find
	if err := a.find(); err != nil {
		return nil, fail(err)
	}
	a.onStep(step, a.dn)
	step = Password
	if !a.skipPassword {
		// The check ends with ctx, which the caller cancels.
		defer time.AfterFunc(a.conf.Timeout/2, func() { a.checkServer(ctx) }).Stop()
		if err := a.bindUser(); err != nil {
			return nil, fail(err)
		}
		a.onStep(step, "")
	}
	step = Groups
	if groups, err = a.groups(); err != nil {
		return nil, fail(err)
	}
	if len(groups) == 0 {
		a.onStep(step, list(groups)+a.unfollowed())
	} else {
		a.onStep(step, list(groups))
	}
	return groups, nil
}

// bindService binds as the service account, if one is configured.
func (a *attempt) bindService() error {
	if a.conf.BindDN == "" {
		a.onStep(Bind, "none is configured: searches are anonymous")
		return nil
	}
	if err := a.bind(a.conf.BindDN, a.conf.BindPassword); err != nil {
		return err
	}
	a.onStep(Bind, a.conf.BindDN)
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
	a.link.resetReadLimit()
	err := a.conn.Bind(dn, password)
	a.noteAnswer(err)
	return err
}

// noteAnswer records whether a request that ended with err got a response.
func (a *attempt) noteAnswer(err error) {
	if err == nil || code(err) != noResultCode {
		a.answered.Store(true)
	}
}

// checkServer tells a silent server from one that delays only this user's bind, for example to wait
// for a second factor. It binds anonymously on another connection. A refusal is an answer too.
func (a *attempt) checkServer(ctx context.Context) {
	if a.answered.Load() {
		return
	}
	if l, conn, err := a.server.connect(ctx, a.conf); err == nil {
		defer l.end(conn)
		a.noteAnswer(conn.UnauthenticatedBind(""))
	}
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
		a.rejection = "no entry below " + displayDN(s.Base) + " matches " + s.filled(a.name, "") + a.unfollowed()
		return ErrWrong
	case found[0].DN == "": // A bind with an empty DN could succeed anonymously.
		return errors.New("the search found an entry without a DN")
	}
	a.dn, a.entryGroups = found[0].DN, found[0].GetEqualFoldAttributeValues(a.conf.GroupAttribute)
	return nil
}

// undecided lists the result codes of a bind that do not tell whether the password is correct.
var undecided = []uint16{ldap.LDAPResultOperationsError, ldap.LDAPResultProtocolError, ldap.LDAPResultTimeLimitExceeded, ldap.LDAPResultConfidentialityRequired,
	ldap.LDAPResultStrongAuthRequired, ldap.LDAPResultReferral, ldap.LDAPResultBusy, ldap.LDAPResultUnavailable, ldap.LDAPResultOther}

// bindUser verifies the password by binding as the user. The password must not be empty; see
// wellFormed.
func (a *attempt) bindUser() error {
	err := a.bind(a.dn, a.password)
	if c := code(err); err == nil || c == noResultCode {
		return err
	} else if !slices.Contains(undecided, c) {
		a.rejection = resultText(err)
		return ErrWrong
	}
	return explainReferral(err)
}

// groups returns the names of the user's groups, as the directory spells them.
func (a *attempt) groups() ([]string, error) {
	byEntry := a.conf.GroupAttribute != ""
	if byEntry && a.conf.UserDN == "" || !byEntry && a.conf.GroupSearch.IsZero() {
		return a.entryGroups, nil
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

// search returns the matching entries, with the given attribute unless that is empty. most is the
// size limit, or 0 for no limit.
func (a *attempt) search(s Search, filter string, most int, attribute string) ([]*ldap.Entry, error) {
	if attribute == "" {
		attribute = "1.1" // RFC 4511: no attributes
	}
	a.link.resetReadLimit()
	r, err := a.conn.Search(ldap.NewSearchRequest(s.Base, scopes[s.Scope], ldap.NeverDerefAliases, most, int(a.conf.Timeout.Seconds())+1, false,
		filter, []string{attribute}, nil))
	a.noteAnswer(err)
	if err != nil {
		return nil, explainReferral(err)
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

// noResultCode is the code of an error that did not come from the server.
const noResultCode = ^uint16(0)

// code returns the LDAP result code in err, or noResultCode.
func code(err error) uint16 {
	var e *ldap.Error
	if errors.As(err, &e) && e.ResultCode < ldap.ErrorNetwork {
		return e.ResultCode
	}
	return noResultCode
}

// resultText formats an LDAP result code and its diagnostic message as one line.
func resultText(err error) string {
	var e *ldap.Error
	if !errors.As(err, &e) {
		return err.Error()
	}
	text := ldap.LDAPResultCodeMap[e.ResultCode]
	if detail := strings.TrimSpace(e.Err.Error()); detail != "" {
		text += " (" + oneLine(detail) + ")"
	}
	return text
}

// explainReferral converts a referral with referralError, and returns other errors unchanged.
func explainReferral(err error) error {
	if code(err) != ldap.LDAPResultReferral {
		return err
	}
	var e *ldap.Error
	errors.As(err, &e)
	return referralError(referrals(e.Packet))
}

// referralTag is the BER tag of the referral field in an LDAPResult (RFC 4511, 4.1.9).
const referralTag = 3

// referrals returns the referral URLs in a response.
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

// referralError returns the error for a referral. Referrals are never followed, because that would
// send passwords to any server that a response names.
func referralError(urls []string) error {
	return fmt.Errorf("the directory refers to another server, %s: passwords are sent "+
		"only to configured servers, so add it to the configuration", list(urls))
}

// list joins strings from the directory for a message, and abbreviates a long list.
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
		quoted[i] = oneLine(t)
	}
	return strings.Join(quoted, "; ")
}

// oneLine sanitizes and truncates a string from the directory for a one-line message.
func oneLine(text string) string {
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

// displayDN formats a possibly empty DN for a message.
func displayDN(dn string) string {
	if dn == "" {
		return "the root"
	}
	return dn
}
