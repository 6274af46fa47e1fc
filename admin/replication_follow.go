package admin

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/follow"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/transport"
)

// This file implements REPLICAOF in plain mode. If the target is another node of this server, the
// command only changes roles. Otherwise, it records the target in the shard's replicated state
// (fsm/following.go), so that all nodes know it. Package follow then joins the target if it is a
// Quorate server, or replicates it with the Redis protocol.

// following returns the external primary that this server replicates, or nil.
func (rp *Replication) following() *fsm.Following {
	if rp.a.Node.Router.Cluster() {
		return nil
	}
	if g := rp.a.Node.Router.Local(0); g != nil {
		return g.Startup.Following()
	}
	return nil
}

func (rp *Replication) replicaof(s *transport.Session, args [][]byte) {
	if rp.a.Node.Router.Cluster() {
		s.Error("ERR REPLICAOF not allowed in cluster mode.")
		return
	}
	rp.a.Node.Reads.Refresh()
	noOne := word(args[1], "NO") && word(args[2], "ONE")
	if len(args) == 4 {
		if !noOne || !word(args[3], "FORCE") {
			s.Error("ERR syntax error")
			return
		}
		rp.forceStandalone(s)
		return
	}
	if noOne {
		if at := rp.following(); at == nil {
			rp.lead(s)
		} else if err := rp.follow(fsm.FollowNobody()); err != nil {
			s.Error("ERR " + err.Error())
		} else {
			rp.a.Warn(masterMode(s), "followed", at.Host, "port", at.Port, "offset", at.Offset)
			s.OK()
		}
		return
	}
	port, err := strconv.Atoi(string(args[2]))
	if err != nil {
		s.Error("ERR value is not an integer or out of range")
		return
	}
	if port < 0 || port > 65535 {
		s.Error("ERR Invalid master port")
		return
	}
	host := string(args[1])
	if at := rp.following(); at != nil && at.Host == host && at.Port == port {
		s.Simple("OK Already connected to specified master")
		return
	}
	if id := rp.memberAt(host, port); id != "" {
		rp.followMember(s, id)
		return
	}
	if rp.a.Node.Map().Sharded() {
		s.Error("ERR A server with several shards cannot replicate another server: merge them first with CLUSTER MIGRATION SHARDS 1")
		return
	}
	switch err := rp.followServer(host, port); {
	case errors.Is(err, node.ErrMember) && rp.a.Node.Removal.Removed():
		ctx, cancel := context.WithTimeout(s.Context(), roleChangeTimeout)
		defer cancel()
		rp.rejoin(ctx, s)
		return
	case errors.Is(err, node.ErrMember): // This node has just joined the target.
		s.Simple("OK Already connected to specified master")
		return
	case err != nil:
		s.Error("ERR " + err.Error())
		return
	}
	rp.a.Warn("REPLICAOF " + host + ":" + strconv.Itoa(port) + " enabled (user request from '" + s.Addr() + "'): this server's own data is discarded once the primary's has arrived")
	s.OK()
}

// memberAt returns the ID of this server's node with the given client address, or "". It ignores
// disconnected nodes, unless this node has itself been removed.
func (rp *Replication) memberAt(host string, port int) string {
	for id, n := range rp.a.Node.Map().Nodes {
		if id != rp.a.Node.ID() && !rp.a.Node.Linked(id) && !rp.a.Node.Removal.Removed() {
			continue // It may have become standalone, or another server may have its address.
		}
		if (n.Port == port || n.TLSPort != 0 && n.TLSPort == port) && follow.SameHost(n.Host, host) {
			return id
		}
	}
	return ""
}

// roleChangeTimeout is the timeout of REPLICAOF between nodes of the same server.
const roleChangeTimeout = 10 * time.Second

// lead implements REPLICAOF NO ONE without an external primary, by making this node the leader.
func (rp *Replication) lead(s *transport.Session) {
	ctx, cancel := context.WithTimeout(s.Context(), roleChangeTimeout)
	defer cancel()
	switch err := rp.a.Node.Replication.Lead(ctx); {
	case errors.Is(err, node.ErrNoPrimary):
		s.Error("ERR The primary is unreachable and may have writes that this server lacks. " +
			"Restart it, or run REPLICAOF NO ONE FORCE to continue with this server's data")
	case err != nil:
		s.Error(problemOf(err))
	default:
		rp.a.Warn(masterMode(s))
		s.OK()
	}
}

