package fsm

import (
	"fmt"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
)

// This file checks ACL rules while a command runs.
//
// Permissions are normally checked before a command enters a batch. However, scripts, and SORT with
// BY or GET, discover further commands or keys as they run. They carry their user's rules, unless
// these allow everything. The log stores the rules before the command, so that all replicas decide
// alike. If only the answering node checked, the others would run what it refused. If each replica
// looked up the user, they might see different revisions.
//
//	#as = <rules>       precedes a command
//	#as + <rules>       continues the rules, because annotation lines must be short

// RunAs describes the user for whom an operation runs.
type RunAs struct {
	// Rules holds the user's permissions, in the format of security.Rules.Permissions.
	Rules string
	// Denied is called for each denial. It is nil on replicas that do not answer the client.
	Denied func(r security.Reason, object string)
}

// notify reports what was denied.
func (a *RunAs) notify(d security.Denial, spec *command.Spec, args [][]byte) {
	if a.Denied != nil {
		a.Denied(d.Reason, d.Object(spec, args))
	}
}

const (
	asLine  = "#as"
	asBytes = 800 // The bytes of rules per line. Redis reads lines of up to 1024 bytes.
)

// appendAs appends the #as lines for a.
func appendAs(dst []byte, a *RunAs) []byte {
	text := escapeAs(a.Rules)
	for sign := " = "; ; sign = " + " {
		n := min(len(text), asBytes)
		dst = append(append(append(dst, asLine...), sign...), text[:n]...)
		dst = append(dst, '\r', '\n')
		if text = text[n:]; text == "" {
			return dst
		}
	}
}

// escapeAs writes rules as one word of printable ASCII.
func escapeAs(text string) string {
	const hex = "0123456789abcdef"
	b := make([]byte, 0, len(text)+len(text)/4)
	for i := range len(text) {
		if c := text[i]; c <= ' ' || c >= 0x7f || c == '%' {
			b = append(b, '%', hex[c>>4], hex[c&15])
		} else {
			b = append(b, c)
		}
	}
	return string(b)
}

// parseAs adds a line's rules to those of the lines before it.
func parseAs(before *RunAs, args [][]byte) (*RunAs, error) {
	if len(args) != 3 || len(args[1]) != 1 || (before == nil) != (args[1][0] == '=') {
		return nil, fmt.Errorf("%w: %.80q", ErrEntry, args)
	}
	if before == nil {
		return &RunAs{Rules: string(args[2])}, nil
	}
	before.Rules += string(args[2])
	return before, nil
}

// unescapeAs undoes escapeAs.
func unescapeAs(text string) (string, error) {
	nibble := func(c byte) int { return strings.IndexByte("0123456789abcdef", c) }
	b := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		if text[i] != '%' {
			b = append(b, text[i])
			continue
		}
		if i+2 >= len(text) || nibble(text[i+1]) < 0 || nibble(text[i+2]) < 0 {
			return "", fmt.Errorf("%w: rules %.80q", ErrEntry, text)
		}
		b = append(b, byte(nibble(text[i+1])<<4|nibble(text[i+2])))
		i += 2
	}
	return string(b), nil
}

// keepRules is the maximum number of cached rule sets.
const keepRules = 64

// rulesOf returns the parsed rules of a. Rules that this version cannot parse allow nothing. It is
// safe for concurrent use.
func (m *Machine) rulesOf(a *RunAs) *security.Rules {
	known := m.rules.Load()
	if known != nil {
		if r := (*known)[a.Rules]; r != nil {
			return r
		}
	}
	r, err := security.ParsePermissions(m.commands, a.Rules)
	if err != nil {
		r = security.NewRules(m.commands, false)
	}
	next := map[string]*security.Rules{a.Rules: r}
	if known != nil && len(*known) < keepRules {
		for text, rules := range *known {
			next[text] = rules
		}
	}
	m.rules.Store(&next)
	return r
}

// Errors of commands that a script's user may not run.
const (
	errScriptUserCommand  = "The user executing the script can't run this command or subcommand"
	errScriptUserKey      = "The user executing the script can't access at least one of the keys mentioned in the command arguments"
	errScriptUserDatabase = "The user executing the script can't access the database that the command uses"
	errScriptUserChannel  = "The user executing the script can't publish to the channel mentioned in the command"
)

// checkUser returns an error if the script's user may not run a command.
func (h *scriptHost) checkUser(args [][]byte) (refused string) {
	as := h.read.as
	if as == nil {
		return ""
	}
	d, spec := h.mayUser(args)
	if d.Reason == security.Allowed {
		return ""
	}
	if spec != nil {
		as.notify(d, spec, args)
	}
	switch d.Reason {
	case security.Database:
		return errScriptUserDatabase
	case security.Key:
		return errScriptUserKey
	case security.Channel:
		return errScriptUserChannel
	}
	return errScriptUserCommand
}

// mayUser checks whether the script's user may run a command. A command that ACL rules cannot name
// is denied.
func (h *scriptHost) mayUser(args [][]byte) (security.Denial, *command.Spec) {
	m := h.read.m
	spec := m.commands.Find(args)
	if spec == nil {
		return security.Denial{Reason: security.Command}, nil
	}
	if spec.Name == "HGETEX" && !h.rules().Has(rules.HgetexWrites) {
		old := *spec
		old.Keys = command.FirstArg(command.KeyRW | command.KeyAccess)
		spec = &old
	}
	if spec.Extract != nil && h.wrongArity(spec, args) {
		lenient := *spec
		lenient.Extract = nil // The key specifications accept any number of arguments.
		spec = &lenient
	}
	return m.rulesOf(h.read.as).CheckAt(h.rules(), spec, args, h.db), spec
}
