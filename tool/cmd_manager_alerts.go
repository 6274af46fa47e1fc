package tool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/quorate/quorate/manager/remote"
)

// managerAlerts implements "quorate manager alerts", which lists, configures and tests alerts.
func managerAlerts(c *call) action {
	f := newManagerFlags(c)
	database := f.String("database", "", "Use the settings of this `database` (name or number) instead of the cluster's")
	secret := f.Bool("smtp-password", false, "Prompt for the mail server's password")
	way, email := f.String("way", "", "Test only this `channel`: mail or webhook. By default, all configured channels are tested"), f.String("email", "", "Send the test mail to `ADDRESS`. The default is that of --user, or of the first user who subscribes to the cluster's alerts")
	return func(ctx context.Context, words []string, _, progress io.Writer) error {
		action, rest := "list", []string(nil)
		if len(words) > 0 {
			action, rest = words[0], words[1:]
		}
		switch {
		case action == "set" && len(rest) == 0 && !*secret:
			return misused(f.call, "missing argument NAME=VALUE")
		case *secret && (action != "set" || *database != ""):
			return misused(f.call, "--smtp-password applies only to \"set\" without --database")
		case *database != "" && action != "settings" && action != "set":
			return misused(f.call, "--database applies only to \"settings\" and \"set\"")
		case *secret && f.ask:
			return misused(f.call, "--smtp-password cannot be combined with --askpass: put your own password in QUORATE_MANAGER_PASSWORD")
		}
		var password string
		var err error
		if *secret {
			if password, err = readPassword(ctx, progress, "the mail server", false); err != nil {
				return f.failed(err)
			}
		}
		c, err := f.client(ctx, false)
		if err != nil {
			return f.failed(err)
		}
		id := 0
		if *database != "" {
			d, err := c.Find(ctx, *database)
			if err != nil {
				return f.failed(err)
			}
			id = d.ID
		}
		switch action {
		case "list":
			return f.failed(f.listAlerts(ctx, c))
		case "settings":
			return f.failed(f.alertSettings(ctx, c, id))
		case "set":
			return f.failed(f.setAlerts(ctx, c, id, rest, password))
		case "mail":
			return f.failed(f.subscribe(ctx, c, rest[0], rest[1:]))
		}
		return f.failed(f.testAlerts(ctx, c, *way, *email))
	}
}

func (f *managerFlags) listAlerts(ctx context.Context, c *remote.Client) error {
	a, err := c.Alerts(ctx)
	if err != nil {
		return err
	}
	if f.json {
		return f.answer(ctx, c, remote.AlertsPath, "")
	}
	if len(a.Held) == 0 {
		fmt.Fprintln(f.out, "There are no active alerts.")
	} else if err := a.Table().Write(f.out); err != nil {
		return err
	}
	fmt.Fprintln(f.out)
	for _, text := range append(a.Ways, a.Problems...) {
		fmt.Fprintln(f.out, remote.Clean(text))
	}
	return nil
}

func (f *managerFlags) alertSettings(ctx context.Context, c *remote.Client, database int) error {
	all, err := c.AlertSettings(ctx, database)
	switch {
	case err != nil:
		return err
	case f.json:
		return f.print(all)
	}
	return remote.SettingsTable(all).Write(f.out)
}

func (f *managerFlags) setAlerts(ctx context.Context, c *remote.Client, database int, words []string, password string) error {
	all := map[string]string{}
	for _, word := range words {
		name, value, ok := strings.Cut(word, "=")
		if !ok || name == "" {
			return fmt.Errorf("invalid setting %q: expected NAME=VALUE, such as bdb_size=90", word)
		}
		all[name] = value
	}
	if password != "" {
		all["smtp_password"] = password
	}
	if err := c.SetAlerts(ctx, database, all); err != nil {
		return err
	}
	return f.answer(ctx, c, "", "The settings are saved. To test notifications, run: quorate manager alerts test")
}

// subscribe replaces a user's alert mail subscriptions. Each element of about is a database, "all"
// (databases) or "cluster".
func (f *managerFlags) subscribe(ctx context.Context, c *remote.Client, user string, about []string) error {
	u, err := c.FindUser(ctx, user)
	if err != nil {
		return err
	}
	databases, cluster := []string{}, false
	for _, one := range about {
		switch one {
		case "cluster":
			cluster = true
		case "all":
			databases = []string{"all"}
		default:
			d, err := c.Find(ctx, one)
			if err != nil {
				return err
			}
			databases = append(databases, fmt.Sprint(d.ID))
		}
	}
	if err := c.Keep(ctx, "user", u.ID, map[string]any{"email_alerts": len(about) > 0, "cluster_email_alerts": cluster, "bdbs_email_alerts": databases}); err != nil {
		return err
	}
	text := " receives no alert mails."
	if len(about) > 0 {
		text = " receives alert mails about: " + strings.Join(about, ", ") + "."
	}
	return f.answer(ctx, c, "", remote.Clean(user+text))
}

func (f *managerFlags) testAlerts(ctx context.Context, c *remote.Client, way, email string) error {
	if email == "" && strings.Contains(f.User, "@") {
		email = f.User
	}
	steps, err := c.TestAlerts(ctx, way, email)
	if err != nil {
		return err
	}
	if f.json {
		if err := f.print(steps); err != nil {
			return err
		}
	}
	for _, s := range steps {
		if !f.json {
			fmt.Fprintf(f.out, "%-8s %-20s %s\n", remote.Clean(s.Way), remote.Clean(s.Step), cmp.Or(remote.Clean(s.Text), "ok"))
		}
		if !s.OK {
			err = errors.Join(err, fmt.Errorf("%s: cannot %s", remote.Clean(s.Way), remote.Clean(s.Step)))
		}
	}
	return err
}
