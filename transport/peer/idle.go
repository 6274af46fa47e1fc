package peer

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
)

// This file suppresses redundant commit index updates. An idle leader sends each follower an
// AppendEntries without entries every 50 to 100 ms, in case the follower has missed the commit
// index. Each one goes through the follower's main loop. If the follower has recently accepted an
// identical request on the same connection, the transport returns the cached response instead of
// sending it. Heartbeats still detect whether the follower is alive.

// reported caches the last AppendEntries without entries that a follower has accepted.
type reported struct {
	conn *outgoing
	at   time.Time
	args raft.AppendEntriesRequest
	resp raft.AppendEntriesResponse
}

// reportTTL limits how long a response is cached, because the follower's replica may have been
// closed and reopened.
const reportTTL = time.Second

// knows copies the cached response to a request without entries into resp. It returns false if
// there is no valid one.
func (g *GroupTransport) knows(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	t := g.reported[id]
	if t == nil || t.conn != g.connection(id, target) || time.Since(t.at) > reportTTL || t.args.Term != args.Term ||
		t.args.PrevLogEntry != args.PrevLogEntry || t.args.PrevLogTerm != args.PrevLogTerm || t.args.LeaderCommitIndex != args.LeaderCommitIndex {
		return false
	}
	*resp = t.resp
	return true
}

// remember caches a successful response to a request without entries that was sent on the
// connection by. Any other exchange, or a nil connection, clears the follower's cache entry.
func (g *GroupTransport) remember(id raft.ServerID, by *outgoing, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if by == nil || !resp.Success || len(args.Entries) > 0 {
		delete(g.reported, id)
		return
	}
	if g.reported == nil {
		g.reported = map[raft.ServerID]*reported{}
	}
	g.reported[id] = &reported{conn: by, at: time.Now(), args: *args, resp: *resp}
}

// connection returns the current outgoing connection to a member, or nil.
func (g *GroupTransport) connection(id raft.ServerID, target raft.ServerAddress) *outgoing {
	return g.m.link(g.m.opts.Resolve(slots.NodeOf(string(id)), string(target))).conn.Load()
}
