package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/quorate/quorate/manager/remote"
)

// This file implements the subcommands of "quorate manager database" that list, create, change,
// upgrade, back up and delete databases, and rotate their passwords. A database here is a whole
// Quorate server, which the manager daemons run on their machines. The subcommands share one set of
// options, and send requests to a manager's REST API.

// databaseFlags adds the options for a database's settings. Parsing them fills the returned map
// with API fields.
func databaseFlags(f *call) map[string]any {
	fields := map[string]any{}
	text := func(name, field, usage string) {
		f.Func(name, usage, func(v string) error { fields[field] = v; return nil })
	}
	number := func(name, field, usage string) {
		f.Func(name, usage, func(v string) error {
			n, err := strconv.Atoi(v)
			if err != nil {
				return errors.New("expected a number")
			}
			fields[field] = n
			return nil
		})
	}
	f.Func("memory", "Limit the database's memory to `SIZE`, such as 1gb. A replicated database can use half of it for data. 0 means no limit, the default for a new database", func(v string) error {
		bytes, err := parseMemory(v)
		fields["memory_size"] = bytes
		return err
	})
	f.BoolFunc("replication", "Replicate the database to other machines for failover. Turn this off with --replication=false", func(v string) (err error) {
		fields["replication"], err = strconv.ParseBool(v)
		return err
	})
	number("port", "port", "Accept clients on this `port`, from 10000 to 19999. With 0, the manager chooses. The port of an existing database cannot be changed")
	number("shards", "shards_count", "Divide the keys among this `number` of shards, each with its own primary")
	text("placement", "shards_placement", "Placement `policy` for primaries: sparse (on all of the database's machines) or dense (on one)")
	text("eviction", "eviction_policy", "Eviction `policy` at the memory limit, such as allkeys-lru")
	text("persistence", "data_persistence", "Persistence `mode`: aof syncs every write, snapshot syncs every second, and disabled never syncs")
	text("region", "region", "Make the database a region with this `name`, such as eu")
	readInto(f, "tls-cert-file", "Present the certificate in `FILE` to TLS clients. An empty file selects each machine's own certificate", func(v string) { fields["tls_certificate"] = v })
	readInto(f, "tls-key-file", "Read the certificate's unencrypted private key from `FILE`", func(v string) { fields["tls_key"] = v })
	f.Func("set", "Set any other API field, as `FIELD=VALUE`, such as aof_policy=appendfsync-every-sec. Can be repeated", func(v string) error {
		name, value, ok := strings.Cut(v, "=")
		if !ok {
			return errors.New("expected NAME=VALUE")
		}
		fields[name] = remote.Value(name, value)
		return nil
	})
	return fields
}

// readInto adds a flag that names a file, and passes the file's content to set.
func readInto(f *call, name, usage string, set func(text string)) {
	f.Func(name, usage, func(path string) error {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		set(string(text))
		return nil
	})
}

