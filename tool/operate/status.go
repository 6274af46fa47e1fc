package operate

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/tool/backup"
)

// screenWidth is the maximum width of the output, in columns.
const screenWidth = 100

// Print writes the cluster's state as tables, for "quorate cluster status".
func Print(out io.Writer, s *node.State) error {
	if len(s.Nodes) == 0 {
		_, err := fmt.Fprintln(out, wrap(withoutCluster(s)))
		return err
	}
	short := shortIDs(s)
	var b strings.Builder
	shards := ""
	if s.Mode == "plain" {
		shards = shardsText(shardsAfter(s)) + ", "
	}
	fmt.Fprintf(&b, "Cluster %.8s, %s mode: %s, %s%d of %d slots served.\n%s\n\n", s.Cluster, s.Mode, count(len(s.Nodes), "node"), shards, s.SlotsServed, hashslot.Count, advice(s))
	table := func(write func(w io.Writer)) {
		w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
		write(w)
		_ = w.Flush() // Writing to a Builder cannot fail.
		b.WriteByte('\n')
	}
	table(func(w io.Writer) {
		fmt.Fprintln(w, "NODE\tADDRESS\tZONE\tSTATE\tROLE\tSLOTS\tSHARDS")
		for i := range s.Nodes {
			n := &s.Nodes[i]
			role := n.Role
			if role == "master" {
				role = "primary"
			}
			if n.ReplicaOf != "" {
				role = "replica of " + short(n.ReplicaOf)
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%d\t%d\n", short(n.ID), cut(n.Address, 34), orDash(cut(n.Zone, 10)), stateText(n), role, slotsOf(s, n), n.Groups)
		}
	})
	table(func(w io.Writer) {
		fmt.Fprintln(w, "SHARD\tSLOTS\tKEYS\tSIZE\tPRIMARY\tVOTERS\tBEHIND")
		for i := range s.Groups {
			g := &s.Groups[i]
			ranges, keys, size := rangesText(g.Slots, 1), fmt.Sprint(g.Keys), backup.Size(g.Bytes)
			if g.ID == 0 {
				ranges = "(slot map)"
			}
			if g.ID == 0 || g.Leader == "" { // Only a primary reports these values.
				keys, size = "-", "-"
			}
			voters, behind := membersText(g, short)
			fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\t%s\t%s\n", g.ID, ranges, keys, size, orDash(short(g.Leader)), voters, behind)
		}
	})
	if moves := activeMoves(s); len(moves) > 0 {
		table(func(w io.Writer) {
			fmt.Fprintln(w, "MOVE\tTO\tSTATE\tSLOTS\tKEYS\tSIZE\tRATE\tTIME LEFT")
			for _, mv := range moves {
				fmt.Fprintf(w, "%.8s\t%s\t%s\t%d of %d\t%d\t%s\t%s/s\t%s\n", mv.ID, short(mv.To), mv.State, mv.Total-mv.Left, mv.Total, mv.Keys,
					backup.Size(mv.Bytes), backup.Size(mv.Rate), orDash(timeLeft(mv.BytesLeft, mv.Rate)))
			}
		})
	}
	for line := range strings.Lines(strings.TrimRight(b.String(), "\n") + "\n") {
		if _, err := fmt.Fprintln(out, cut(strings.TrimRight(line, " \n"), screenWidth)); err != nil {
			return err
		}
	}
	return nil
}

// withoutCluster describes a node that has no slot map.
func withoutCluster(s *node.State) string {
	if s.Reason == "" && s.Mode != "cluster" {
		return "This is a single server in plain mode, without replicas."
	}
	text := "This node is waiting to form or join a cluster"
	if _, reason, ok := strings.Cut(s.Reason, "no cluster yet: "); ok {
		return text + ": " + cut(reason, 600) + "."
	}
	return text + ". If this lasts, see its log for the cause."
}

// slotsOf returns the number of slots to show for a node. In plain mode the first shard has no
// fixed owner, so slots are counted for the current primary of their shard.
func slotsOf(s *node.State, n *node.NodeState) (total int) {
	if s.Mode != "plain" {
		return n.Slots
	}
	for i := range s.Groups {
		if g := &s.Groups[i]; g.Leader == n.ID {
			total += slots.Count(g.Slots)
		}
	}
	return total
}

// PrintJSON writes the cluster's state as indented JSON.
func PrintJSON(out io.Writer, s *node.State) error {
	e := json.NewEncoder(out)
	e.SetIndent("", "  ")
	return e.Encode(s)
}

// advice returns the summary above the tables: any lost majority, and whether a node may be
// stopped.
func advice(s *node.State) string {
	var lines []string
	for _, line := range withoutMajority(s) {
		lines = append(lines, wrap(line))
	}
	if lines == nil || s.Complete != "unknown" {
		lines = append(lines, wrap(faultToleranceText(s)))
	}
	return strings.Join(lines, "\n")
}

// withoutMajority describes the Raft groups without a majority, the unreachable nodes and the
// remedy. It returns nil if every group has a majority.
func withoutMajority(s *node.State) []string {
	var down, groups []string
	first, all := int64(0), 0
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.NoMajorityMs == 0 {
			continue
		}
		if first == 0 || g.NoMajorityMs < first {
			first = g.NoMajorityMs
		}
		if g.ID == 0 {
			groups = append(groups, "0 (the slot map)")
			continue
		}
		groups = append(groups, fmt.Sprint(g.ID))
		all += slots.Count(g.Slots)
	}
	if len(groups) == 0 {
		return nil
	}
	for i := range s.Nodes {
		if !s.Nodes[i].Up {
			down = append(down, printable(s.Nodes[i].Address))
		}
	}
	lines := []string{fmt.Sprintf("No majority since %s in shard %s, so %s.", time.UnixMilli(first).UTC().Format("2006-01-02 15:04:05 UTC"),
		strings.Join(groups, ", "), notServed(all))}
	if len(down) > 0 {
		lines = append(lines, "Unreachable nodes: "+strings.Join(down, ", ")+".")
	}
	return append(lines, "Service resumes automatically when enough of these nodes are "+
		"back. Only if they and their disks are permanently lost, "+lastResort(s)+".")
}

