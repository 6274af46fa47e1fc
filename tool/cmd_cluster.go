package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/tool/operate"
)

// clusterFlags holds the options shared by the "quorate cluster" commands. This file parses their
// arguments, and package operate implements them.
type clusterFlags struct {
	*call
	access *accessFlags
	json   *bool
}

func newClusterFlags(c *call) *clusterFlags {
	return &clusterFlags{call: c, access: access(c, "server"), json: c.Bool("json", false, "Print the result as JSON")}
}

// on calls do with a client for the cluster, and adds the command's name to any error.
func (f *clusterFlags) on(ctx context.Context, do func(*operate.Cluster) error) error {
	a, err := f.access.access(ctx)
	if err == nil {
		err = do(&operate.Cluster{Access: a, Out: f.out, Show: f.progress, JSON: *f.json})
	}
	if err != nil {
		return fmt.Errorf("quorate %s: %w", f.Name(), err)
	}
	return nil
}

// watchEvery is the refresh interval of --watch.
const watchEvery = 2 * time.Second

func clusterStatus(c *call) action {
	f := newClusterFlags(c)
	watch := f.Bool("watch", false, "Refresh the display every two seconds")
	return func(ctx context.Context, _ []string, out, _ io.Writer) error {
		var screen strings.Builder // Buffers each refresh, to avoid flicker.
		f.out = &screen
		before := ""
		if file, ok := out.(*os.File); ok && *watch && !*f.json {
			if info, err := file.Stat(); err == nil && info.Mode()&os.ModeCharDevice != 0 {
				before = "\x1b[H\x1b[2J"
			}
		}
		return f.on(ctx, func(c *operate.Cluster) error {
			for {
				screen.Reset()
				err := c.Status(ctx)
				switch {
				case *watch && ctx.Err() != nil:
					return nil
				case err != nil && !*watch:
					return err
				case err != nil:
					fmt.Fprintln(&screen, err) // Keep watching: the cluster may recover.
				}
				if _, err := io.WriteString(out, before+screen.String()); err != nil || !*watch {
					return err
				}
				if !retry.Sleep(ctx, watchEvery) {
					return nil
				}
			}
		})
	}
}

func clusterAdd(c *call) action {
	f := newClusterFlags(c)
	of := f.String("replica-of", "", "Make the new node a replica of `NODE`")
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		return f.on(ctx, func(c *operate.Cluster) error { return c.Add(ctx, words[0], *of) })
	}
}

func clusterRemove(c *call) action {
	f := newClusterFlags(c)
	force := f.Bool("force", false, "Proceed even if the remaining nodes could not tolerate a failure")
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		return f.on(ctx, func(c *operate.Cluster) error { return c.Remove(ctx, words[0], *force) })
	}
}

func clusterReplace(c *call) action {
	f := newClusterFlags(c)
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		return f.on(ctx, func(c *operate.Cluster) error { return c.Replace(ctx, words[0], words[1]) })
	}
}

func clusterDrain(c *call) action {
	f := newClusterFlags(c)
	undo := f.Bool("undo", false, "Let a drained node hold replicas again")
	force := f.Bool("force", false, "Proceed even if the remaining nodes could not tolerate a failure")
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		return f.on(ctx, func(c *operate.Cluster) error {
			if *undo {
				return c.Resume(ctx, words[0])
			}
			return c.Drain(ctx, words[0], *force)
		})
	}
}

// moveFlags adds the options for slot migrations.
func moveFlags(f *clusterFlags) (rate *string, detach *bool) {
	return f.String("rate", "", "Limit each source shard to this many `bytes` per second, such as 50mb; 0 means no limit"),
		f.Bool("detach", false, "Return immediately and let the cluster finish in the background")
}

func moveOptions(f *clusterFlags, rate string, detach bool) (o operate.MoveOptions, err error) {
	o = operate.MoveOptions{Rate: -1, Detach: detach}
	if rate != "" {
		if o.Rate, err = config.ParseMemory(rate); err != nil {
			return o, misused(f.call, "--rate: %w", err)
		}
	}
	return o, nil
}

func clusterMove(c *call) action {
	f := newClusterFlags(c)
	to := f.String("to", "", "Move the slots to `NODE`")
	steer := map[string]*string{
		"PAUSE":  f.String("pause", "", "Pause the move whose ID starts with `ID`"),
		"RESUME": f.String("resume", "", "Resume the move whose ID starts with `ID`"),
		"CANCEL": f.String("cancel", "", "Cancel the move whose ID starts with `ID`. Slots that have already moved stay where they are"),
	}
	rate, detach := moveFlags(f)
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		given := maps.Clone(steer)
		maps.DeleteFunc(given, func(_ string, name *string) bool { return *name == "" })
		if len(given) > 1 {
			return misused(f.call, "specify only one of --pause, --resume and --cancel")
		}
		for how, name := range given {
			if len(words) > 0 || *to != "" {
				return misused(f.call, "--%s cannot be combined with slots or --to", strings.ToLower(how))
			}
			return f.on(ctx, func(c *operate.Cluster) error { return c.Steer(ctx, *name, how) })
		}
		ranges, err := operate.ParseSlots(words)
		if err != nil {
			return misused(f.call, "%w", err)
		}
		if *to == "" {
			return misused(f.call, "--to is missing")
		}
		o, err := moveOptions(f, *rate, *detach)
		if err != nil {
			return err
		}
		return f.on(ctx, func(c *operate.Cluster) error { return c.Move(ctx, ranges, *to, o) })
	}
}

// weights is the flag --weight NODE=N.
type weights map[string]float64

func (w weights) set(text string) error {
	at := strings.LastIndexByte(text, '=')
	if at < 1 {
		return errors.New("expected NODE=N")
	}
	n, err := strconv.ParseFloat(text[at+1:], 64)
	if err != nil || !(n >= 0 && n <= 1e6) {
		return errors.New("the weight must be a number from 0 to 1000000")
	}
	w[text[:at]] = n
	return nil
}

func clusterRebalance(c *call) action {
	f := newClusterFlags(c)
	of := weights{}
	f.Func("weight", "Set a node's relative share of the slots, as `NODE=N`. The default weight is 1; 0 means no slots. Can be repeated", of.set)
	dry := f.Bool("dry-run", false, "Show what would move, without moving it")
	rate, detach := moveFlags(f)
	return func(ctx context.Context, _ []string, _, _ io.Writer) error {
		o, err := moveOptions(f, *rate, *detach)
		if err != nil {
			return err
		}
		return f.on(ctx, func(c *operate.Cluster) error { return c.Rebalance(ctx, of, *dry, o) })
	}
}

func clusterShards(c *call) action {
	f := newClusterFlags(c)
	placement := f.String("placement", "", "Placement `policy` for primaries: dense (on one node if possible) or sparse (spread evenly)")
	rate, detach := moveFlags(f)
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		count, err := strconv.Atoi(words[0])
		if err != nil || count < 1 {
			return fmt.Errorf("quorate cluster shards: invalid number of shards %q: expected 1 or more", words[0])
		}
		o, err := moveOptions(f, *rate, *detach)
		if err != nil {
			return err
		}
		if !slices.Contains([]string{"", "dense", "sparse"}, *placement) {
			return misused(f.call, "--placement must be dense or sparse")
		}
		return f.on(ctx, func(c *operate.Cluster) error {
			if *placement != "" {
				if err := c.Place(ctx, *placement); err != nil {
					return err
				}
			}
			return c.Shards(ctx, count, o)
		})
	}
}
