package admin

import (
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport"
)

// This file produces the CLUSTERDOWN errors for a cluster that does not serve all slots, as
// configured by cluster-require-full-coverage and related directives. The conditions and texts
// match getNodeByQuery in Redis 7.0.15, with the missing nodes appended. In a minority partition,
// the shards themselves fail requests (see node.Router.Route).

const (
	errClusterReadOnly = "CLUSTERDOWN The cluster is down and only accepts read commands"
	errSlotUnserved    = "CLUSTERDOWN Hash slot not served"
)

// ClusterDown implements transport.Options.ClusterDown.
func (cc *ClusterCommands) ClusterDown(slot int, use transport.Use) string {
	if !cc.a.Node.Router.Cluster() || cc.a.Node.Health.Covered() {
		return ""
	}
	c := cc.a.Config.Current()
	switch {
	case use == transport.Waits && c.ClusterFullCoverage:
		// Blocking commands fail even if reads are allowed, since only a write could unblock them.
		return cc.a.Node.Health.DownReply()
	case slot != transport.AssignedSlot && cc.a.Node.Map().Slots[slot] == 0:
		return errSlotUnserved
	case !c.ClusterFullCoverage:
		return ""
	case use == transport.ShardMessages:
		if c.ClusterShardPubSubWhenDown {
			return ""
		}
	case c.ClusterReadsWhenDown:
		if use == transport.Reads {
			return ""
		}
		return errClusterReadOnly
	}
	return cc.a.Node.Health.DownReply()
}

// majority reports whether this node knows a leader of the control group. If not, it may be cut off
// from the majority, and its slot map may be stale.
func (cc *ClusterCommands) majority() bool {
	c := cc.a.Node.Control()
	if c == nil {
		return false
	}
	leader, _ := c.Leader()
	return leader != ""
}

// failureReports returns the number of failure reports for n. It is at most 1, because only the
// control group's leader marks nodes as failed.
func failureReports(n *slots.Node) int64 {
	if n.Failed {
		return 1
	}
	return 0
}

// clusterFailureReports implements CLUSTER COUNT-FAILURE-REPORTS.
func (cc *ClusterCommands) clusterFailureReports(s *transport.Session, args [][]byte) {
	if n := cc.nodeArg(s, args[2], "Unknown node"); n != nil {
		s.Int(failureReports(n))
	}
}
