package forward

import (
	"cmp"
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/shardrpc"
)

// This file finds and kills running scripts on a server with several shards. Most scripts run at a
// primary. Cross-shard reads, and the dry runs that find out which keys a script uses, run at the
// node of their client, which may lead no shard.

// SvcKill kills a script on a node: "SCRIPT" or "FUNCTION" -> the client's reply. An empty request
// returns the start of the node's oldest script, if it runs any (8 bytes, Unix ms). Releases before 0.8.0
// refuse the service.
const SvcKill byte = 129

// killTimeout is how long a request of SvcKill may take.
const killTimeout = 2 * time.Second

var functionKill = fsm.CommandOf("FUNCTION KILL")

// whereItRuns implements FUNCTION STATS. It asks all primaries, and prefers the reply of one that
// runs a script. If the request to any shard fails, it discards all replies and returns the error.
func (e *allGroups) whereItRuns(op *fsm.Op) ([]byte, error) {
	return mostRelevant(e.each(e.groups(), *op))
}

// kill implements SCRIPT KILL and FUNCTION KILL. It prefers the oldest script of all nodes, because
// healthy scripts may be running beside the one that is stuck.
func (e *allGroups) kill(op *fsm.Op) ([]byte, error) {
	fw, kind := e.s.fw, "SCRIPT"
	if op.Cmd == functionKill {
		kind = "FUNCTION"
	}
	var refusals [][]byte
	for _, node := range fw.nodesWithScripts() {
		reply := fw.askKill(node, kind)
		if relevance(reply) == scriptKilled {
			return reply, nil
		}
		refusals = append(refusals, reply)
	}
	replies, err := e.each(e.groups(), *op) // A primary may run an earlier release.
	return mostRelevant(append(replies, refusals...), err)
}

// nodesWithScripts returns the nodes that run scripts, starting with that of the oldest.
func (fw *Forwarder) nodesWithScripts() []string {
	nodes := fw.n.Map().NodeIDs()
	answers, since := make([][]byte, len(nodes)), map[string]uint64{}
	shardrpc.Each(len(nodes), func(i int) { answers[i] = fw.askKill(nodes[i], "") })
	for i, answer := range answers {
		if len(answer) == 8 {
			since[nodes[i]] = binary.BigEndian.Uint64(answer)
		}
	}
	return slices.SortedFunc(maps.Keys(since), func(a, b string) int { return cmp.Compare(since[a], since[b]) })
}

// askKill calls SvcKill on any node, and returns nil if it does not answer.
func (fw *Forwarder) askKill(node, request string) (answer []byte) {
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	if node == fw.n.ID() {
		answer, _ = fw.serveKill(ctx, node, []byte(request))
	} else if to := fw.n.Map().Nodes[node]; to != nil && !to.Failed && !to.Sentinel() {
		answer, _ = fw.n.Mux().Call(ctx, node, to.PeerAddr(), SvcKill, []byte(request))
	}
	return answer
}

// serveKill implements SvcKill.
func (fw *Forwarder) serveKill(_ context.Context, _ string, kind []byte) ([]byte, error) {
	running := fw.opt.Machine.Running
	if running == nil {
		return nil, nil
	}
	if len(kind) == 0 {
		if s := running.Oldest(); s != nil {
			return binary.BigEndian.AppendUint64(nil, uint64(s.Since)), nil
		}
		return nil, nil
	}
	if problem := running.Kill(string(kind) == "FUNCTION"); problem != "" {
		return errorReply(problem), nil
	}
	return []byte("+OK\r\n"), nil
}

// mostRelevant selects the reply about a running script. A successful kill outweighs err, which is the
// error of the shards that have no reply.
func mostRelevant(replies [][]byte, err error) ([]byte, error) {
	best := slices.MaxFunc(replies, func(a, b []byte) int { return cmp.Compare(relevance(a), relevance(b)) })
	if err != nil && relevance(best) != scriptKilled {
		return nil, err
	}
	return best, nil
}

// The results of relevance, in ascending order.
const (
	noReply = iota
	noScript
	scriptRuns
	scriptKilled
)

func relevance(reply []byte) int {
	switch {
	case len(reply) == 0:
		return noReply
	case reply[0] == '+':
		return scriptKilled
	case reply[0] == '-' && !hasPrefix(reply, "-NOTBUSY"):
		return scriptRuns
	case reply[0] == '*' || reply[0] == '%': // FUNCTION STATS: running_script is the first value.
		if all := items(reply); len(all) > 1 && len(all[1]) > 5 { // Longer than a null reply.
			return scriptRuns
		}
	}
	return noScript
}

func hasPrefix(b []byte, s string) bool { return len(b) >= len(s) && string(b[:len(s)]) == s }
