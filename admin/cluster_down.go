package admin

import (
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport"
)

// The errors that clients get while the cluster doesn't serve all slots: cluster-require-full-coverage and the like, with the conditions
// and words of getNodeByQuery in Redis 7.0.15, followed by the nodes that are missing. On the side of a minority it is the groups themselves that can't answer: see
// node.Route.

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
		return cc.a.Node.Health.DownReply() // even with reads allowed: it would take a write to end the wait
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

// majority reports whether this node hears of the control group's leader. If not it is cut off from the majority, and what its map
// says is of the past.
func (cc *ClusterCommands) majority() bool {
	c := cc.a.Node.Control()
	if c == nil {
		return false
	}
	leader, _ := c.Leader()
	return leader != ""
}

// failureReports returns how many nodes say that another one has failed. Only the leader of the control group decides that.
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
