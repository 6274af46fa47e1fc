package tool

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/tool/operate"
)

// clusters is the command "cluster": docs/run.md, "Nodes".
func clusters() Command {
	return family("cluster", "Shows and changes a running cluster.", func() []Command {
		return []Command{
			{Name: "status", Usage: "[--watch] [--json] " + accessUsage, Run: clusterStatus,
				Summary: "Shows nodes, shards and moves of slots, and whether the cluster can do without a node.\n" +
					"BEHIND names nodes whose copy doesn't have everything yet. A node is named by its address or the first characters of its ID."},
			{Name: "add", Usage: "HOST:PORT [--replica-of NODE] [--json] " + accessUsage, Run: clusterAdd,
				Summary: "Adds a node that runs alone, in the same mode.\n" +
					"It gets copies of shards by itself, and in cluster mode slots by \"quorate cluster rebalance\"."},
			{Name: "remove", Usage: "NODE [--force] [--json] " + accessUsage, Run: clusterRemove,
				Summary: "Has a node give its copies and slots to others, and takes it out of the cluster for good.\n" +
					"It keeps its votes until others have its data, so nothing is lost if it is broken off."},
			{Name: "replace", Usage: "DEAD NEW [--json] " + accessUsage, Run: clusterReplace,
				Summary: "Gives the place of a node, which may be gone for good, to another one, and takes the old one out.\n" +
					"NEW is a node that runs alone in the same mode, or one of the cluster."},
			{Name: "drain", Usage: "NODE [--undo] [--force] [--json] " + accessUsage, Run: clusterDrain,
				Summary: "Has a node give its copies and slots to others and stay in the cluster, with nothing to do.\n" +
					"This copies its data. To restart a machine it isn't needed: others take over from a node that is stopped.\n" +
					"--undo gives it copies again."},
			{Name: "move", Usage: "SLOTS --to NODE [--rate 50mb] [--detach] | --pause|--resume|--cancel MOVE [--json] " + accessUsage, Run: clusterMove,
				Summary: "Moves slots with their keys to a node, while clients use them: quorate cluster move 0-100 200 --to 10.77.0.4:6379"},
			{Name: "rebalance", Usage: "[--weight NODE=N]... [--dry-run] [--rate 50mb] [--detach] [--json] " + accessUsage, Run: clusterRebalance,
				Summary: "Moves slots until all primaries have as many, or as many as their weights say."},
			{Name: "shards", Usage: "N [--placement dense|sparse] [--rate 50mb] [--detach] [--json] " + accessUsage, Run: clusterShards,
				Summary: "Divides the keys of a server evenly among N shards, while clients use it.\n" +
					"Each shard has its own primary, and clients in plain mode see one server. 1 makes it one again.\nWith several shards, scripts that use undeclared keys still work, but are slower."},
			clusterRecoverCommand(),
		}
	})
}

// clusterFlags are those that all of them have.
type clusterFlags struct {
	*flag.FlagSet
	access *accessFlags
	json   *bool
	out    io.Writer
	show   io.Writer
}

func newClusterFlags(name string, out, progress io.Writer) *clusterFlags {
	f := flag.NewFlagSet("cluster "+name, flag.ContinueOnError)
	return &clusterFlags{FlagSet: f, access: access(f, "server", progress), json: f.Bool("json", false, "writes JSON"), out: out, show: progress}
}

// on runs something on the cluster that the flags name.
func (f *clusterFlags) on(ctx context.Context, do func(*operate.Cluster) error) error {
	a, err := f.access.access(ctx)
	if err == nil {
		err = do(&operate.Cluster{Access: a, Out: f.out, Show: f.show, JSON: *f.json})
	}
	if err != nil {
		return fmt.Errorf("quorate %s: %w", f.Name(), err)
	}
	return nil
}

// watchEvery is the pause between two looks of --watch.
const watchEvery = 2 * time.Second

func clusterStatus(ctx context.Context, args []string, out, progress io.Writer) error {
	var screen strings.Builder // drawn at once
	f := newClusterFlags("status", &screen, progress)
	watch := f.Bool("watch", false, "draws it again every two seconds")
	if err := parse(f.FlagSet, args); err != nil {
		return err
	}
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
				fmt.Fprintln(&screen, err) // it may be back in a moment
			}
			if _, err := io.WriteString(out, before+screen.String()); err != nil || !*watch {
				return err
			}
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(watchEvery):
			}
		}
	})
}

func clusterAdd(ctx context.Context, args []string, out, progress io.Writer) error {
	f := newClusterFlags("add", out, progress)
	of := f.String("replica-of", "", "`node` whose replica it is to be")
	words, err := parseWords(f.FlagSet, args, 1, 1, "the new node's HOST:PORT")
	if err != nil {
		return err
	}
	return f.on(ctx, func(c *operate.Cluster) error { return c.Add(ctx, words[0], *of) })
}

func clusterRemove(ctx context.Context, args []string, out, progress io.Writer) error {
	f := newClusterFlags("remove", out, progress)
	force := f.Bool("force", false, "also if the rest can't do without a node then")
	words, err := parseWords(f.FlagSet, args, 1, 1, "the NODE")
	if err != nil {
		return err
	}
	return f.on(ctx, func(c *operate.Cluster) error { return c.Remove(ctx, words[0], *force) })
}

