package admin

import (
	"context"
	"encoding/json"
	"strconv"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/transport"
)

// CLUSTER RECOVER is for "quorate cluster recover", which asks the operator first.

// recoverWithin is how long the command may look for what is left, and wait for its change.
const recoverWithin = 10 * time.Second

// clusterRecoverCommand is the table entry.
func (cc *ClusterCommands) clusterRecoverCommand() *transport.Command {
	return &transport.Command{Run: cc.clusterRecover, Spec: command.Spec{Name: "RECOVER", Arity: -2,
		Flags: command.Stale | command.Admin | command.NoAsyncLoading, Group: "cluster", Since: notInRedis,
		Complexity: "O(N) where N is the number of nodes and groups",
		Summary:    "Lists shards without a primary as JSON, or recovers a shard that has lost its majority.", Syntax: "[group <node-id | EMPTY>]"}}
}

// clusterRecover implements CLUSTER RECOVER [group <node-id | EMPTY>]. Without arguments it changes nothing. The node must have the
// newest replica that is left; with EMPTY there must be none, and the group's slots are served without keys.
func (cc *ClusterCommands) clusterRecover(s *transport.Session, args [][]byte) {
	ctx, cancel := context.WithTimeout(s.Context(), recoverWithin)
	defer cancel()
	switch len(args) {
	case 2:
		lost, err := cc.a.Node.Placement.LostGroups(ctx)
		if err != nil {
			s.Error(problemOf(err))
			return
		}
		text, err := json.Marshal(lost)
		if err != nil {
			s.Error(problemOf(err))
			return
		}
		s.Verbatim("txt", string(text))
	case 4:
		group, err := strconv.ParseUint(string(args[2]), 10, 32)
		if err != nil {
			s.Error("ERR Invalid group")
			return
		}
		from := ""
		if !word(args[3], "EMPTY") {
			node := cc.nodeArg(s, args[3], "Unknown node")
			if node == nil {
				return
			}
			from = node.ID
		}
		if err := cc.a.Node.Placement.Regroup(ctx, uint32(group), from); err != nil {
			s.Error(problemOf(err))
			return
		}
		s.OK()
	default:
		s.Error("ERR syntax error")
	}
}
