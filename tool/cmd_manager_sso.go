package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/quorate/quorate/manager/remote"
)

// This file implements the commands for external logins: "manager ldap" and "manager sso" edit and
// test the settings, and "manager group" maps external groups to roles.

// externalLoginCommand returns the setup for the LDAP or SSO commands, depending on s.
func externalLoginCommand(s *remote.Settings) setup {
	return func(c *call) action {
		f := newManagerFlags(c)
		secret := f.Bool("secret", false, "Prompt for "+s.Secret+", or read it from standard input")
		person := s == remote.LDAP
		without := new(bool)
		if person {
			without = f.Bool("no-password", false, "Only look up the user's permissions, without prompting for a password")
		}
		return func(ctx context.Context, words []string, _, _ io.Writer) error {
			if words[0] == "set" && len(words) == 1 && !*secret {
				return misused(f.call, "nothing to change: pass NAME=VALUE, where NAME is one of %s", strings.Join(s.Names(), ", "))
			}
			var typed string
			var err error
			if asks := words[0] == "test" && person && !*without; asks || words[0] == "set" && *secret {
				whose := s.Secret
				if asks {
					whose = words[1]
				}
				if typed, err = f.promptPassword(ctx, true, false, whose); err != nil {
					return f.refused(err)
				}
			}
			c, err := f.client(ctx, false)
			if err != nil {
				return f.refused(err)
			}
			return f.refused(f.runExternalLogin(ctx, c, s, words, typed))
		}
	}
}

// runExternalLogin sets, tests, deletes or shows the LDAP or SSO settings.
func (f *managerFlags) runExternalLogin(ctx context.Context, c *remote.Client, s *remote.Settings, words []string, secret string) error {
	switch words[0] {
	case "set":
		fields, err := s.Read(words[1:], secret)
		if err == nil {
			err = s.Change(ctx, c, fields)
		}
		test := f.cmd.Parent().CommandPath() + " test"
		if s == remote.LDAP {
			test += " USER"
		}
		return errors.Join(err, f.answerIf(ctx, c, err == nil, "The settings are saved. To test them, run: "+test))
	case "test":
		var who map[string]string
		if len(words) > 1 {
			who = map[string]string{"username": words[1], "password": secret}
		}
		steps, good, err := s.Test(ctx, c, who)
		if err == nil {
			err = f.steps(steps)
		}
		if err == nil && !good {
			err = errors.New("the login test failed")
		}
		return err
	case "delete":
		err := s.Delete(ctx, c)
		return errors.Join(err, f.answerIf(ctx, c, err == nil, "The settings are deleted, and this login method is disabled."))
	}
	now, err := s.Of(ctx, c)
	if err != nil || f.json {
		return errors.Join(err, f.printIf(err == nil, now))
	}
	if len(now) == 0 {
		_, err = fmt.Fprintln(f.out, "Nothing is configured.")
		return err
	}
	return s.Table(now).Write(f.out)
}

// steps prints the result of each step of a login test.
func (f *managerFlags) steps(all []remote.Step) error {
	if f.json {
		return f.print(all)
	}
	w := tabwriter.NewWriter(f.out, 0, 0, 2, ' ', 0)
	for _, one := range all {
		mark := "no"
		switch {
		case one.OK:
			mark = "ok"
		case one.Skipped:
			mark = "-"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", mark, one.Name, remote.Clean(one.Text))
	}
	return w.Flush()
}

func managerGroup(c *call) action {
	f := newManagerFlags(c)
	roles := f.texts("role", "Give the group's members this `role`. Can be repeated")
	dn, group := f.String("dn", "", "The group's `DN` in the LDAP directory"), f.String("group", "", "The group's `name` at the single sign-on provider")
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		if slices.Contains([]string{"create", "change"}, words[0]) && len(*roles) == 0 {
			return misused(f.call, "--role is missing: pass the role of the group's members, such as --role \"DB Viewer\"")
		}
		c, err := f.client(ctx, false)
		if err != nil {
			return f.refused(err)
		}
		known, err := c.Roles(ctx)
		if err != nil {
			return f.refused(err)
		}
		ids := []int{}
		for _, one := range *roles {
			r, err := c.FindRole(ctx, one)
			if err != nil {
				return f.refused(err)
			}
			ids = append(ids, r.ID)
		}
		if words[0] == "list" {
			all, err := c.Groups(ctx)
			if err != nil || f.json {
				return f.refused(errors.Join(err, f.printIf(err == nil, all)))
			}
			return f.refused(remote.GroupTable(all, known).Write(f.out))
		}
		fields, id := map[string]any{"role_uids": ids}, 0
		for name, value := range map[string]string{"dn": *dn, "group": *group} {
			if value != "" {
				fields[name] = value
			}
		}
		if words[0] == "create" {
			fields["name"] = words[1]
		} else {
			g, err := c.FindGroup(ctx, words[1])
			if err != nil {
				return f.refused(err)
			}
			id = g.ID
		}
		text := remote.Clean(words[1]) + " is now mapped to these roles."
		if words[0] == "delete" {
			err, text = c.Drop(ctx, "group", id), remote.Clean(words[1])+" is no longer mapped to any role."
		} else {
			err = c.Keep(ctx, "group", id, fields)
		}
		return f.refused(errors.Join(err, f.answerIf(ctx, c, err == nil, text)))
	}
}
