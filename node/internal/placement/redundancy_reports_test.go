package placement

import (
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// counted is a firsthand that knows nothing and counts its calls.
type counted struct{ asked int }

func (c *counted) gone(string) bool { c.asked++; return false }

func (c *counted) shortage(string) store.Shortage { return store.Enough }

// TestReportsOfAThousand checks that neither the cost of a report nor its response grows with the
// cluster.
func TestReportsOfAThousand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var nodes []*slots.Node
		for i := range 1000 {
			nodes = append(nodes, &slots.Node{ID: fmt.Sprintf("%040d", i), Host: "h", Port: 1 + i, PeerPort: 10001 + i})
		}
		m, err := slots.Found("cluster", nodes, 0)
		if err != nil {
			t.Fatal(err)
		}
		var r reports
		var leader counted
		report := func(i int, brief bool) *redundancyAnswer {
			own := redundancyReport{Version: m.Version, Brief: brief, Groups: []groupReport{{Group: uint32(i + 1), Term: 1}, {Group: core.ControlGroup, Term: 1}},
				Shares: map[uint32]groupShare{uint32(i + 1): {}}}
			if i == 7 {
				own.Disk = store.Short
			}
			return r.judge(m, nodes[i].ID, own, &leader)
		}
		for round := range 2 {
			for i := range nodes {
				if a := report(i, true); round == 0 && a.Lacks == "" {
					t.Fatalf("the cluster is complete when %d nodes have reported", i+1)
				}
				time.Sleep(reportsEvery)
			}
		}
		if leader.asked > 2*len(nodes)*50 {
			t.Errorf("the leader has looked at %d nodes for each report", leader.asked/2/len(nodes))
		}
		a := report(0, true)
		if text, err := json.Marshal(a); err != nil || len(text) > 500 || a.Lacks != "" || len(a.Disks) != 1 || len(a.Shares) != slots.Replicas {
			t.Errorf("the answer is %s, %v", text, err)
		}
		if a := report(0, false); len(a.Disks) != len(nodes) || a.Brief {
			t.Errorf("a node of an earlier release hears of %d disks", len(a.Disks))
		}
		time.Sleep(lifeOfReports(m))
		if a := report(0, true); a.Lacks == "" {
			t.Error("reports count for ever")
		}
	})
}