func managerDatabase(c *call) action {
	f := newManagerFlags(c)
	f.addWaitFlag()
	fields := databaseFlags(f.call)
	saved := backupFlags(f.call, fields)
	protect := f.Bool("client-password", false, "Prompt for the password that clients must use. To rotate a password without downtime, use add-password")
	open := f.Bool("no-client-password", false, "Let anyone who can reach the port use the database without a password")
	yes := f.Bool("yes", false, "Confirm that the database and its data will be deleted permanently")
	force := f.Bool("force", false, "Overwrite an existing backup at --to")
	to := f.String("to", "", "Write the backup to `PATH` on the machine that takes it, instead of the database's backup location")
	last := f.Bool("backup", false, "Take a final backup to the database's backup location first")
	unsaved := f.Bool("no-backup", false, "Do not take a final backup")
	of := f.String("of", "", "Create a secondary region of the database at `HOST:PORT`. Requires --region. Prompts for the region secret before the client password")
	return func(ctx context.Context, words []string, _, progress io.Writer) error {
		action, which := words[0], strings.Join(words[1:], "")
		passwordAction := strings.HasSuffix(action, "-password") // These always prompt for a password.
		switch {
		case action == "list":
			return f.failed(f.show(ctx, "databases"))
		case which == "":
			return misused(f.call, "the database name is empty (is a shell variable unset?)")
		case action == "delete" && !*yes:
			return misused(f.call, "this permanently deletes %q and its data: add --yes to confirm", which)
		case action != "backup" && *to != "" || *force && *to == "":
			return misused(f.call, "--to applies only to \"backup\", and --force requires --to")
		case action != "delete" && (*last || *unsaved) || *last && *unsaved:
			return misused(f.call, "--backup and --no-backup apply only to \"delete\", and cannot be combined")
		case *protect && *open:
			return misused(f.call, "--client-password cannot be combined with --no-client-password")
		case action != "create" && action != "change" && (len(fields) > 0 || *saved != "" || *open || *protect && !passwordAction):
			return misused(f.call, "%s does not change settings: use \"quorate manager database change\"", action)
		case action == "change" && len(fields) == 0 && *saved == "" && !*open && !*protect:
			return misused(f.call, "nothing to change: pass an option such as --memory 2gb")
		case *of != "" && (action != "create" || fields["region"] == nil || f.ask):
			return misused(f.call, "--of applies only to \"create\" with --region, and cannot be combined with --askpass")
		case (*protect || passwordAction) && f.ask:
			return misused(f.call, "--askpass cannot be used when the command reads a client password: put your own password in QUORATE_MANAGER_PASSWORD")
		}
		if action == "backup" {
			return f.failed(f.backup(ctx, which, *to, *force))
		}
		if *of != "" {
			if err := addRegionSource(ctx, progress, *of, fields); err != nil {
				return f.failed(err)
			}
		}
		if *open {
			fields[remote.ClientPassword] = remote.NoPassword
		}
		if *protect || passwordAction {
			password, err := readPassword(ctx, progress, "clients of "+which, action != "remove-password")
			if errors.Is(err, errNoPassword) && !passwordAction {
				err = fmt.Errorf("%w: to allow access without a password, pass --no-client-password", err)
			}
			if err != nil {
				return f.failed(err)
			}
			fields[remote.ClientPassword] = password
		}
		if err := f.setBackupLocation(*saved, fields); err != nil {
			return f.failed(err)
		}
		c, err := f.client(ctx, false)
		if err != nil {
			return f.failed(err)
		}
		if action == "delete" {
			return f.failed(f.delete(ctx, c, which, *last, *unsaved))
		}
		return f.failed(f.database(ctx, c, action, which, fields))
	}
}

func (f *managerFlags) database(ctx context.Context, c *remote.Client, action, which string, fields map[string]any) error {
	if action == "create" {
		fields["name"] = which
		d, err := c.CreateDatabase(ctx, fields, f.wait, f.tell)
		if err != nil {
			return err
		}
		return f.printDatabase(ctx, c, d, "")
	}
	d, err := c.Find(ctx, which)
	if err != nil {
		return err
	}
	also := ""
	switch action {
	case "upgrade":
		d, err = c.UpgradeDatabase(ctx, d.ID, f.wait, f.tell)
	case "add-password":
		also = "\nBoth passwords are now valid. Once all clients use the new one, run: quorate manager database remove-password " + which
		if d.Open {
			also = "\nClients need this password from now on: the database had none before."
		}
		d, err = c.AddPassword(ctx, d.ID, fields[remote.ClientPassword], f.wait, f.tell)
	case "remove-password":
		d, err = c.RemovePassword(ctx, d.ID, fields[remote.ClientPassword], f.wait, f.tell)
	default:
		d, err = c.ChangeDatabase(ctx, d.ID, fields, f.wait, f.tell)
	}
	if err != nil {
		return err
	}
	return f.printDatabase(ctx, c, d, also)
}

// delete deletes a database, after any final backup. saved is --backup, and unsaved --no-backup.
func (f *managerFlags) delete(ctx context.Context, c *remote.Client, which string, saved, unsaved bool) error {
	d, err := c.Find(ctx, which)
	if err == nil {
		err = f.lastBackup(ctx, c, d, saved, unsaved)
	}
	if err == nil {
		err = c.DeleteDatabase(ctx, d.ID, f.wait, f.tell)
	}
	if err != nil {
		return err
	}
	if !f.wait {
		return f.answer(ctx, c, "", d.Name+" is being deleted.")
	}
	return f.answer(ctx, c, "", d.Name+" is deleted.")
}

// printDatabase prints a database's description and the manager's notices, followed by also.
func (f *managerFlags) printDatabase(ctx context.Context, c *remote.Client, d *remote.Database, also string) error {
	if f.json { // The JSON output does not include the notices.
		for _, notice := range d.Notices {
			f.tell(remote.Clean(notice))
		}
	}
	return f.answer(ctx, c, fmt.Sprintf("/v1/bdbs/%d", d.ID), d.Describe()+also)
}
