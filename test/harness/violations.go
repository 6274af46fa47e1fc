package harness

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Two violations show before clients see anything of them, and often they never do: a term of a Raft group that two nodes have won, and
// two clusters that answer at the addresses of one.

// What logs say about elections. The control group has the name control, others their number.
var (
	belongs = regexp.MustCompile(`(?:belongs to a cluster|joins another server's nodes|joining another server).* cluster=([0-9a-f]+)`)
	won     = regexp.MustCompile(`quorate\.([a-z0-9-]+)\.raft: election won: .*term=(\d+)`)
)

// term is one of a Raft group. Groups of different clusters have the same names.
type term struct {
	cluster, group, number string
	restores               int // of the cluster before it
}

// PutBack is a line that a test adds to the logs of all nodes when it gives them older files: terms come again.
const PutBack = "--- the files are put back\n"

// EmptyDisk is a line that a test adds to the log of a node whose files it has deleted: the node begins anew.
const EmptyDisk = "--- the disk is empty\n"

// TwoLeaders returns an error for the first term that the logs of two nodes say they have won.
func TwoLeaders(logs []string) error {
	winner := map[term]int{}
	for i, text := range logs {
		cluster, restores := "", 0
		for line := range strings.Lines(text) {
			if line == EmptyDisk {
				cluster = ""
			}
			if line == PutBack {
				restores++
			}
			if m := belongs.FindStringSubmatch(line); m != nil {
				cluster = m[1]
			}
			m := won.FindStringSubmatch(line)
			if m == nil || cluster == "" { // a server alone elects itself
				continue
			}
			t := term{cluster, m[1], m[2], restores}
			if other, known := winner[t]; known && other != i {
				return fmt.Errorf("two leaders: nodes %d and %d have both won term %s of %s", other, i, t.number, t.group)
			}
			winner[t] = i
		}
	}
	return nil
}

// AskServed is the command whose reply Served reads.
var AskServed = []string{"INFO", "quorate", "replication"}

// Served returns the cluster for which a node answers clients: "" if it leads no group that serves. A server alone is a cluster by
// itself, unless it is a replica that has yet to join its primary, or has no keys: a new one has its clients wait until it knows whether it is to
// follow another.
func Served(info string) string {
	cluster, serves, follows, alone, keys := "", false, false, true, false
	for l := range strings.Lines(info) {
		name, value, _ := strings.Cut(strings.TrimSpace(l), ":")
		switch {
		case name == "node_id" && alone:
			cluster = value
		case name == "cluster_id" && value != "":
			cluster, alone = value, false
		case name == "role":
			follows = value == "slave"
		case strings.HasPrefix(name, "group") && name != "group0" && strings.Contains(value, "serving=true"):
			serves, keys = true, keys || !strings.Contains(value, ",keys=0,")
		}
	}
	if !serves || alone && (follows || !keys) {
		return ""
	}
	return cluster
}

// TwoClusters returns an error if two nodes serve clients for different clusters at the same time. The arguments have the cluster that
// each node has served, in two rounds of questions, one after the other. Who has said the same in both has served in between.
func TwoClusters(before, now []string) error {
	first := slices.IndexFunc(now, func(c string) bool { return c != "" })
	for i := range now {
		if first < 0 || now[i] == "" || now[i] == now[first] {
			continue
		}
		if before[i] == now[i] && before[first] == now[first] {
			return fmt.Errorf("two clusters: node %d answers clients for %.8s, and node %d for %.8s", first, now[first], i, now[i])
		}
	}
	return nil
}
