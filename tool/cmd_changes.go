package tool

import (
	"context"
	"io"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/tool/internal/changes"
)

// This file defines the command-line consumer for change capture. A capture, which CHANGES CREATE
// sets up, is a stream in which the server records every change to the matching keys.

// changesCommand is "quorate changes".
func changesCommand() *cobra.Command {
	return leaf(printChanges, &cobra.Command{
		Use:   "changes STREAM",
		Short: "Print the entries of a capture as JSON lines",
		Long: `It prints the stored entries of the capture STREAM, and then waits for more. It continues through failovers, restarts and slot migrations. It fails if the capture is dropped, or if no node can serve it for --timeout seconds. If the capture is created again before it notices the drop, it prints a reset and follows the new one.

Each line has the fields id, op, key, event, type, expires, left, form and value, which docs/changes.md describes. A value of the form json is embedded as JSON. If a key or value is not valid UTF-8, the line has key_base64 or value_base64 instead. A line whose op is reset means that changes may be missing.

An ACL user needs read access to the stream and the captured keys, and +xread, +xlen and +changes|list. Add +cluster|state to discover the other nodes, +changes|head for --until-head and --after '$', and +select for a database other than 0.`,
		Example: `# Print all entries, and wait for more
quorate changes orders --server 10.0.0.1:6379

# Print what has changed since an entry, and exit
quorate changes orders --after 1798311445123-2 --until-head`,
	})
}

// printChanges defines the options of "quorate changes" and returns its action.
func printChanges(c *call) action {
	var o changes.Options
	c.StringVar(&o.After, "after", "0", "Start after the entry with this `ID`, or at a time in Unix milliseconds. Pass '$' for new entries only. By default, start at the oldest entry")
	c.BoolVar(&o.UntilHead, "until-head", false, "Exit after printing all changes that were acknowledged before the start")
	server := access(c, "server")
	server.addDatabase(&o.DB)
	server.addFallbacks(&o.Fallbacks)
	return func(ctx context.Context, words []string, out, progress io.Writer) (err error) {
		if !changes.ValidStart(o.After) {
			return misused(c, "invalid --after %.80q: expected an ID such as 1798311445123-2, a time in Unix milliseconds, or '$'", o.After)
		}
		if o.Access, err = server.access(ctx); err != nil {
			return err
		}
		o.Stream = words[0]
		signal.Ignore(syscall.SIGPIPE) // A closed pipe is a normal end, with exit status 0.
		return changes.Run(ctx, o, out, progress)
	}
}