// lastResort names the recovery command for permanently lost nodes. "quorate cluster recover" needs
// a majority in the control group. "quorate recover" replaces the cluster with a new one, so it is
// suggested only if that majority is lost too.
func lastResort(s *node.State) string {
	control := slices.IndexFunc(s.Groups, func(g node.GroupState) bool { return g.ID == 0 })
	switch {
	case control >= 0 && s.Groups[control].NoMajorityMs == 0:
		return `run "quorate cluster recover --all" to recover these shards from the remaining replicas while the other shards keep serving`
	case s.Mode == "plain" && len(s.Nodes) == 2:
		return "run REPLICAOF NO ONE FORCE on the replica to continue with it alone"
	}
	return `stop all remaining nodes and run "quorate recover" to create a new cluster from their data`
}

// notServed describes the effect of a lost majority on the given number of slots.
func notServed(slots int) string {
	switch slots {
	case 0:
		return "the cluster cannot be reconfigured"
	case hashslot.Count:
		return "all slots are unavailable"
	}
	return count(slots, "slot") + " cannot be served"
}

// fromLog translates the terms of the server's log into those of docs/modes.md.
var fromLog = strings.NewReplacer("control group", "slot map", "group ", "shard ", "leader", "primary")

// faultToleranceText returns the line that tells whether a node may be stopped.
func faultToleranceText(s *node.State) string {
	reason := fromLog.Replace(cut(s.Reason, 400))
	switch {
	case s.Complete == "yes" && len(s.Nodes) < 3:
		return `Do not stop a node: a cluster needs three nodes to survive the loss of one. Add a node with "quorate cluster add".`
	case s.Complete == "yes":
		return "The cluster can survive the loss of any one node."
	case s.Complete == "no" && fullNodes(s):
		return "Do not stop a node: " + reason + ". Free some disk space there; the node then resumes automatically."
	case s.Complete == "no":
		return "Do not stop a node: " + reason + "."
	}
	return "It is unknown whether the cluster can survive the loss of a node: " + reason + "."
}

