package node

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"time"

	"github.com/quorate/quorate/node/forward"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/queries"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// offerServices registers the handlers of all parts on the peer port.
func (n *Node) offerServices() {
	n.core.Mux.HandleInline(core.SvcStatus, n.serveStatus)
	n.core.Mux.Handle(core.SvcHello, n.serveHello)
	n.core.Mux.Handle(core.SvcReserve, n.core.ServeReserve)
	n.Settings.RegisterServices()
	n.Bootstrap.RegisterServices()
	n.core.RegisterServices()
	n.PubSub.RegisterServices()
	n.Placement.RegisterServices()
	n.Status.RegisterServices()
	n.Health.RegisterServices()
	n.Clock.RegisterServices()
	n.Repair.RegisterServices()
	n.Halts.RegisterServices()
	n.delivery.Offer()
	n.Forwarder.Offer()
	n.Lending.Offer()
	n.Replacement.RegisterServices()
	n.leaders.RegisterServices()
	n.core.Mux.Classify(core.SvcPauseWrites, queries.PauseKind)
	n.Removal.RegisterServices()
	n.Join.RegisterServices()
	n.departures.RegisterServices()
	n.Reads.RegisterServices()
	n.Slots.RegisterServices()
	n.core.Mux.OnDown(func(id string) {
		n.Placement.NoteDisconnect(id)
		n.core.Spawn(func() { n.Leadership.HandleDisconnect(id) })
		n.core.Spawn(func() {
			n.Forwarder.Lost(id)
			n.Lending.Lost(id)
		})
	})
	n.Leadership.RegisterServices()
	n.Replication.RegisterServices()
	n.Files.RegisterServices()
}

// serveStatus implements core.SvcStatus. It runs on the connection's read loop and must not block.
func (n *Node) serveStatus(from string, req, dst []byte) []byte {
	// A leaving node reports no status, so that it gets no leadership. Otherwise, the new leader
	// would hand it back to this preferred node just before it stops.
	promise := len(req) == 28
	if !promise && len(req) != 4 || n.Leadership.IsLeaving() {
		return dst
	}
	group, life := slots.GroupAndLife(binary.BigEndian.Uint32(req))
	r := n.core.Replica(group)
	if r == nil || slots.LifeOf(r.Self()) != life {
		return dst
	}
	promised := byte(0)
	if promise && r.Promise(from, store.Promise{Term: binary.BigEndian.Uint64(req[4:]), Number: binary.BigEndian.Uint64(req[12:]), Hold: time.Duration(binary.BigEndian.Uint64(req[20:]))}) {
		promised = 1
	}
	st := r.Status()
	dst = binary.BigEndian.AppendUint64(dst, st.Term)
	dst = binary.BigEndian.AppendUint64(dst, st.LastIndex)
	if dst = binary.BigEndian.AppendUint64(dst, st.Applied); promise {
		dst = append(dst, promised)
	}
	return dst
}

// serveHello describes this node and records the sender's address.
func (n *Node) serveHello(_ context.Context, from string, req []byte) ([]byte, error) {
	var who core.HelloRequest
	if err := json.Unmarshal(req, &who); err != nil {
		return nil, err
	}
	up, found := n.Addresses.AnswerHello(from, who)
	self, mapped := n.Self(), n.Map().Cluster
	free, joining := n.Join.IsEmptyAndAlone() && n.core.CheckMayDiscard() == nil, n.Join.IsJoining()
	cluster := n.core.CurrentCluster() // Last, so that it reveals a change in the meantime.
	return json.Marshal(core.Hello{Node: n.ID(), Cluster: cluster, Process: n.core.ProcessID, Level: n.HighestLevel(), Self: &self, Up: up,
		Free: free, Unsettled: joining || mapped != cluster, Found: found, Supersedes: n.Replacement.Supersedes(), Displaced: n.core.IsSuperseded()})
}

// This literal does not compile if two services share a number.
var _ = map[byte]struct{}{
	core.SvcStatus: {}, core.SvcHello: {}, core.SvcFound: {},
	core.SvcJoin: {}, core.SvcControl: {}, core.SvcVersion: {},
	core.SvcPublish: {}, core.SvcUsers: {}, core.SvcRedundancy: {},
	core.SvcSettings: {}, core.SvcAsk: {}, core.SvcLead: {},
	core.SvcCheckSettings: {}, core.SvcNewestSnapshot: {}, core.SvcSnapshotPart: {},
	core.SvcTake: {}, core.SvcInto: {}, core.SvcOwn: {},
	core.SvcGive: {}, core.SvcInvite: {}, core.SvcMember: {},
	core.SvcAssigned: {}, core.SvcMoving: {}, core.SvcLeads: {},
	core.SvcRemoved: {}, core.SvcEntrust: {}, core.SvcReclaim: {},
	core.SvcMark: {}, core.SvcGone: {}, core.SvcGroupStates: {},
	core.SvcHeard: {}, core.SvcReaches: {}, core.SvcLeading: {},
	core.SvcCommitted: {}, core.SvcReaders: {}, core.SvcSum: {},
	core.SvcRenew: {}, core.SvcShardPublish: {}, core.SvcProbe: {},
	core.SvcRegroup: {}, core.SvcDepart: {}, core.SvcYield: {},
	core.SvcGroupFile: {}, core.SvcClock: {}, core.SvcWriteTime: {},
	core.SvcSwap: {}, forward.SvcUnit: {}, forward.SvcEndWait: {},
	forward.SvcWaitEnded: {}, forward.SvcWatch: {}, forward.SvcUnwatch: {},
	forward.SvcAcked: {}, forward.SvcReadIndex: {}, forward.SvcServer: {},
	forward.SvcRest: {}, forward.SvcSubscribe: {}, forward.SvcChanged: {},
	forward.SvcRoom: {}, core.SvcCaptureStatus: {}, core.SvcCaptureItems: {},
	forward.SvcOrphans: {}, forward.SvcKill: {}, core.SvcTrial: {},
	core.SvcPadding: {}, core.SvcRestore: {}, core.SvcEvict: {},
	core.SvcQuery: {}, core.SvcCursor: {}, core.SvcSeries: {},
	core.SvcPauseWrites: {}, core.SvcSnapshotting: {}, forward.SvcHeldUnit: {},
	forward.SvcHold: {}, forward.SvcLetGo: {}, forward.SvcShard: {},
	forward.SvcShardChanged: {}, core.SvcCaughtUp: {}, core.SvcAdvance: {}, core.SvcLags: {},
	core.SvcHalted: {}, core.SvcReserve: {},
	// Package forward.
	41: {}, 42: {}, 43: {}, 44: {},
	// Package delivery.
	151: {}, 152: {},
	// Package lending.
	210: {}, 211: {}, 212: {}, 213: {}, 214: {}, 215: {}, 216: {}, 217: {}, 218: {}, 219: {},
}
