package tool

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/tool/internal/demo"
)

// demoCommand is "quorate demo".
func demoCommand() *cobra.Command {
	return leaf(runDemo, &cobra.Command{
		Use: "demo", Short: "Show that a failover loses no acknowledged write",
		Long: "It starts three nodes in a temporary directory, kills the primary under load, restarts it, " +
			"and reads every acknowledged write back.",
		Example: "quorate demo\nquorate demo --duration 30s --port 7000",
	})
}

// runDemo defines the options of "quorate demo" and returns its action.
func runDemo(c *call) action {
	var o demo.Options
	c.DurationVar(&o.Duration, "duration", demo.DefaultDuration, "Let the clients write for this `duration` (default 12s)")
	c.IntVar(&o.Port, "port", 0, "Use three consecutive client ports, starting at `PORT`. By default, free ports are chosen")
	return func(ctx context.Context, _ []string, out, _ io.Writer) error { return demo.Run(ctx, o, out) }
}
