package node

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/forward"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// hello is how a node presents itself to one that doesn't know it.
type hello struct {
	Node    string `json:"node"`
	Cluster string `json:"cluster"`
	Process string `json:"process"` // drawn at each start

	Level rules.Level `json:"level,omitempty"` // the highest that the node agrees to; 0: the first
	// Nodes of the first releases don't say these.
	Self *slots.Node `json:"self,omitempty"` // what the node is called
	Up   []string    `json:"up,omitempty"`   // nodes of its map that it is connected with

	Free bool `json:"free,omitempty"` // the node is alone and has no keys, and would join others in cluster mode

	// Found has where the nodes that are looked for have answered, by ID.
	Found map[string][]string `json:"found,omitempty"`

	Supersedes []string `json:"supersedes,omitempty"` // clusters from which the node's own was recovered
	Displaced  bool     `json:"displaced,omitempty"`  // the node serves nobody and takes nobody in: see displaced.go
}

// helloRequest is what a node says that asks another who it is. Nodes of the first releases say nothing.
type helloRequest struct {
	Self *slots.Node `json:"self,omitempty"` // what the node is called
	Find []string    `json:"find,omitempty"` // nodes that it looks for: itself is one, as another may have its ID
}

// joinRequest is what a node says that wants to belong to the cluster.
type joinRequest struct {
	slots.Node
	Level rules.Level   `json:"level,omitempty"` // the highest that it takes; 0: the first
	Slots []slots.Range `json:"slots,omitempty"` // that it was given before it has met the others
}

// joinReply is the answer to a node that wants to belong to the cluster.
type joinReply struct {
	Cluster string `json:"cluster"`
	// Founding is set if the node is one of the founders and missed it.
	Founding *slots.Image `json:"founding,omitempty"`
}

// link is a group's transport with the question that confirms reads.
type link struct {
	*peer.GroupTransport
	mux    *peer.Mux
	group  uint32
	number [4]byte // of the first life of a replica
}

// newLink returns the transport of a life of this node's replica.
func newLink(mux *peer.Mux, group uint32, life int) *link {
	return linkOf(mux, mux.Group(slots.GroupNumber(group, life)), group)
}

func linkOf(mux *peer.Mux, t *peer.GroupTransport, group uint32) *link {
	l := &link{GroupTransport: t, mux: mux, group: group}
	binary.BigEndian.PutUint32(l.number[:], group)
	return l
}

// AskStatus implements store.Transport.
func (l *link) AskStatus(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, answer func(store.Status, error)) {
	l.ask(id, addr, limit, nil, answer)
}

// AskPromise asks also for the promise that a read lease rests on: see store/lease.go.
func (l *link) AskPromise(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, want store.Promise, answer func(store.Status, error)) {
	var more []byte
	for _, n := range []uint64{want.Term, want.Number, uint64(want.Hold)} {
		more = binary.BigEndian.AppendUint64(more, n)
	}
	l.ask(id, addr, limit, more, answer)
}

func (l *link) ask(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, more []byte, answer func(store.Status, error)) {
	req := l.number[:]
	if life := slots.LifeOf(string(id)); life > 1 {
		req = binary.BigEndian.AppendUint32(nil, slots.GroupNumber(l.group, life))
	}
	if more != nil {
		req = append(append([]byte(nil), req...), more...)
	}
	l.mux.Go(slots.NodeOf(string(id)), string(addr), svcStatus, req, limit, func(b []byte, err error) {
		if err == nil && len(b) < 24 {
			err = errors.New("that node has no replica of this shard")
		}
		if err != nil {
			answer(store.Status{}, err)
			return
		}
		answer(store.Status{Term: binary.BigEndian.Uint64(b), LastIndex: binary.BigEndian.Uint64(b[8:]), Applied: binary.BigEndian.Uint64(b[16:]),
			Promised: len(b) == 25 && b[24] == 1}, nil)
	})
}

