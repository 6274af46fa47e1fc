package admin

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport"
)

// clusterFailoverCommand is the table entry of CLUSTER FAILOVER.
func (cc *ClusterCommands) clusterFailoverCommand() *transport.Command {
	return &transport.Command{Run: cc.inCluster(cc.a.inTerm(cc.clusterFailover)), Spec: command.Spec{Name: "FAILOVER", Arity: -2,
		Flags: command.Stale | command.Admin | command.NoAsyncLoading, Group: "cluster", Since: "3.0.0", Complexity: "O(1)",
		Summary: "Promotes this replica to primary.",
		Differs: "`FORCE` and `TAKEOVER` are equivalent, and are needed only while the primary is down. " +
			"A failover always needs a " +
			"majority, and a replica that has all acknowledged writes. The command replies " +
			"when the replica has taken over, or after one second. A new replica first waits " +
			"up to ten seconds for its primary's data.", Syntax: "[FORCE | TAKEOVER]"}}
}

// clusterFailover implements CLUSTER FAILOVER [FORCE | TAKEOVER]. The checks and error texts match
// redis-server 7.0.15.
//
// A new leader always needs all acknowledged writes and a majority, so FORCE and TAKEOVER are
// equivalent. They matter only while the master is down. A replica is then already leading in its
// place, and the command makes the promotion permanent.
func (cc *ClusterCommands) clusterFailover(s *transport.Session, args [][]byte) {
	force := len(args) == 3 && (word(args[2], "FORCE") || word(args[2], "TAKEOVER"))
	if len(args) > 3 {
		s.Error("ERR unknown subcommand or wrong number of arguments for '" + string(args[1]) + "'. Try CLUSTER HELP.")
		return
	}
	if len(args) == 3 && !force {
		s.Error("ERR syntax error")
		return
	}
	m := cc.a.Node.Map()
	self := m.Nodes[cc.a.Node.ID()]
	if self == nil || self.Of == "" {
		s.Error("ERR You should send CLUSTER FAILOVER to a replica")
		return
	}
	of, master := m.Nodes[self.Of], m.MasterOf(self)
	switch {
	case of == nil:
		s.Error("ERR I'm a replica but my master is unknown to me")
	case master == nil && !(force && of.Failed): // This node already leads in its master's place.
		s.Error("ERR You should send CLUSTER FAILOVER to a replica")
	case !force && down(master):
		s.Error("ERR Master is down or failed, please use CLUSTER FAILOVER FORCE")
	default:
		runClusterChange(s, cc.a.Node.Leadership.TakeOver)
	}
}

func down(n *slots.Node) bool { return n != nil && n.Failed }
