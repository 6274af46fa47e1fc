package tool

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/quorate/quorate/manager/remote"
)

// This file implements "quorate manager client-user". A client user, or account, exists in only one
// managed database, so an application's password works nowhere else. It can have a second password
// during a rotation. Users of the whole cluster are in cmd_manager_roles.go.

func managerUser(c *call) action {
	f := newManagerFlags(c)
	acl := f.String("acl", "", "Give the user the ACL with this `name`. By default, the user has the same access to data as the user \"default\"")
	choose := f.Bool("choose", false, "Prompt for the password, or read it from standard input, instead of generating one")
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		if *acl != "" && words[0] != "create" {
			return misused(f.call, "--acl applies only to \"create\": to change a user's ACL, use \"client-user acl DATABASE USER ACL\"")
		}
		var password string
		var err error
		if slices.Contains([]string{"create", "password", "add-password", "remove-password"}, words[0]) {
			if password, err = f.promptPassword(ctx, *choose || words[0] == "password" || words[0] == "remove-password", words[0] != "remove-password", words[2]); err != nil {
				return f.failed(err)
			}
		}
		c, err := f.client(ctx, false)
		if err != nil {
			return f.failed(err)
		}
		d, err := c.Find(ctx, words[1])
		if err != nil {
			return f.failed(err)
		}
		if words[0] == "list" {
			return f.failed(f.accounts(ctx, c, d))
		}
		rule := remote.ACL{}
		if name := strings.Join(words[3:], "") + *acl; name != "" {
			if rule, err = c.FindACL(ctx, name); err != nil {
				return f.refused(err)
			}
		}
		return f.refused(f.clientUser(ctx, c, d, words, rule.ID, password))
	}
}

// clientUser executes a subcommand of "quorate manager client-user", which manages the users of one
// database.
func (f *managerFlags) clientUser(ctx context.Context, c *remote.Client, d *remote.Database, words []string, acl int, password string) (err error) {
	name, text, generated := words[2], "", ""
	switch words[0] {
	case "create":
		generated, err = c.CreateAccount(ctx, d.ID, name, acl, password)
		text = fmt.Sprintf("%s can connect to %s.", name, d.Name)
	case "acl":
		err, text = c.SetAccountACL(ctx, d.ID, name, acl), name+" has a new ACL."
	case "password":
		err, text = c.SetAccountPassword(ctx, d.ID, name, password), name+" has a new password."
	case "add-password":
		generated, err = c.AddAccountPassword(ctx, d.ID, name, password)
		text = name + " has a second password. Once the application uses it, run: quorate manager client-user remove-password " + d.Name + " " + name + "."
	case "remove-password":
		err, text = c.RemoveAccountPassword(ctx, d.ID, name, password), "That password of "+name+" was removed."
	case "remove":
		err, text = c.RemoveAccount(ctx, d.ID, name), name+" was removed."
	}
	if err != nil {
		return err
	}
	return f.printWithPassword(ctx, c, remote.Clean(text), generated)
}

// accounts shows the users of a database.
func (f *managerFlags) accounts(ctx context.Context, c *remote.Client, d *remote.Database) error {
	all, err := c.Accounts(ctx, d.ID)
	switch {
	case err != nil:
		return err
	case f.json:
		return f.print(all)
	case len(all) == 0:
		_, err = fmt.Fprintf(f.out, "%s has no users other than default.\n", d.Name)
		return err
	}
	return remote.AccountTable(all).Write(f.out)
}

// warnOfAccounts lists the users that a database has inherited from an adopted server.
func (f *managerFlags) warnOfAccounts(ctx context.Context, c *remote.Client, d *remote.Database) error {
	all, err := c.Accounts(ctx, d.ID)
	if err != nil || len(all) == 0 {
		return err
	}
	fmt.Fprintf(f.progress, "The server's users were kept and can connect as before. To remove one that is not needed, run: quorate manager client-user remove %s USER\n", d.Name)
	return remote.AccountTable(all).Write(f.progress)
}
