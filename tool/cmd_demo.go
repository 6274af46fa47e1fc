package tool

import (
	"context"
	"flag"
	"io"

	"github.com/quorate/quorate/tool/internal/demo"
)

// demonstration is "quorate demo".
var demonstration = Command{
	Name: "demo", Usage: "[--duration TIME] [--port PORT]",
	Summary: "Shows that a failover loses no acknowledged write.\n" +
		"Starts three nodes in a temporary directory, kills the primary under load, restarts it, and reads every acknowledged write back.",
	Run: runDemo,
}

func runDemo(ctx context.Context, args []string, out, _ io.Writer) error {
	f := flag.NewFlagSet("demo", flag.ContinueOnError)
	var o demo.Options
	f.DurationVar(&o.Duration, "duration", demo.DefaultDuration, "`time` for which the clients write (default 12s)")
	f.IntVar(&o.Port, "port", 0, "first `port` of three consecutive client ports (default: free ports)")
	if err := parse(f, args); err != nil {
		return err
	}
	return demo.Run(ctx, o, out)
}