// wrap breaks a sentence into lines that fit the screen.
func wrap(text string) string {
	var b strings.Builder
	width := 0
	for i, word := range strings.Fields(text) {
		n := len([]rune(word))
		if i > 0 && width+1+n > screenWidth {
			b.WriteByte('\n')
			width = 0
		} else if i > 0 {
			b.WriteByte(' ')
			width++
		}
		b.WriteString(word)
		width += n
	}
	return b.String()
}

// fullNodes reports whether the disk of a node is full.
func fullNodes(s *node.State) bool {
	return slices.ContainsFunc(s.Nodes, func(n node.NodeState) bool { return n.Full })
}

func stateText(n *node.NodeState) string {
	switch {
	case !n.Up:
		return "down"
	case n.Full:
		return "disk full"
	case n.State == "member":
		return "up"
	}
	return n.State
}

// maxNormalLag is the number of entries by which a replica may lag and still count as caught up.
// Some entries are always in flight while clients write.
const maxNormalLag = 16

// membersText names the voters of a group, and those members that are behind.
func membersText(g *node.GroupState, short func(string) string) (voters, behind string) {
	var all, down, late []string
	for _, m := range g.Members {
		if m.Voter {
			all = append(all, short(m.Node))
		}
		switch {
		case g.Leader == "":
		case !m.Up:
			down = append(down, short(m.Node)+" down")
		case m.Behind > maxNormalLag:
			late = append(late, fmt.Sprintf("%s by %d", short(m.Node), m.Behind))
		case !m.Voter && g.ID != 0:
			late = append(late, short(m.Node)+" new")
		}
	}
	if g.Leader == "" {
		if g.NoMajorityMs != 0 {
			return strings.Join(all, " "), "no majority"
		}
		return strings.Join(all, " "), "no primary"
	}
	return strings.Join(all, " "), orDash(strings.Join(append(down, late...), ", "))
}

// activeMoves returns the migrations that are running or paused.
func activeMoves(s *node.State) (moves []*node.MoveState) {
	for _, mv := range s.Moves {
		if isActive(mv) {
			moves = append(moves, mv)
		}
	}
	return moves
}

func isActive(mv *node.MoveState) bool { return mv.State == "moving" || mv.State == "paused" }

// shortIDs returns a function that shortens node IDs to unique prefixes of at least six digits.
func shortIDs(s *node.State) func(id string) string {
	digits, seen := 6, map[string]bool{}
	for i := 0; i < len(s.Nodes) && digits < 40; i++ {
		id := s.Nodes[i].ID
		if len(id) < digits || !seen[id[:digits]] {
			seen[id[:min(digits, len(id))]] = true
			continue
		}
		digits, i, seen = digits+1, -1, map[string]bool{}
	}
	return func(id string) string { return id[:min(digits, len(id))] }
}

// rangesText formats the first most ranges, followed by the number of remaining slots.
func rangesText(ranges []slots.Range, most int) string {
	var words []string
	for i, r := range ranges {
		if i == most {
			words = append(words, fmt.Sprintf("+%d", slots.Count(ranges[i:])))
			break
		}
		words = append(words, r.String())
	}
	return orDash(strings.Join(words, " "))
}

func orDash(text string) string {
	if text == "" {
		return "-"
	}
	return text
}

func copiesText(n int) string {
	if n == 1 {
		return "1 replica"
	}
	return fmt.Sprintf("%d replicas", n)
}

func count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// printable replaces unprintable characters, so that text cannot inject terminal escape sequences.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, text)
}

// cut is like printable, but also truncates text to width.
func cut(text string, width int) string {
	runes := []rune(printable(text))
	if len(runes) <= width {
		return string(runes)
	}
	return string(runes[:width-2]) + ".."
}
