package directory

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// This file helps an administrator find out why an LDAP login fails. It reports each step of a
// trial login, from reaching a server to mapping the user's groups to roles.

// Result is the outcome of one step of Directory.Test.
type Result struct {
	Step    Step
	OK      bool
	Skipped bool   // it wasn't tried
	Text    string // what was found, or why it failed
}

// Test performs a login without the cache, and returns the result of each step up to the first
// failure. An empty password skips the password check, so that an administrator can inspect another
// user's permissions. roles maps groups to roles.
func (d *Directory) Test(ctx context.Context, name, password string, roles func(groups []string) []string) (results []Result) {
	note := func(s Step, ok bool, text string) {
		// A retry at the next server replaces the results from this step on.
		results = append(cut(results, s), Result{Step: s, OK: ok, Text: text})
	}
	onStep := func(s Step, text string) {
		if s == Groups && password == "" {
			results = append(cut(results, Password), Result{Step: Password, Skipped: true, Text: "skipped because no password was given"})
		}
		note(s, true, text)
	}
	if !wellFormed(name, "x") {
		note(Reach, false, "invalid user name: it is empty, too long or not UTF-8")
		return results
	}
	if len(password) > maxPassword {
		note(Reach, false, "invalid password: it is too long")
		return results
	}
	groups, why, err := d.queryServers(ctx, name, password, true, onStep)
	var f *Failure
	var all *unreachable
	switch {
	case errors.Is(err, ErrWrong) && len(results) > 0 && results[len(results)-1].Step < Find:
		note(Find, false, why)
	case errors.Is(err, ErrWrong):
		note(Password, false, hint(why))
	case errors.As(err, &f) && !errors.As(err, &all):
		note(f.Step, false, f.Server+": "+f.Err.Error())
	case err != nil:
		note(Reach, false, err.Error())
	default:
		if follow := roles(groups); len(follow) > 0 {
			note(Roles, true, strings.Join(follow, " "))
		} else {
			note(Roles, false, "none: no group of this user maps to a role, so the user cannot log in")
		}
	}
	return results
}

// Passed reports whether the test reached the last step, and each step succeeded or was skipped.
func Passed(results []Result) bool {
	for _, r := range results {
		if !r.OK && !r.Skipped {
			return false
		}
	}
	return len(results) > 0 && results[len(results)-1].Step == Roles
}

// cut returns the results before a step.
func cut(results []Result, s Step) []Result {
	for i, r := range results {
		if r.Step >= s {
			return results[:i]
		}
	}
	return results
}

// hints explains the "data" codes in Active Directory's bind errors.
var hints = map[string]string{
	"52e": "the password is wrong", "525": "there is no such user", "530": "login is not allowed at this time of day", "531": "login is not allowed from this machine", "532": "the password has expired",
	"533": "the user is disabled", "701": "the account has expired", "773": "the password must be changed first", "775": "the user is locked",
}

// hint prefixes a bind error with the explanation of its code, if there is one.
func hint(why string) string {
	if _, rest, ok := strings.Cut(why, ", data "); ok {
		if number, _, _ := strings.Cut(rest, ","); hints[number] != "" {
			return fmt.Sprintf("%s: %s", hints[number], why)
		}
	}
	return why
}
