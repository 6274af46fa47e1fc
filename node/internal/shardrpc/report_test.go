package shardrpc

import (
	"testing"

	"github.com/quorate/quorate/slots"
)

// alone is a node whose slot map has no other nodes.
type alone struct{}

func (alone) Map() *slots.Map           { return &slots.Map{} }
func (alone) Stopping() <-chan struct{} { return nil }

// TestReportReachesRemovedNode checks that a result is still sent, and repeated, after its receiver has
// left the slot map. It may contain an element that was popped for a client of that node.
func TestReportReachesRemovedNode(t *testing.T) {
	removed, sent := &slots.Node{ID: "removed"}, 0
	ReportTo(alone{}, removed, func(to *slots.Node) bool {
		if sent++; to != removed {
			t.Errorf("the report goes to %+v", to)
		}
		return sent == 2
	})
	if sent != 2 {
		t.Errorf("the report was sent %d times, want 2", sent)
	}
}
