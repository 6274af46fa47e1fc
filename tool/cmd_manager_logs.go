package tool

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/quorate/quorate/manager/remote"
)

// This file prints four logs from the REST API of the manager, the daemon that hosts databases.
// "quorate manager log" shows the cluster's events. The subcommands slow, log and acl-log of
// "quorate manager database" show a database's slow commands, the logs of its servers, and its
// failed logins and denied commands.

func managerLog(c *call) action {
	f := newManagerFlags(c)
	last := f.Int("last", 50, "Show at most this `number` of events")
	since := f.Duration("since", 0, "Show only events within this `duration`, such as 1h")
	return func(ctx context.Context, _ []string, out, _ io.Writer) error {
		c, err := f.client(ctx, false)
		if err != nil {
			return f.failed(err)
		}
		from := time.Time{}
		if *since > 0 {
			from = time.Now().Add(-*since)
		}
		raw, err := c.Events(ctx, *last, from)
		switch {
		case err != nil:
			return f.failed(err)
		case f.json:
			return f.print(raw)
		}
		t, err := remote.LogTable(raw)
		if err != nil {
			return f.failed(err)
		}
		return t.Write(out)
	}
}

func databaseSlow(c *call) action {
	f := newManagerFlags(c)
	last := f.Int("last", 50, "Show at most this `number` of commands")
	search := f.String("search", "", "Show only entries with `TEXT` in the command, or in the client's address or name")
	reset := f.Bool("reset", false, "Clear the slow log")
	return func(ctx context.Context, words []string, out, _ io.Writer) error {
		c, err := f.client(ctx, false)
		if err != nil {
			return f.failed(err)
		}
		d, err := c.Find(ctx, words[0])
		if err != nil {
			return f.failed(err)
		}
		if *reset {
			if err := c.ForgetSlow(ctx, d.ID); err != nil {
				return f.failed(err)
			}
			return f.answer(ctx, c, "", "The slow log of "+remote.Clean(d.Name)+" is cleared.")
		}
		s, err := c.Slow(ctx, d.ID, *last, *search)
		switch {
		case err != nil:
			return f.failed(err)
		case f.json:
			return f.print(s)
		}
		for machine, why := range s.Unanswered {
			f.tell(fmt.Sprintf("cannot read the slow log on machine %s: %s", remote.Clean(machine), remote.Clean(why)))
		}
		if len(s.Commands) == 0 {
			_, err := fmt.Fprintln(out, "There are no entries.")
			return err
		}
		return s.Table().Write(out)
	}
}

func databaseLog(c *call) action {
	f := newManagerFlags(c)
	last := f.Int("last", 50, "Show this `number` of lines from each node")
	machine := f.Int("machine", 0, "Show only the node on the machine with this `number`")
	return func(ctx context.Context, words []string, out, _ io.Writer) error {
		c, err := f.client(ctx, false)
		if err != nil {
			return f.failed(err)
		}
		d, err := c.Find(ctx, words[0])
		if err != nil {
			return f.failed(err)
		}
		all, err := c.ServerLogs(ctx, d.ID, *machine, *last)
		switch {
		case err != nil:
			return f.failed(err)
		case f.json:
			return f.print(all)
		}
		for _, one := range all {
			fmt.Fprintf(out, "== machine %s, %s\n", remote.Clean(one.Machine), remote.Clean(one.Server))
			if one.Error != "" {
				fmt.Fprintln(out, remote.InOurWords(remote.Clean(one.Error)))
			}
			for _, line := range one.Lines {
				fmt.Fprintln(out, remote.Clean(line))
			}
		}
		return nil
	}
}

func databaseRefused(c *call) action {
	f := newManagerFlags(c)
	last := f.Int("last", 50, "Show at most this `number` of entries")
	return func(ctx context.Context, words []string, out, _ io.Writer) error {
		c, err := f.client(ctx, false)
		if err != nil {
			return f.failed(err)
		}
		d, err := c.Find(ctx, words[0])
		if err != nil {
			return f.failed(err)
		}
		all, err := c.Refused(ctx, d.ID, *last)
		switch {
		case err != nil:
			return f.failed(err)
		case f.json:
			return f.print(all)
		case len(all) == 0:
			_, err := fmt.Fprintln(out, "There are no entries.")
			return err
		}
		return remote.RefusedTable(all).Write(out)
	}
}