// offerServices registers the node's side of the services.
func (n *Node) offerServices() {
	n.core.mux.HandleInline(svcStatus, n.serveStatus)
	n.core.mux.Handle(svcHello, n.serveHello)
	n.Settings.registerServices()
	n.Bootstrap.registerServices()
	n.core.registerServices()
	n.PubSub.registerServices()
	n.Placement.registerServices()
	n.Status.registerServices()
	n.Health.registerServices()
	n.Clock.registerServices()
	n.Repair.registerServices()
	n.delivery.Offer()
	n.Forwarder.Offer()
	n.Lending.Offer()
	n.Replacement.offerVacancies()
	n.leaders.registerServices()
	n.Removal.registerServices()
	n.Join.registerServices()
	n.departures.registerServices()
	n.Reads.registerServices()
	n.Slots.registerServices()
	n.core.mux.OnDown(func(id string) {
		n.Placement.reportSoon()
		n.core.spawn(func() { n.Leadership.noteEnd(id) })
		n.core.spawn(func() {
			n.Forwarder.Lost(id)
			n.Lending.Lost(id)
		})
	})
	n.Leadership.registerServices()
	n.Replication.registerServices()
	n.Files.registerServices()
}

// serveStatus answers from memory: it runs where the peer port is read.
func (n *Node) serveStatus(from string, req, dst []byte) []byte {
	// Who doesn't answer isn't given leadership: without this the new leader
	// would hand it back to its preferred node, which is about to end.
	promise := len(req) == 28
	if !promise && len(req) != 4 || n.Leadership.isLeaving() {
		return dst
	}
	group, life := slots.GroupAndLife(binary.BigEndian.Uint32(req))
	r := n.core.replica(group)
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

// serveHello says who this node is, and hears who asks.
func (n *Node) serveHello(_ context.Context, from string, req []byte) ([]byte, error) {
	var who helloRequest
	if err := json.Unmarshal(req, &who); err != nil {
		return nil, err
	}
	up, found := n.Addresses.answer(from, who)
	self := n.Self()
	return json.Marshal(hello{Node: n.ID(), Cluster: n.core.clusterNow(), Process: n.core.process, Level: n.HighestLevel(), Self: &self, Up: up,
		Free: n.Join.free() && n.core.mayBeginAnew() == nil, Found: found, Supersedes: n.Replacement.supersedes(), Displaced: n.core.isDisplaced()})
}

func callBy(ctx context.Context, mux *peer.Mux, id, addr string, svc byte, req, answer any) error {
	body, err := json.Marshal(req)
	if err != nil {
		return err
	}
	b, err := mux.Call(ctx, id, addr, svc, body)
	if err != nil || answer == nil {
		return err
	}
	if err := json.Unmarshal(b, answer); err != nil {
		return fmt.Errorf("answer of %s: %w", addr, err)
	}
	return nil
}

// No two services have one number: a map literal with the same key twice doesn't compile.
var _ = map[byte]struct{}{
	svcStatus: {}, svcHello: {}, svcFound: {},
	svcJoin: {}, svcControl: {}, svcVersion: {},
	svcPublish: {}, svcUsers: {}, svcRedundancy: {},
	svcSettings: {}, svcAsk: {}, svcLead: {},
	svcCheckSettings: {}, svcNewestSnapshot: {}, svcSnapshotPart: {},
	svcTake: {}, svcInto: {}, svcOwn: {},
	svcGive: {}, svcInvite: {}, svcMember: {},
	svcAssigned: {}, svcMoving: {}, svcLeads: {},
	svcRemoved: {}, svcEntrust: {}, svcReclaim: {},
	svcMark: {}, svcGone: {}, svcGroupStates: {},
	svcHeard: {}, svcReaches: {}, svcLeading: {},
	svcCommitted: {}, svcReaders: {}, svcSum: {},
	svcRenew: {}, svcShardPublish: {}, svcVacancy: {},
	svcRegroup: {}, svcDepart: {}, svcYield: {},
	svcGroupFile: {}, svcClock: {}, svcWriteTime: {},
	svcSwap: {}, forward.SvcUnit: {}, forward.SvcEndWait: {},
	forward.SvcWaitEnded: {}, forward.SvcWatch: {}, forward.SvcUnwatch: {},
	forward.SvcAcked: {}, forward.SvcReadIndex: {}, forward.SvcServer: {},
	forward.SvcRest: {}, forward.SvcSubscribe: {}, forward.SvcChanged: {},
	forward.SvcRoom: {},
	// Package lending.
	210: {}, 211: {}, 212: {}, 213: {}, 214: {}, 215: {}, 216: {}, 217: {}, 218: {}, 219: {},
}
