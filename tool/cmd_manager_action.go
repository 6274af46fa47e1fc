package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/quorate/quorate/manager/remote"
	"github.com/quorate/quorate/tool/backup/place"
)

// This file follows the work of the manager, the daemon that hosts databases, through its REST API.
// An action is an operation that takes time, such as removing a machine. A job is an action that
// runs as a separate process, such as a backup.

// managerAction implements "quorate manager action", which lists, starts and cancels the manager's
// long-running operations, and prints their logs.
func managerAction(c *call) action {
	f := newManagerFlags(c)
	f.addWaitFlag()
	job := remote.JobRequest{Settings: map[string]string{}}
	database := f.String("database", "", "Run the job for this `database` (name or number)")
	f.IntVar(&job.Machine, "machine", 0, "Run the job on the machine with this `number`. By default, the manager chooses")
	f.Func("set", "Pass the setting `NAME=VALUE` to the job. Can be repeated", func(v string) error {
		name, value, ok := strings.Cut(v, "=")
		if !ok {
			return errors.New("expected NAME=VALUE")
		}
		job.Settings[name] = value
		return nil
	})
	return func(ctx context.Context, words []string, out, _ io.Writer) error {
		words = append(words, "", "")
		action, which := words[0], words[1]
		if action != "run" && (*database != "" || job.Machine != 0 || len(job.Settings) > 0) {
			return misused(f.call, "--database, --machine and --set apply only to \"run\"")
		}
		c, err := f.client(ctx, false)
		if err != nil {
			return f.failed(err)
		}
		switch {
		case action == "" || action == "list":
			return f.failed(f.listActions(ctx, c))
		case action == "log" && which != "":
			text, err := c.ActionLog(ctx, which)
			if err != nil {
				return f.failed(err)
			}
			if f.json {
				return f.print(map[string]string{"log": text})
			}
			for line := range strings.Lines(text) {
				fmt.Fprintln(out, remote.Clean(strings.TrimRight(line, "\r\n")))
			}
			return nil
		case action == "cancel" && which != "":
			a, err := c.CancelAction(ctx, which, f.wait, f.tell)
			return f.failed(f.printAction(a, err))
		case action == "run" && which != "":
			job.Kind = which
			return f.failed(f.run(ctx, c, *database, job))
		}
		return misused(f.call, "the argument is empty (is a shell variable unset?)")
	}
}

func (f *managerFlags) listActions(ctx context.Context, c *remote.Client) error {
	all, err := c.Actions(ctx)
	switch {
	case err != nil:
		return err
	case f.json:
		return f.print(all)
	}
	return remote.ActionTable(all).Write(f.out)
}

// showRunning prints the unfinished actions below the cluster's status. It prints nothing if the
// manager is too old to list them.
func (f *managerFlags) showRunning(ctx context.Context, c *remote.Client) error {
	all, err := c.Actions(ctx)
	var refused *remote.Refusal
	if errors.As(err, &refused) && refused.Status == http.StatusNotFound {
		return nil
	}
	if all = remote.Running(all); err != nil || len(all) == 0 {
		return err
	}
	fmt.Fprintln(f.out)
	t := remote.ActionTable(all)
	t.Title = "ACTIONS"
	return t.Write(f.out)
}

// run starts a job and prints its status.
func (f *managerFlags) run(ctx context.Context, c *remote.Client, database string, job remote.JobRequest) error {
	if database != "" {
		d, err := c.Find(ctx, database)
		if err != nil {
			return err
		}
		job.Database = d.ID
	}
	a, err := c.RunJob(ctx, job, f.wait, f.tell)
	return f.printAction(a, err)
}

// printAction prints an action's status, or returns err if that is not nil.
func (f *managerFlags) printAction(a *remote.Action, err error) error {
	switch {
	case err != nil:
		return err
	case f.json:
		return f.print(a)
	}
	text := fmt.Sprintf("%s %s is %s on machine %s: %s", a.Kind, a.ID, a.Status, a.Machine, a.About.Text)
	_, err = fmt.Fprintln(f.out, remote.Clean(strings.TrimSuffix(text, ": ")))
	return err
}

// backup backs up a database to the path to or, if that is empty, to its configured location. For a
// local manager, a relative path is resolved against the working directory.
func (f *managerFlags) backup(ctx context.Context, database, to string, force bool) error {
	if place.IsURL(to) {
		return errors.New(`--to must be a path: to write to a URL, use "quorate manager database export"`)
	}
	c, err := f.client(ctx, false)
	if err != nil {
		return err
	}
	if to == "" {
		d, err := c.Find(ctx, database)
		if err != nil {
			return err
		}
		a, err := c.BackUp(ctx, d.ID, f.wait, f.tell)
		return f.printAction(a, err)
	}
	if f.Server == "" {
		if to, err = filepath.Abs(to); err != nil {
			return err
		}
	}
	return f.run(ctx, c, database, remote.JobRequest{Kind: "backup", Settings: map[string]string{"to": to, "force": strconv.FormatBool(force)}})
}
