package tool

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/quorate/quorate/node/offline"

	"github.com/quorate/quorate/slots"
)

// recoverNode implements "quorate recover", which turns the data of stopped nodes into a new
// single-node cluster after the permanent loss of a majority.
func recoverNode(f *call) action {
	var more []string
	dir := f.String("dir", "", "The node's `directory`: the value of its dir or quorate-data-dir directive")
	f.Func("add", "Also use another surviving node's data `directory`, or a copy of it. The newest replica of each shard is used. Can be repeated", add(&more))
	databases := f.Int("databases", 16, "The `number` in the node's databases directive")
	yes := f.Bool("yes", false, "Do not ask for confirmation")
	forPrograms := f.Bool("json", false, "Print the result as JSON. Requires --yes")
	return func(ctx context.Context, _ []string, out, progress io.Writer) (err error) {
		if *dir == "" {
			return misused(f, "--dir is required")
		}
		if *forPrograms && !*yes {
			return misused(f, "--json requires --yes")
		}
		if *databases < 1 {
			return misused(f, "--databases must be 1 or more")
		}
		defer func() {
			if err != nil {
				err = fmt.Errorf("quorate recover: %w", err)
			}
		}()
		if kept, err := offline.FinishRecovery(*dir); err != nil {
			return err
		} else if kept != "" && *forPrograms {
			return writeRecovery(out, nil, kept)
		} else if kept != "" {
			fmt.Fprintln(out, "An interrupted recovery has now been completed.")
			printNextSteps(out, kept, nil)
			return nil
		}
		r, err := offline.OpenRecovery(ctx, offline.RecoverOptions{Dir: *dir, More: more, Databases: *databases, Commands: allCommands(), Progress: progress})
		if *forPrograms && errors.Is(err, offline.ErrNoRecovery) {
			return writeRecovery(out, nil, "")
		}
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, r.Close()) }()
		if !*forPrograms {
			printRecovery(out, r)
		}
		if !*yes {
			if err := confirm(ctx, out); err != nil {
				return err
			}
		}
		kept, err := r.Run(ctx)
		if err != nil {
			return err
		}
		if *forPrograms {
			return writeRecovery(out, r, kept)
		}
		printNextSteps(out, kept, r.Lost)
		return nil
	}
}

// writeRecovery prints the result as JSON. r is nil if an interrupted recovery was completed, or if
// no recovery was needed.
func writeRecovery(out io.Writer, r *offline.Recovery, kept string) error {
	all := struct {
		Keys    int           `json:"keys"`
		Written *time.Time    `json:"written,omitempty"` // The time of the last recovered write.
		Whole   bool          `json:"whole"`             // No data was lost.
		Lost    []slots.Range `json:"lost_slots,omitempty"`
		Kept    string        `json:"kept,omitempty"` // The directory with the previous data.
	}{Whole: r == nil && kept == "", Kept: kept}
	if r != nil {
		all.Whole, all.Lost = r.Lost == nil, r.Lost
		for _, g := range r.Groups {
			all.Keys, all.Whole = all.Keys+g.Keys, all.Whole && g.Whole()
			if !g.Written.IsZero() && (all.Written == nil || g.Written.After(*all.Written)) {
				all.Written = &g.Written
			}
		}
	}
	return json.NewEncoder(out).Encode(all)
}

// printNextSteps tells the operator what to do after a recovery. lost has the slots without a
// surviving replica.
func printNextSteps(out io.Writer, kept string, lost []slots.Range) {
	fmt.Fprintf(out, "This node is now a cluster of its own: start it.\nIts previous data is kept in %s until you delete it.\n", kept)
	if lost != nil {
		fmt.Fprintf(out, "Slots %s are missing: if another node's disk has survived, keep its data, which may be the only copy.\n", rangesText(lost, 8))
	}
	fmt.Fprint(out, "To join this cluster, every other node needs an empty data directory. In plain mode, its quorate-initial-nodes must also name this node.\n"+
		"A node that still has its old data stops serving once it reaches this node. Delete the old data only after checking that nothing is missing here.\n")
}

