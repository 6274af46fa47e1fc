package transport

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots/hashslot"
)

// A lease (LEASE ACQUIRE) is a lock that expires unless its holder renews it. So that an outage
// does not end leases, their clock stops while the server refuses renewals. This file tells a
// shard's lease clock whether holders can renew (store/lease_clock.go). It keeps no list of
// reasons. A probe, which is a session without a client, passes a renewal through checkServer, so
// any refusal that is added there also stops the clock.

// AssignedSlot stands for any assigned slot in a call of Options.ClusterDown.
const AssignedSlot = -1

// wouldWait is the refusal that a probe gets where a client would wait.
const wouldWait = "the command would wait"

var renewCommand = fsm.CommandOf("LEASE RENEW")

// renewals is a server's state for Renewable. It is safe for concurrent use.
type renewals struct {
	probes    sync.Pool    // of *Session
	listeners atomic.Int32 // those being served, except the operator's

	// When the other nodes were last asked, and when one last reported that it admits renewals.
	asked, confirmed atomic.Pointer[time.Time]
}

// probe describes the renewal that a probing session checks.
type probe struct {
	command *Node
	shard   Group // nil if the primary is on another node
}

// Renewable reports whether a client could renew a lease of a shard whose primary is on this node,
// either here or through another node. It takes no shard's lock and does not wait for other nodes,
// but uses their answers for up to maxAge. Call it more often than that.
func (s *Server) Renewable(shard Group, maxAge time.Duration) bool {
	return s.admitsRenewal(shard) || s.opts.Others != nil && s.renewals.admittedElsewhere(s.opts.Others, maxAge)
}

// admitsRenewal reports whether this node would pass a client's renewal on to its shard now.
func (s *Server) admitsRenewal(shard Group) bool {
	if s.closing.Load() || s.renewals.listeners.Load() == 0 || s.opts.Routes != nil && !s.opts.Routes() {
		return false
	}
	p, ok := s.renewals.probes.Get().(*Session)
	if !ok {
		commands := Subcommands(s.opts.Table.Find([]byte("LEASE")))
		p = s.detachedSession(2)
		p.probe = &probe{command: commands[slices.IndexFunc(commands, isRenewal)]}
	}
	defer s.renewals.probes.Put(p)
	p.probe.shard = shard
	_, refusal := p.checkServer(p.probe.command, nil)
	return refusal == "" && !p.waitPause(p.probe.command, nil)
}

func isRenewal(node *Node) bool { return node.Item.Data == renewCommand }

// precedesRenewal reports whether a command is exempt from the BUSY error of a slow script, because
// a renewal may depend on it. That is SELECT, which a holder sends when it reconnects, if the
// leases of other shards can still be renewed.
func (s *Server) precedesRenewal(node *Node) bool {
	return node.Item.Conn != nil && node.Spec.Name == "SELECT" && s.opts.PartlyBusy != nil && s.opts.PartlyBusy()
}

// admittedElsewhere reports whether another node has reported within maxAge that it admits
// renewals. It asks again in the background.
func (r *renewals) admittedElsewhere(others Others, maxAge time.Duration) bool {
	now := time.Now()
	if last := r.asked.Load(); (last == nil || now.Sub(*last) >= maxAge/4) && r.asked.CompareAndSwap(last, &now) {
		for _, node := range others.Nodes() {
			others.Ask(node, appendRequest(nil, "RENEWALS", nil), othersTimeout, r.noteAnswer)
		}
	}
	last := r.confirmed.Load()
	return last != nil && now.Sub(*last) < maxAge
}

// noteAnswer records another node's answer. Earlier releases reject the request. They count as
// admitting renewals, because otherwise no lease might expire during an upgrade.
func (r *renewals) noteAnswer(answer []byte, err error) {
	if err == nil && string(answer) == "+OK\r\n" || err != nil && err.Error() == errRequest.Error() {
		r.confirmed.Store(new(time.Now()))
	}
}

// answerRenewals tells another node whether this one admits renewals.
func answerRenewals(s *Session, _ [][]byte) {
	if s.srv.admitsRenewal(nil) {
		s.OK()
	} else {
		s.Null()
	}
}

// renewalBusy returns the BUSY error for a renewal, or "". Only a script on the lease's own primary
// counts. Other nodes are not asked, because a silent one would delay the renewals of all shards.
func (s *Session) renewalBusy(args [][]byte) string {
	busy := s.srv.busyHere()
	if busy == "" || s.srv.opts.BusyShard == nil {
		return busy
	}
	var shard Group
	if s.probe != nil {
		shard = s.probe.shard
	} else {
		shard = s.srv.opts.Router.Local(int(hashslot.Of(args[2])))
	}
	if shard == nil || !s.srv.opts.BusyShard(shard) {
		return ""
	}
	return busy
}
