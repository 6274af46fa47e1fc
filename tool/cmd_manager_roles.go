package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/quorate/quorate/manager/remote"
)

// This file implements the subcommands user, role and acl of "quorate manager", which control
// access to a cluster of managers and to the databases that it hosts. A user has roles. A role
// grants a level of management permissions, and access to databases through ACLs, which are named
// sets of Redis ACL rules. Client.Keep creates such an object if the ID is 0, and otherwise updates
// it.

// refused is like failed, for the commands that manage users, roles and ACLs. For validation errors
// it omits the advice, which is written for database commands.
func (f *managerFlags) refused(err error) error {
	var r *remote.Refusal
	if errors.As(err, &r) && slices.Contains([]string{"invalid_param", "name_already_exists", "too_many_passwords", "cannot_delete_last_password", "missing_field", "illegal_fields_combination", "invalid_dn_param",
		"sso_not_configured", "ldap_not_configured"}, r.Code) {
		return fmt.Errorf("quorate %s: %w", f.Name(), err)
	}
	return f.failed(err)
}

// texts adds a string flag that can be repeated.
func (f *managerFlags) texts(name, usage string) *[]string {
	var all []string
	f.Func(name, usage, func(text string) error {
		all = append(all, text)
		return nil
	})
	return &all
}

// promptPassword reads a password if choose is set. Otherwise it returns "", so that the manager
// generates one.
func (f *managerFlags) promptPassword(ctx context.Context, choose, fresh bool, whose string) (string, error) {
	if !choose {
		return "", nil
	}
	if f.ask {
		return "", errors.New("--askpass cannot be used when the command reads another password: put your own password in QUORATE_MANAGER_PASSWORD")
	}
	return readPassword(ctx, f.progress, whose, fresh)
}

// printWithPassword prints a command's result, and the generated password if there is one.
func (f *managerFlags) printWithPassword(ctx context.Context, c *remote.Client, text, generated string) error {
	if generated == "" || f.json { // The response includes the password.
		return f.answer(ctx, c, "", text)
	}
	_, err := fmt.Fprintf(f.out, "%s The password is shown only once: %s\n", text, generated)
	return err
}

func managerPeople(c *call) action {
	f := newManagerFlags(c)
	roles := f.texts("role", "Give the user this `role`. Repeat the option to list all of the user's roles")
	email, name := f.String("email", "", "The user's email `address`, which also works as a login name"), f.String("name", "", "Rename it to `NAME`")
	choose := f.Bool("choose", false, "Prompt for the password, or read it from standard input, instead of generating one")
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		var password string
		var err error
		if strings.HasSuffix(words[0], "password") || words[0] == "create" {
			if password, err = f.promptPassword(ctx, *choose || words[0] == "remove-password", words[0] != "remove-password", strings.Join(words[1:], "")); err != nil {
				return f.refused(err)
			}
		}
		c, err := f.client(ctx, false)
		if err != nil {
			return f.refused(err)
		}
		fields := map[string]any{}
		if *email != "" {
			fields["email"] = *email
		}
		if *name != "" {
			fields["name"] = *name
		}
		if len(*roles) > 0 {
			ids := []int{}
			for _, one := range *roles {
				r, err := c.FindRole(ctx, one)
				if err != nil {
					return f.refused(err)
				}
				ids = append(ids, r.ID)
			}
			fields["role_uids"] = ids
		}
		return f.refused(f.runUserCommand(ctx, c, words, fields, password))
	}
}

// runUserCommand executes a subcommand of "quorate manager user".
func (f *managerFlags) runUserCommand(ctx context.Context, c *remote.Client, words []string, fields map[string]any, password string) error {
	if words[0] == "list" {
		all, err := c.Users(ctx)
		if err != nil || f.json {
			return errors.Join(err, f.printIf(err == nil, all))
		}
		roles, err := c.Roles(ctx)
		if err != nil {
			return err
		}
		return remote.UserTable(all, roles).Write(f.out)
	}
	if words[0] == "create" {
		fields["name"] = words[1]
		if password != "" {
			fields["password"] = password
		}
		generated, err := c.CreateUser(ctx, fields)
		if err != nil {
			return err
		}
		return f.printWithPassword(ctx, c, remote.Clean(words[1])+" can log in.", generated)
	}
	u, err := c.FindUser(ctx, words[1])
	if err != nil {
		return err
	}
	who := remote.Clean(words[1])
	switch words[0] {
	case "change":
		if len(fields) == 0 {
			return misused(f.call, "nothing to change: pass an option such as --role \"DB Viewer\"")
		}
		err = c.Keep(ctx, "user", u.ID, fields)
		return errors.Join(err, f.answerIf(ctx, c, err == nil, who+" was updated."))
	case "delete":
		err = c.Drop(ctx, "user", u.ID)
		return errors.Join(err, f.answerIf(ctx, c, err == nil, who+" was deleted, and the user's database connections were closed."))
	}
	generated, err := c.ChangePassword(ctx, words[0], words[1], password)
	if err != nil {
		return err
	}
	return f.printWithPassword(ctx, c, map[string]string{"password": who + " has a new password.", "add-password": who + " has an additional password.", "remove-password": "That password of " + who + " was removed."}[words[0]], generated)
}

// printIf prints v as JSON if ok is set.
func (f *managerFlags) printIf(ok bool, v any) error {
	if !ok {
		return nil
	}
	return f.print(v)
}