func clusterReplace(ctx context.Context, args []string, out, progress io.Writer) error {
	f := newClusterFlags("replace", out, progress)
	words, err := parseWords(f.FlagSet, args, 2, 2, "DEAD or NEW")
	if err != nil {
		return err
	}
	return f.on(ctx, func(c *operate.Cluster) error { return c.Replace(ctx, words[0], words[1]) })
}

func clusterDrain(ctx context.Context, args []string, out, progress io.Writer) error {
	f := newClusterFlags("drain", out, progress)
	undo := f.Bool("undo", false, "gives it copies again")
	force := f.Bool("force", false, "also if the rest can't do without a node then")
	words, err := parseWords(f.FlagSet, args, 1, 1, "the NODE")
	if err != nil {
		return err
	}
	return f.on(ctx, func(c *operate.Cluster) error {
		if *undo {
			return c.Resume(ctx, words[0])
		}
		return c.Drain(ctx, words[0], *force)
	})
}

// moveFlags adds the flags about how slots move.
func moveFlags(f *clusterFlags) (rate *string, detach *bool) {
	return f.String("rate", "", "`bytes` a second at the most, as in 50mb, for each shard that gives slots; 0: as many as it can"),
		f.Bool("detach", false, "doesn't wait: the cluster goes on by itself")
}

func moveOptions(f *clusterFlags, rate string, detach bool) (o operate.MoveOptions, err error) {
	o = operate.MoveOptions{Rate: -1, Detach: detach}
	if rate != "" {
		if o.Rate, err = config.ParseMemory(rate); err != nil {
			return o, misused(f.FlagSet, "--rate: %w", err)
		}
	}
	return o, nil
}

func clusterMove(ctx context.Context, args []string, out, progress io.Writer) error {
	f := newClusterFlags("move", out, progress)
	to := f.String("to", "", "`node` that gets the slots")
	steer := map[string]*string{
		"PAUSE":  f.String("pause", "", "`move` that is to rest: the first characters of its ID"),
		"RESUME": f.String("resume", "", "`move` that is to go on"),
		"CANCEL": f.String("cancel", "", "`move` that is to end. Slots that have moved stay where they are"),
	}
	rate, detach := moveFlags(f)
	words, err := parseWords(f.FlagSet, args, 0, math.MaxInt, "")
	if err != nil {
		return err
	}
	for how, name := range steer {
		if *name == "" {
			continue
		}
		if len(words) > 0 || *to != "" {
			return misused(f.FlagSet, "--%s takes a move and nothing else", strings.ToLower(how))
		}
		return f.on(ctx, func(c *operate.Cluster) error { return c.Steer(ctx, *name, how) })
	}
	ranges, err := operate.ParseSlots(words)
	if err != nil {
		return misused(f.FlagSet, "%w", err)
	}
	if *to == "" {
		return misused(f.FlagSet, "--to is missing")
	}
	o, err := moveOptions(f, *rate, *detach)
	if err != nil {
		return err
	}
	return f.on(ctx, func(c *operate.Cluster) error { return c.Move(ctx, ranges, *to, o) })
}

// weights is the flag --weight NODE=N.
type weights map[string]float64

func (w weights) String() string { return "" }

func (w weights) Set(text string) error {
	at := strings.LastIndexByte(text, '=')
	if at < 1 {
		return errors.New("it has the form NODE=N")
	}
	n, err := strconv.ParseFloat(text[at+1:], 64)
	if err != nil || !(n >= 0 && n <= 1e6) {
		return errors.New("the weight is a number from 0 to 1000000")
	}
	w[text[:at]] = n
	return nil
}

func clusterRebalance(ctx context.Context, args []string, out, progress io.Writer) error {
	f := newClusterFlags("rebalance", out, progress)
	of := weights{}
	f.Var(of, "weight", "`node=n`: how much it is to have beside the others, whose weight is 1; 0: nothing. It can be given several times")
	dry := f.Bool("dry-run", false, "only says what would move")
	rate, detach := moveFlags(f)
	if err := parse(f.FlagSet, args); err != nil {
		return err
	}
	o, err := moveOptions(f, *rate, *detach)
	if err != nil {
		return err
	}
	return f.on(ctx, func(c *operate.Cluster) error { return c.Rebalance(ctx, of, *dry, o) })
}

func clusterShards(ctx context.Context, args []string, out, progress io.Writer) error {
	f := newClusterFlags("shards", out, progress)
	placement := f.String("placement", "", "where primaries are: dense, on one node as far as possible; sparse, on each node as many as on the others")
	rate, detach := moveFlags(f)
	words, err := parseWords(f.FlagSet, args, 1, 1, "how many shards")
	if err != nil {
		return err
	}
	count, err := strconv.Atoi(words[0])
	if err != nil || count < 1 {
		return fmt.Errorf("quorate cluster shards: %q is no number of shards", words[0])
	}
	o, err := moveOptions(f, *rate, *detach)
	if err != nil {
		return err
	}
	if !slices.Contains([]string{"", "dense", "sparse"}, *placement) {
		return misused(f.FlagSet, "--placement is dense or sparse")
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
