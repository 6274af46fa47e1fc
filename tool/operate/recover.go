package operate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
)

// RecoverOptions select the shards to recover after the loss of their majority.
type RecoverOptions struct {
	Groups []string // Shard numbers. Empty selects all shards without a majority.
	Empty  bool     // Also recover shards that have no replica left, without their keys.
	// Confirm is called before anything is changed. An error cancels the recovery.
	Confirm func() error
}

// failureDetectionTime is how long a failed node may still be reported as up: the default
// cluster-node-timeout of 15 seconds, plus a margin.
const failureDetectionTime = 30 * time.Second

// Recover restarts each shard that has permanently lost its majority from its newest surviving
// replica. Acknowledged writes may be lost. Other shards keep serving. It is safe to repeat.
func (c *Cluster) Recover(ctx context.Context, o RecoverOptions) error {
	lost, err := c.lostGroups(ctx, o)
	if err != nil {
		return err
	}
	if len(lost) == 0 {
		c.report(Event{Action: "recover", Done: true, Text: "Nothing to recover: every selected shard has a majority."})
		return nil
	}
	if err := mayRecover(lost, o.Empty); err != nil {
		return err
	}
	if !c.JSON {
		if err := c.showLost(lost); err != nil {
			return err
		}
	}
	if err := o.Confirm(); err != nil {
		return err
	}
	for _, l := range lost {
		from := l.Node
		if from == "" {
			from = "EMPTY"
		}
		// A retry after a lost reply finds that the shard already has a majority.
		if _, err := c.ask(ctx, "", "CLUSTER", "RECOVER", strconv.Itoa(int(l.Group)), from); err != nil && !strings.Contains(err.Error(), "has a majority") {
			return fmt.Errorf("shard %d: %w", l.Group, err)
		}
	}
	return c.until(ctx, "", func(s *node.State) (bool, error) {
		for _, l := range lost {
			if i := slices.IndexFunc(s.Groups, func(g node.GroupState) bool { return g.ID == l.Group }); i >= 0 && s.Groups[i].Leader == "" {
				c.report(Event{Action: "recover", Text: fmt.Sprintf("recovering shard %d from %s", l.Group, l.Address)})
				return false, nil
			}
		}
		c.report(Event{Action: "recover", Done: true, Text: fmt.Sprintf("%s available again. New replicas are created automatically. "+
			`Remove permanently lost nodes with "quorate cluster remove".`, areOrIs(len(lost)))})
		return true, nil
	})
}

func areOrIs(groups int) string {
	if groups == 1 {
		return "The shard is"
	}
	return "The shards are"
}

// lostGroups returns the selected shards that have no primary. It waits up to failureDetectionTime
// while any of them may still regain its majority.
func (c *Cluster) lostGroups(ctx context.Context, o RecoverOptions) (lost []node.LostGroup, err error) {
	s, err := c.State(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range o.Groups {
		if !slices.ContainsFunc(s.Groups, func(g node.GroupState) bool { return g.ID != 0 && strconv.Itoa(int(g.ID)) == name }) {
			return nil, fmt.Errorf(`there is no shard %s: "quorate cluster status" lists the shards`, printable(name))
		}
	}
	for began := time.Now(); ; {
		text, err := c.ask(ctx, "", "CLUSTER", "RECOVER")
		if err != nil {
			return nil, err
		}
		if err := json.Unmarshal([]byte(text), &lost); err != nil {
			return nil, fmt.Errorf("%s: invalid reply to CLUSTER RECOVER: %w", c.known[0], err)
		}
		if len(o.Groups) > 0 {
			lost = slices.DeleteFunc(lost, func(l node.LostGroup) bool { return !slices.Contains(o.Groups, strconv.Itoa(int(l.Group))) })
		}
		unclear := slices.IndexFunc(lost, func(l node.LostGroup) bool { return l.Reason != "" })
		if unclear < 0 || time.Since(began) > failureDetectionTime {
			return lost, nil
		}
		c.report(Event{Action: "recover", Text: fmt.Sprintf("waiting to see whether shard %d regains its majority: %s", lost[unclear].Group, printable(lost[unclear].Reason))})
		if !retry.Sleep(ctx, pollEvery) {
			return nil, ctx.Err()
		}
	}
}

// mayRecover returns an error if any of the shards cannot be recovered. None is recovered then.
func mayRecover(lost []node.LostGroup, empty bool) error {
	var why []string
	for _, l := range lost {
		switch {
		case l.Reason != "":
			why = append(why, fmt.Sprintf("shard %d may regain its majority: %s", l.Group, l.Reason))
		case l.Node == "" && !empty:
			why = append(why, fmt.Sprintf("no replica of shard %d is left, so all keys in slots %s are lost: use "+
				"--empty to make these slots available again without their keys",
				l.Group, rangesText(l.Slots, 3)))
		}
	}
	if why == nil {
		return nil
	}
	return errors.New(strings.Join(why, "; ") + ". Nothing was changed")
}

// showLost prints the data that each shard would keep, and warns of what would be lost.
func (c *Cluster) showLost(lost []node.LostGroup) error {
	fmt.Fprint(c.Out, "These shards have lost their majority and can be recovered from the remaining replicas:\n\n")
	w := tabwriter.NewWriter(c.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "SHARD\tSLOTS\tKEYS\tLAST WRITE\tFROM\tMISSING")
	keys := []slots.Range{}
	for _, l := range lost {
		written, from := "none", l.Address
		if l.Written > 0 {
			written = time.UnixMilli(l.Written).UTC().Format("2006-01-02 15:04:05.000 UTC")
		}
		if l.Node == "" {
			from, keys = "nothing", append(keys, l.Slots...)
		}
		missing := slices.Clone(l.Missing)
		for i, name := range missing {
			if !strings.Contains(name, ":") { // The ID of a former member.
				missing[i] = fmt.Sprintf("%.8s", name)
			}
		}
		fmt.Fprintf(w, "%d\t%s\t%d\t%s\t%s\t%s\n", l.Group, rangesText(l.Slots, 3), l.Keys, written, from, printable(strings.Join(missing, " ")))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	text := "\nAny writes after LAST WRITE will be lost, even acknowledged ones: the missing nodes may have some.\n"
	if len(keys) > 0 {
		text += "All keys in slots " + rangesText(keys, 8) + " will be lost.\n"
	}
	_, err := fmt.Fprint(c.Out, text+"If a missing node can be restarted with its disk, start it instead: "+
		"then nothing is lost.\nMake sure that the missing nodes are stopped: "+
		"one that is only cut off may keep serving its clients.\n\n")
	return err
}