// confirm returns an error unless the user types yes.
func confirm(ctx context.Context, out io.Writer) error {
	fmt.Fprint(out, "Type yes to continue: ")
	got := make(chan string, 1)
	// Ends with the line or with the process, because a terminal read cannot be canceled.
	go func() {
		line, _ := bufio.NewReader(io.LimitReader(os.Stdin, 80)).ReadString('\n')
		got <- strings.TrimSpace(line)
	}()
	select {
	case line := <-got:
		if line != "yes" {
			return errors.New("nothing was changed: type yes at the prompt, or pass --yes")
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// printRecovery shows which data a recovery would keep and which it would lose.
func printRecovery(out io.Writer, r *offline.Recovery) {
	fmt.Fprintf(out, "Node %.8s at %s would continue alone, as a new cluster, with this data:\n\n", r.Node.ID, r.Node.Addr())
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "shard\tslots\tkeys\tlast write\tvoters found\tfrom")
	for _, g := range r.Groups {
		written := "none"
		if !g.Written.IsZero() {
			written = g.Written.UTC().Format("2006-01-02 15:04:05.000 UTC")
		}
		served := rangesText(g.Slots, 3)
		if !r.Cluster && len(r.Groups) == 1 {
			served = "all"
		}
		fmt.Fprintf(w, "%d\t%s\t%d\t%s\t%d of %d\t%s\n", g.Group, served, g.Keys, written, g.Here, g.Voters, g.Dir)
	}
	_ = w.Flush() // Output errors are ignored throughout.
	fmt.Fprintln(out)
	// A cross-shard transaction commits in one shard's log, and reaches the others afterwards.
	lossy := r.Lost != nil || slices.ContainsFunc(r.Groups, func(g offline.RecoveredGroup) bool { return !g.Whole() })
	for _, g := range r.Groups {
		switch {
		case g.Whole() && lossy:
			fmt.Fprintf(out, "Shard %d: its log is complete, because a majority of its voting replicas is here. "+
				"It may still lack acknowledged writes of cross-shard transactions that another shard has lost.\n", g.Group)
		case g.Whole():
			fmt.Fprintf(out, "Shard %d: nothing is lost, because a majority of its voting replicas is here.\n", g.Group)
		case g.Learner:
			fmt.Fprintf(out, "Shard %d: this replica was not a voter and may not have caught up. Writes that it lacks are lost, even acknowledged ones.\n", g.Group)
		default:
			fmt.Fprintf(out, "Shard %d: writes after the last one here are lost, even acknowledged ones. The other voters may have had such writes.\n", g.Group)
		}
	}
	if r.Lost != nil {
		after := "These slots will be available again."
		if r.Cluster {
			after = "These slots stay unavailable until you assign them with CLUSTER ADDSLOTSRANGE."
		}
		fmt.Fprintf(out, "Slots %s: all keys are lost, because no replica is here. %s If they were migrating, some keys can remain with outdated values.\n",
			rangesText(r.Lost, 8), after)
	}
	if at := r.Running(); at != nil {
		fmt.Fprintf(out, "Still running: %s. Stop them first and pass their data with --add, or writes that only they have will be lost.\n", strings.Join(at, ", "))
	}
	fmt.Fprintln(out, "If the other nodes can come back with their disks, start them instead, and nothing is lost.")
	fmt.Fprintln(out)
}

// rangesText formats the first most ranges, followed by the number of remaining slots.
func rangesText(ranges []slots.Range, most int) string {
	if len(ranges) == 0 {
		return "none"
	}
	var words []string
	for i, r := range ranges {
		if i == most {
			words = append(words, fmt.Sprintf("and %d more", slots.Count(ranges[i:])))
			break
		}
		words = append(words, r.String())
	}
	return strings.Join(words, " ")
}