// masterMode returns Redis's log line for REPLICAOF NO ONE, which scripts search for.
func masterMode(s *transport.Session) string {
	return "MASTER MODE enabled (user request from '" + s.Addr() + "')"
}

// forceStandalone implements REPLICAOF NO ONE FORCE, a Quorate extension. The node continues alone
// with the data that it has, which may lack acknowledged writes.
func (rp *Replication) forceStandalone(s *transport.Session) {
	if rp.following() != nil {
		s.Error("ERR This server uses the Redis replication protocol and does not need FORCE: use REPLICAOF NO ONE")
		return
	}
	ctx, cancel := context.WithTimeout(s.Context(), roleChangeTimeout)
	defer cancel()
	if err := rp.a.Node.Replication.GoAlone(ctx); err != nil {
		s.Error(problemOf(err))
		return
	}
	rp.a.Warn(masterMode(s) + ": writes that the primary had acknowledged but not replicated are lost")
	s.OK()
}

// followMember implements REPLICAOF for a target that is a node of the same server.
func (rp *Replication) followMember(s *transport.Session, id string) {
	if id == rp.a.Node.ID() {
		s.Error("ERR Cannot replicate that server: " + follow.ErrItself.Error())
		return
	}
	ctx, cancel := context.WithTimeout(s.Context(), roleChangeTimeout)
	defer cancel()
	if rp.a.Node.Removal.Removed() {
		rp.rejoin(ctx, s)
		return
	}
	rp.a.demotion.byHand.Store(!rp.Role().Has(transport.RefusesWrites))
	if err := rp.a.Node.Replication.FollowMember(ctx, id); err != nil {
		rp.a.demotion.byHand.Store(false)
		s.Error(problemOf(err))
		return
	}
	s.OK()
}

// rejoin makes this node join the server from which it was removed.
func (rp *Replication) rejoin(ctx context.Context, s *transport.Session) {
	if err := rp.a.Node.Removal.Rejoin(ctx); err != nil {
		s.Error("ERR " + err.Error())
		return
	}
	s.OK()
}

// followOp returns the operation that records host and port as the external primary.
func (rp *Replication) followOp(host string, port int) (fsm.Op, error) {
	step, err := fsm.Follow(host, port)
	if err == nil {
		err = step.Cmd.CheckLevel("REPLICAOF", step.Args, rp.a.Node.Level())
	}
	return step, err
}

// followServer starts replicating another server, unless a probe shows that this cannot succeed.
func (rp *Replication) followServer(host string, port int) error {
	step, err := rp.followOp(host, port)
	if err != nil {
		return err
	}
	if rp.following() == nil {
		rp.a.upstream.empty.Store(false) // It has been in use since.
	}
	if err := rp.a.Follower.Probe(host, port, rp.a.RunID); follow.MayPass(err) {
		rp.a.Warn("the primary refuses this server; retrying until it accepts", "server", host, "port", port, "reason", err)
	} else if err != nil {
		return errors.New("Can't follow " + host + ":" + strconv.Itoa(port) + ": " + err.Error())
	}
	cluster, err := rp.a.RequestJoin(net.JoinHostPort(host, strconv.Itoa(port)))
	if follow.Refused(err) {
		return errors.New("Can't join " + host + ":" + strconv.Itoa(port) + ": " + err.Error())
	}
	if cluster == "" && rp.a.captureFigures().Defined > 0 { // Another Quorate server brings its own.
		return errors.New("replicating this server would remove all captures: drop them with CHANGES DROP first")
	}
	// If this node has joined the target in the meantime, they share a log, and the operation would
	// make the target replicate itself. Outside prevents that.
	return rp.a.Node.Replication.Outside(cluster, func() error { return rp.follow(step) })
}

// follow commits an operation to the log, forwarding it to the leader if necessary.
func (rp *Replication) follow(step fsm.Op) error {
	u := &fsm.Unit{Ops: []fsm.Op{step}, Reply: &resp.Writer{Proto: 2}}
	var err error
	if f := rp.a.Node.Forwarder.Group(); f != nil {
		err = f.Do(u)
		// The client's next command must see the change, at any node.
		rp.a.Node.Reads.Refresh()
		rp.a.Node.Forwarder.CatchUpOthers(time.Second)
	} else {
		err = rp.a.Node.Router.Local(0).Do(u)
	}
	if err == nil && u.Reply.Errors > 0 {
		err = errors.New(strings.TrimSpace(string(u.Reply.Buf[1:])))
	}
	return err
}

