package tool

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/manager/remote"
)

// databaseFlags are what can be said of a database, by the fields of the API.
func databaseFlags(f *flag.FlagSet) map[string]any {
	fields := map[string]any{}
	text := func(name, field, usage string) {
		f.Func(name, usage, func(v string) error { fields[field] = v; return nil })
	}
	number := func(name, field, usage string) {
		f.Func(name, usage, func(v string) error {
			n, err := strconv.Atoi(v)
			if err != nil {
				return errors.New("it isn't a number")
			}
			fields[field] = n
			return nil
		})
	}
	f.Func("memory", "`bytes` that it may have, such as 1gb, of which half is for data if it is replicated; 0, or none at create: no limit", func(v string) error {
		bytes, err := parseMemory(v)
		fields["memory_size"] = bytes
		return err
	})
	f.BoolFunc("replication", "has copies on other machines, which take over; --replication=false: none", func(v string) (err error) {
		fields["replication"], err = strconv.ParseBool(v)
		return err
	})
	number("port", "port", "`port` from 10000 to 19999; 0: any")
	number("shards", "shards_count", "`number` of shards, parts of the keys with a primary each")
	text("placement", "shards_placement", "`way` in which primaries are placed: sparse, on all machines of the database; dense, on one")
	text("eviction", "eviction_policy", "`policy` when it is full, such as allkeys-lru")
	text("persistence", "data_persistence", "`way` in which writes are kept: aof, snapshot or disabled")
	text("region", "region", "`name` with which it is one of several regions, such as eu")
	readInto(f, "tls-cert-file", "`file` with the certificate that clients see, where they speak TLS; an empty one: that of each machine", func(v string) { fields["tls_certificate"] = v })
	readInto(f, "tls-key-file", "`file` with its private key, without a passphrase", func(v string) { fields["tls_key"] = v })
	f.Func("set", "any other `field=value` of the API, such as aof_policy=appendfsync-every-sec; can be repeated", func(v string) error {
		name, value, ok := strings.Cut(v, "=")
		if !ok {
			return errors.New("it has no =")
		}
		fields[name] = remote.Value(name, value)
		return nil
	})
	return fields
}

// readInto adds a flag that names a file.
func readInto(f *flag.FlagSet, name, usage string, set func(text string)) {
	f.Func(name, usage, func(path string) error {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		set(string(text))
		return nil
	})
}

// databaseActions are those with a database behind them.
var databaseActions = []string{"create", "change", "add-password", "remove-password", "upgrade", "backup", "delete"}

// command runs with the words behind its name.
type command = func(ctx context.Context, args []string, out, progress io.Writer) error

func managerDatabase(ctx context.Context, args []string, out, progress io.Writer) error {
	for _, own := range []map[string]command{databaseLogs, databaseCopies, databaseRegions} {
		if len(args) > 0 && own[args[0]] != nil {
			return own[args[0]](ctx, args[1:], out, progress)
		}
	}
	f := newAskFlags("database", out, progress)
	f.waits()
	fields := databaseFlags(f.FlagSet)
	saved := backupFlags(f.FlagSet, fields)
	protect := f.Bool("client-password", false, "asks for the password that clients need from then on. Where they have another one see add-password")
	open := f.Bool("no-client-password", false, "has everybody who reaches the port use the database")
	yes := f.Bool("yes", false, "deletes the data, too")
	force := f.Bool("force", false, "replaces a backup that is there")
	to := f.String("to", "", "`path` of a backup, on the machine that takes it; without it the backup is where the database is saved by itself")
	last := f.Bool("backup", false, "deletes the database when there is a last backup, where it is saved by itself")
	unsaved := f.Bool("no-backup", false, "deletes it without one")
	of := f.String("of", "", "`HOST:PORT` of a database in another region, whose copy the new one is; asks for their secret, before the clients' password")
	words, err := parseWords(f.FlagSet, args, 1, 2, "list, create, change, add-password, remove-password, upgrade, backup or delete")
	if err != nil {
		return err
	}
	action, which := words[0], strings.Join(words[1:], "")
	about := strings.HasSuffix(action, "-password") // which asks for one in any case
	switch {
	case action == "list" && which == "":
		return f.failed(f.show(ctx, "databases"))
	case !slices.Contains(databaseActions, action) || which == "":
		return misused(f.FlagSet, "type list, create NAME, or change, add-password, remove-password, upgrade, backup or delete DATABASE")
	case action == "delete" && !*yes:
		return misused(f.FlagSet, "this deletes %q with its data for good: add --yes", which)
	case action != "backup" && *to != "" || *force && *to == "":
		return misused(f.FlagSet, "--to is for a backup, and --force for one with --to")
	case action != "delete" && (*last || *unsaved) || *last && *unsaved:
		return misused(f.FlagSet, "--backup or --no-backup belongs to \"delete\"")
	case *protect && *open:
		return misused(f.FlagSet, "--client-password and --no-client-password exclude each other")
	case action != "create" && action != "change" && (len(fields) > 0 || *saved != "" || *open || *protect && !about):
		return misused(f.FlagSet, "%s changes nothing else: what else is to change belongs to \"change\"", action)
	case action == "change" && len(fields) == 0 && *saved == "" && !*open && !*protect:
		return misused(f.FlagSet, "what is to change? For example --memory 2gb")
	case *of != "" && (action != "create" || fields["region"] == nil || f.ask):
		return misused(f.FlagSet, "--of belongs to \"create\" with --region. It reads a secret from here, so not with --askpass")
	case (*protect || about) && f.ask:
		return misused(f.FlagSet, "the clients' password and --askpass are both read from here: give the other one as QUORATE_MANAGER_PASSWORD")
	}
	if action == "backup" {
		return f.failed(f.backup(ctx, which, *to, *force))
	}
	if *of != "" {
		if err := copyOf(ctx, progress, *of, fields); err != nil {
			return f.failed(err)
		}
	}
	if *open {
		fields[remote.ClientPassword] = remote.NoPassword
	}
	if *protect || about {
		password, err := readPassword(ctx, progress, "clients of "+which, action != "remove-password")
		if errors.Is(err, errNoPassword) && !about {
			err = fmt.Errorf("%w: --no-client-password has everybody who reaches the port use the database", err)
		}
		if err != nil {
			return f.failed(err)
		}
		fields[remote.ClientPassword] = password
	}
	if err := f.savedAt(*saved, fields); err != nil {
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

func (f *askFlags) database(ctx context.Context, c *remote.Client, action, which string, fields map[string]any) error {
	if action == "create" {
		fields["name"] = which
		d, err := c.CreateDatabase(ctx, fields, f.wait, f.tell)
		if err != nil {
			return err
		}
		return f.made(ctx, c, d, "")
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
		also = "\nClients can have the new password, and go on with the old one. When all have the new one: quorate manager database remove-password " + which
		if d.Open {
			also = "\nClients need this password now: there was none before."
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
	return f.made(ctx, c, d, also)
}

// delete deletes a database, if it may go without a last backup or has one.
func (f *askFlags) delete(ctx context.Context, c *remote.Client, which string, saved, unsaved bool) error {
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
	return f.answer(ctx, c, "", d.Name+" is deleted.")
}

// made describes a database, with what its owner may not expect.
func (f *askFlags) made(ctx context.Context, c *remote.Client, d *remote.Database, also string) error {
	if f.json { // which has the database as it is
		for _, notice := range d.Notices {
			f.tell(remote.Clean(notice))
		}
	}
	return f.answer(ctx, c, fmt.Sprintf("/v1/bdbs/%d", d.ID), d.Describe()+also)
}
