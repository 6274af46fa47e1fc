package admin

import (
	"context"
	"encoding/json"
	"strconv"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/transport"
)

// CLUSTER RECOVER revives a shard that has permanently lost its majority. It is meant to be sent by
// "quorate cluster recover", which first asks the operator for confirmation.

// recoverTimeout limits the time for finding the surviving replicas and committing the change.
const recoverTimeout = 10 * time.Second

// clusterRecoverCommand is the table entry.
func (cc *ClusterCommands) clusterRecoverCommand() *transport.Command {
	return &transport.Command{Run: cc.clusterRecover, Spec: command.Spec{Name: "RECOVER", Arity: -2,
		Flags: command.Stale | command.Admin | command.NoAsyncLoading, Group: "cluster", Since: notInRedis,
		Complexity: "O(N) where N is the number of nodes and groups",
		Summary:    "Lists shards without a primary as JSON, or recovers a shard that has lost its majority.", Syntax: "[group <node-id | EMPTY>]"}}
}

// clusterRecover implements CLUSTER RECOVER [group <node-id | EMPTY>]. Without arguments, it only
// lists the lost shards. The named node must have the newest surviving replica. EMPTY requires that
// no replica survives, and restarts the shard without keys.
func (cc *ClusterCommands) clusterRecover(s *transport.Session, args [][]byte) {
	ctx, cancel := context.WithTimeout(s.Context(), recoverTimeout)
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