// FollowConfigured applies the replicaof directive at startup, but only if the server is empty. The
// directive may be left over after REPLICAOF NO ONE, and a restart must not discard later writes.
//
// Unlike REPLICAOF, it does not probe the primary, since there is no client to receive an error. If
// replication fails, for example because masterauth is wrong, the server remains a read-only
// replica and retries, as in Redis. Otherwise, there would be two primaries.
func (rp *Replication) FollowConfigured() {
	host, text, named := strings.Cut(rp.a.Config.Current().ReplicaOf, " ")
	if !named || rp.a.Node.Router.Clustered() || rp.following() != nil {
		return
	}
	if !rp.empty() {
		rp.a.Warn("ignoring replicaof in the configuration because this server "+
			"has data of its own: run REPLICAOF to make it a replica", "server", host, "port", text)
		return
	}
	port, _ := strconv.Atoi(text) // Already validated.
	step, err := rp.followOp(host, port)
	if err == nil {
		err = rp.a.Node.Replication.Outside("", func() error { return rp.follow(step) })
	}
	if err != nil {
		rp.a.Warn("cannot replicate the server in replicaof", "reason", err)
	}
}

// empty reports whether the server has no keys and no function libraries.
func (rp *Replication) empty() (none bool) {
	if g := rp.a.Node.Router.Local(0); g != nil {
		g.View(func(m *fsm.Machine) { none = m.Keyspace().Len() == 0 && m.Stats.Libraries.Load() == 0 })
	}
	return none
}

// slaveRole answers ROLE while this server follows another one.
func (rp *Replication) slaveRole(s *transport.Session, at *fsm.Following) {
	s.Array(5)
	s.BulkString("slave")
	s.BulkString(at.Host)
	s.Int(int64(at.Port))
	s.BulkString(string(rp.a.Follower.Status().State))
	s.Int(shownOffset(at))
}

// shownOffset returns the replication offset, or -1 before the first synchronization.
func shownOffset(at *fsm.Following) int64 {
	if at.ID == "" {
		return -1
	}
	return at.Offset
}

// infoFollowing adds the INFO fields that describe the link to the external primary.
//
// Source: genRedisInfoString of Redis 7.0.15, for a replica. Quorate's own fields come last.
func (rp *Replication) infoFollowing(f *fields, at *fsm.Following) {
	st := rp.a.Follower.Status()
	since := func(t time.Time) int64 {
		if t.IsZero() {
			return -1
		}
		return int64(time.Since(t) / time.Second)
	}
	up := st.State == follow.Connected
	syncing := st.State == follow.Syncing || at.Loading()
	f.add("role", "slave")
	f.add("master_host", at.Host)
	f.add("master_port", at.Port)
	f.add("master_link_status", map[bool]string{true: "up", false: "down"}[up])
	ago := int64(-1)
	if up {
		ago = since(st.LastIO)
	}
	f.add("master_last_io_seconds_ago", ago)
	f.add("master_sync_in_progress", map[bool]int{true: 1}[syncing])
	f.add("slave_read_repl_offset", max(st.ReadOffset, shownOffset(at)))
	f.add("slave_repl_offset", shownOffset(at))
	if syncing {
		f.add("master_sync_total_bytes", st.Total)
		f.add("master_sync_read_bytes", st.Read)
		f.add("master_sync_left_bytes", st.Total-st.Read)
		percent := 0.0
		if st.Total > 0 {
			percent = float64(st.Read) / float64(st.Total) * 100
		}
		f.add("master_sync_perc", strconv.FormatFloat(percent, 'f', 2, 64))
		f.add("master_sync_last_io_seconds_ago", since(st.LastIO))
	}
	if !up {
		f.add("master_link_down_since_seconds", since(st.Down))
	}
	rp.infoAsReplica(f, true)
	f.add("quorate_follow_bytes_behind", max(st.ReadOffset-at.Offset, 0)) // bytes of the replication stream received but not yet applied
	f.add("quorate_follow_keys_total", st.Keys)                           // keys in the RDB file that the source server sent
	f.add("quorate_follow_keys_loaded", at.Loaded)                        // keys loaded from that file so far
	f.add("quorate_follow_failed_commands", at.Failed)                    // commands that succeeded on the source but failed here; if not 0, the data differs
	f.add("quorate_follow_full_syncs", st.FullSyncs)                      // number of full synchronizations
	f.add("quorate_follow_broken_links", st.Links)                        // failed connections to the source server
	f.add("quorate_follow_last_error", st.Error)                          // reason for the last connection failure, or empty if there is none
}
