package forward

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/shardrpc"
)

// This file finds and kills running scripts on a server with several shards. Most scripts run at a
// primary. Cross-shard reads and dry runs use the node of their client, which may lead no shard.

// SvcKill kills a script on a node: "SCRIPT" or "FUNCTION" -> the client's reply. Releases before 0.8.0
// refuse it.
const SvcKill byte = 129

// killTimeout is how long a command waits for a node that leads no shard.
const killTimeout = 2 * time.Second

var functionKill = fsm.CommandOf("FUNCTION KILL")

// whereItRuns asks all primaries, and returns the reply of the one that runs a script.
func (e *allGroups) whereItRuns(op *fsm.Op) ([]byte, error) {
	return mostRelevant(e.each(e.groups(), *op))
}

// kill implements SCRIPT KILL and FUNCTION KILL.
func (e *allGroups) kill(op *fsm.Op) ([]byte, error) {
	reply, err := e.whereItRuns(op)
	if relevance(reply) == scriptKilled {
		return reply, nil
	}
	fw, kind := e.s.fw, []byte("SCRIPT")
	if op.Cmd == functionKill {
		kind = []byte("FUNCTION")
	}
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	m := fw.n.Map()
	nodes := m.NodeIDs()
	replies := make([][]byte, len(nodes)) // A node that does not answer is omitted.
	shardrpc.Each(len(nodes), func(i int) {
		if id := nodes[i]; id == fw.n.ID() {
			replies[i], _ = fw.serveKill(ctx, id, kind)
		} else if fw.n.Mux().Up(id) {
			replies[i], _ = fw.n.Mux().Call(ctx, id, m.Nodes[id].PeerAddr(), SvcKill, kind)
		}
	})
	return mostRelevant(append(replies, reply), err)
}

// serveKill implements SvcKill.
func (fw *Forwarder) serveKill(_ context.Context, _ string, kind []byte) ([]byte, error) {
	running := fw.opt.Machine.Running
	if running == nil {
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
		if all := items(reply); len(all) > 1 && len(all[1]) > 5 {
			return scriptRuns
		}
	}
	return noScript
}

func hasPrefix(b []byte, s string) bool { return len(b) >= len(s) && string(b[:len(s)]) == s }
