package tool

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/tool/internal/lock"
)

// lockCommand is "quorate lock".
func lockCommand() *cobra.Command {
	return leaf(runLocked, &cobra.Command{
		Use:   "lock KEY [options] -- PROGRAM [ARGUMENT...]",
		Short: "Run a program on one machine at a time",
		Long: `It waits for the lease KEY, runs the program while it renews the lease, and then releases the lease. The program finds the key and the fencing token in the environment variables QUORATE_LEASE_KEY and QUORATE_LEASE_TOKEN.

If renewals fail, the program and its descendants get SIGTERM and then SIGKILL before the lease can have expired. See docs/coordination.md for the timing and its limits.

The exit status is that of the program, or 128 plus the number of the signal that ended it. It is 75 if the key is taken, 76 if the lease was lost or could not be renewed, 126 if the program cannot be started, 127 if it does not exist, and 1 after any other error.`,
		Example: `# Wait for the lease, then run a migration
quorate lock migration --server 10.0.0.1:6379 -- ./migrate up

# Skip a job if another machine is running it
quorate lock report --no-wait -- ./send-report`,
		Annotations: map[string]string{runsProgramKey: "yes"},
		Args: func(cmd *cobra.Command, words []string) error {
			if len(words) < 3 || words[1] != "--" {
				return usageError(cmd, "expected KEY -- PROGRAM")
			}
			return nil
		},
	})
}

// runLocked defines the options of "quorate lock" and returns its action.
func runLocked(c *call) action {
	var o lock.Options
	c.DurationVar(&o.TTL, "ttl", time.Minute, "Let the lease expire after this `duration` without a renewal (default 60s)")
	c.DurationVar(&o.Grace, "grace", 0, "Allow this `duration` between SIGTERM and SIGKILL, and for children to finish after the program exits. The default is a tenth of --ttl, and the maximum is a third")
	c.DurationVar(&o.Wait, "wait", 0, "Wait at most this `duration` for the lease. By default, there is no limit")
	c.BoolVar(&o.NoWait, "no-wait", false, "Do not wait if the key is taken")
	server := access(c, "server")
	server.addDatabase(&o.DB)
	server.addFallbacks(&o.Fallbacks)
	return func(ctx context.Context, words []string, _, progress io.Writer) (err error) {
		if !given(c, "grace") {
			o.Grace = o.TTL / 10
		}
		switch {
		case o.TTL < 500*time.Millisecond || o.TTL > 24*time.Hour:
			return misused(c, "--ttl must be between 500ms and 24h")
		case o.Grace < 0 || o.Grace > o.TTL/3:
			return misused(c, "--grace must be between 0 and a third of --ttl")
		case given(c, "wait") && o.NoWait:
			return misused(c, "--wait cannot be combined with --no-wait")
		case given(c, "wait") && o.Wait <= 0:
			return misused(c, "--wait must be greater than 0: omit it to wait without limit, or use --no-wait")
		}
		if o.Access, err = server.access(ctx); err != nil {
			return err
		}
		o.Key, o.Program = words[0], words[2:]
		if o.Key == "" {
			fmt.Fprintln(progress, "quorate lock: warning: KEY is empty: check for an unset variable")
		}
		if err := lock.Run(ctx, o, progress); err != nil {
			return fmt.Errorf("quorate lock: %w", err)
		}
		return nil
	}
}

// lockWatchdogCommand is the helper process of "quorate lock". Its argument is the file
// descriptor of its socket.
func lockWatchdogCommand() *cobra.Command {
	return helperProcess(lock.WatchdogCommand, func(_ context.Context, arg string, _, _ io.Writer) error {
		fd, err := strconv.Atoi(arg)
		if err != nil {
			return err
		}
		return lock.RunWatchdog(fd)
	})
}

// Silent reports whether err only carries the exit status of a program that a tool has run. Such
// an error should not be printed.
func Silent(err error) bool { return lock.IsProgramStatus(err) }