// answerIf prints a command's result if ok is set.
func (f *managerFlags) answerIf(ctx context.Context, c *remote.Client, ok bool, text string) error {
	if !ok {
		return nil
	}
	return f.answer(ctx, c, "", text)
}

func managerRole(c *call) action {
	f := newManagerFlags(c)
	management := f.String("management", "", "Management permission `level`: none, db_viewer, db_member, cluster_viewer, cluster_member, user_manager or admin")
	databases := f.texts("database", "Limit a db_viewer or db_member role to this `database` instead of all. Can be repeated")
	name := f.String("name", "", "Rename it to `NAME`")
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		c, err := f.client(ctx, false)
		if err != nil {
			return f.refused(err)
		}
		fields := map[string]any{}
		if *management != "" {
			fields["management"] = *management
		}
		if *name != "" {
			fields["name"] = *name
		}
		if len(*databases) > 0 {
			var ids []string
			for _, one := range *databases {
				d, err := c.Find(ctx, one)
				if err != nil {
					return f.refused(err)
				}
				ids = append(ids, fmt.Sprint(d.ID))
			}
			fields["resources"] = []any{map[string]any{"type": "db", "uids": ids}}
		}
		return f.refused(f.role(ctx, c, words, fields))
	}
}

// role executes a subcommand of "quorate manager role".
func (f *managerFlags) role(ctx context.Context, c *remote.Client, words []string, fields map[string]any) error {
	switch words[0] {
	case "list":
		all, err := c.Roles(ctx)
		if err != nil || f.json {
			return errors.Join(err, f.printIf(err == nil, all))
		}
		return remote.RoleTable(all).Write(f.out)
	case "create":
		fields["name"] = words[1]
		err := c.Keep(ctx, "role", 0, fields)
		return errors.Join(err, f.answerIf(ctx, c, err == nil, "Created the role "+remote.Clean(words[1])+"."))
	}
	r, err := c.FindRole(ctx, words[1])
	if err != nil {
		return err
	}
	text := ""
	switch words[0] {
	case "change":
		if len(fields) == 0 {
			return misused(f.call, "nothing to change: pass an option such as --management db_viewer")
		}
		err, text = c.Keep(ctx, "role", r.ID, fields), r.Name+" was updated for all its users."
	case "delete":
		err, text = c.Drop(ctx, "role", r.ID), r.Name+" was removed."
	default:
		acl := remote.ACL{}
		if words[0] == "grant" {
			if acl, err = c.FindACL(ctx, words[3]); err != nil {
				return err
			}
		}
		text, err = grantRole(ctx, c, r, words[2], acl)
	}
	return errors.Join(err, f.answerIf(ctx, c, err == nil, remote.Clean(text)))
}

// grantRole gives a role an ACL in one database or in all, and describes the result. The zero ACL
// revokes the grant. A database that is named "all" keeps that meaning.
func grantRole(ctx context.Context, c *remote.Client, r remote.Role, database string, acl remote.ACL) (string, error) {
	d, err := c.Find(ctx, database)
	refusal, refused := errors.AsType[*remote.Refusal](err)
	where, revoked := "all databases", "no longer have an ACL for all databases. Grants for single databases remain"
	switch {
	case refused && refusal.Code == "db_not_found" && (database == "*" || strings.EqualFold(database, "all")):
		err = c.Keep(ctx, "role", r.ID, map[string]any{"all_bdbs_redis_acl_uid": acl.ID})
	case err == nil:
		where, revoked = d.Name, "can no longer connect to "+d.Name
		if r.AllDatabases != 0 {
			revoked = "can still access " + d.Name + ", with the role's ACL for all databases"
		}
		err = c.Grant(ctx, d.ID, r.ID, acl.ID)
	}
	if acl.ID == 0 {
		return fmt.Sprintf("Users with the role %s %s.", r.Name, revoked), err
	}
	return fmt.Sprintf("Users with the role %s can access %s with the ACL %s: %s", r.Name, where, acl.Name, acl.Rule), err
}

func managerACL(c *call) action {
	f := newManagerFlags(c)
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		c, err := f.client(ctx, false)
		if err != nil {
			return f.refused(err)
		}
		return f.refused(f.acl(ctx, c, words))
	}
}

// acl executes a subcommand of "quorate manager acl".
func (f *managerFlags) acl(ctx context.Context, c *remote.Client, words []string) error {
	if words[0] == "list" {
		all, err := c.ACLs(ctx)
		if err != nil || f.json {
			return errors.Join(err, f.printIf(err == nil, all))
		}
		return remote.ACLTable(all).Write(f.out)
	}
	rule := strings.Join(words[min(2, len(words)):], " ")
	if words[0] == "create" {
		err := c.Keep(ctx, "acl", 0, map[string]any{"name": words[1], "acl": rule})
		return errors.Join(err, f.answerIf(ctx, c, err == nil, "Created the ACL "+remote.Clean(words[1])+"."))
	}
	a, err := c.FindACL(ctx, words[1])
	if err != nil {
		return err
	}
	text := a.Name + " was removed."
	if words[0] == "delete" {
		err = c.Drop(ctx, "acl", a.ID)
	} else {
		err, text = c.Keep(ctx, "acl", a.ID, map[string]any{"acl": rule}), a.Name+" was updated wherever it is used."
	}
	return errors.Join(err, f.answerIf(ctx, c, err == nil, remote.Clean(text)))
}
