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

// The services that nodes offer each other beside Raft.
const (
	svcStatus  byte = iota + 1 // slots.GroupNumber (4 bytes) -> term, last index, applied index (8 bytes each), or nothing
	svcHello                   // helloRequest as JSON -> hello as JSON
	svcFound                   // image of the first map as JSON -> nothing
	svcJoin                    // joinRequest as JSON -> joinReply as JSON
	svcControl                 // change as JSON -> epoch of the map as JSON
	svcVersion                 // -> version of the newest committed map as JSON
	svcPublish                 // batch of published messages -> nothing; see spread.go
	svcUsers                   // -> revision of the users in force (8 bytes)
	// Nodes of the first release offer only those above.
	svcRedundancy // redundancyReport as JSON -> redundancyAnswer as JSON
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
	n.mux.HandleInline(svcStatus, n.serveStatus)
	n.mux.HandleInline(svcUsers, func(_ string, _, dst []byte) []byte {
		return binary.BigEndian.AppendUint64(dst, n.Settings.users.Load())
	})
	n.mux.Handle(svcHello, n.serveHello)
	n.mux.Handle(svcFound, n.Bootstrap.serveFound)
	n.mux.Handle(svcJoin, n.Bootstrap.serveJoin)
	n.mux.Handle(svcControl, n.serveControl)
	n.mux.Handle(svcPublish, n.PubSub.servePublish)
	n.mux.Handle(svcRedundancy, n.Placement.serveRedundancy)
	n.mux.Handle(svcGroupStates, n.Status.serveGroupStates)
	n.mux.Handle(svcReaches, n.Health.serveReaches)
	n.mux.HandleInline(svcLeading, n.Health.serveLeading)
	n.mux.HandleInline(svcWriteTime, n.Health.serveWriteTime)
	n.mux.HandleInline(svcClock, n.Clock.serve)
	n.mux.Handle(svcSum, n.Repair.serveSum)
	n.mux.Handle(svcRenew, n.Repair.serveRenew)
	n.delivery.Offer()
	n.Forwarder.Offer()
	n.Lending.Offer()
	n.Replacement.offerVacancies()
	n.Placement.offerRegrouping()
	for id, serve := range n.leaders.services {
		n.mux.Handle(id, serve)
	}
	n.mux.HandleInline(svcMember, n.Removal.serveMember)
	n.mux.HandleInline(svcLeads, n.leaders.serveLeads)
	if n.clusterMode() {
		n.mux.Handle(svcInvite, n.Join.serveInvite)
		n.mux.Handle(svcDepart, n.departures.serve)
		n.mux.Handle(svcYield, n.Join.serveYield)
		n.mux.Handle(svcCommitted, n.Reads.serveCommitted)
		n.mux.HandleInline(svcReaders, n.Reads.serveReaders)
		n.mux.Handle(svcShardPublish, func(_ context.Context, from string, req []byte) ([]byte, error) {
			return nil, n.PubSub.shardSpread.receive(from, req, n.opt.OnShardMessage)
		})
		n.mux.HandleInline(svcAssigned, n.Slots.serveAssigned)
		n.mux.HandleInline(svcHeard, n.leaders.serveHeard)
		n.mux.HandleInline(svcGone, n.Removal.serveGone)
	}
	n.mux.OnDown(func(id string) {
		n.Placement.reportSoon()
		n.spawn(func() { n.Leadership.noteEnd(id) })
		n.spawn(func() {
			n.Forwarder.Lost(id)
			n.Lending.Lost(id)
		})
	})
	if !n.clusterMode() {
		n.mux.Handle(svcLead, n.Leadership.serveLead)
		n.mux.Handle(svcRemoved, n.Removal.serveRemoved)
		n.mux.Handle(svcEntrust, n.Replication.serveEntrust)
		n.mux.Handle(svcReclaim, n.Replication.serveReclaim)
		n.Placement.offerSnapshots()
		n.mux.Handle(svcGroupFile, n.Files.serveGroupFile)
	}
	n.mux.Handle(svcVersion, func(context.Context, string, []byte) ([]byte, error) {
		c := n.Control()
		if c == nil {
			return nil, errors.New("this node belongs to no cluster yet")
		}
		if err := c.Confirm(); err != nil {
			return nil, err
		}
		return json.Marshal(n.Map().Version)
	})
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
	r := n.replica(group)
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
	return json.Marshal(hello{Node: n.ID(), Cluster: n.clusterNow(), Process: n.process, Level: n.HighestLevel(), Self: &self, Up: up,
		Free: n.Join.free() && n.mayBeginAnew() == nil, Found: found, Supersedes: n.Replacement.supersedes(), Displaced: n.isDisplaced()})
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
var _ = map[byte]struct{}{svcStatus: {}, svcHello: {}, svcFound: {}, svcJoin: {}, svcControl: {}, svcVersion: {}, svcPublish: {}, svcUsers: {}, svcRedundancy: {},
	forward.SvcUnit: {}, forward.SvcEndWait: {}, forward.SvcWaitEnded: {}, forward.SvcWatch: {}, forward.SvcUnwatch: {}, forward.SvcAcked: {}, forward.SvcReadIndex: {}, svcSettings: {}, svcAsk: {}, svcLead: {}, forward.SvcServer: {}, forward.SvcRest: {}, svcCheckSettings: {}, svcNewestSnapshot: {}, svcSnapshotPart: {}, forward.SvcSubscribe: {}, forward.SvcChanged: {}, forward.SvcRoom: {},
	svcTake: {}, svcInto: {}, svcOwn: {}, svcGive: {}, svcInvite: {}, svcMember: {}, svcAssigned: {}, svcMoving: {}, svcLeads: {}, svcRemoved: {}, svcEntrust: {}, svcReclaim: {}, svcMark: {}, svcGone: {}, svcGroupStates: {}, svcHeard: {}, svcReaches: {}, svcLeading: {},
	svcCommitted: {}, svcReaders: {}, svcSum: {}, svcRenew: {}, svcShardPublish: {}, svcVacancy: {}, svcRegroup: {}, svcDepart: {}, svcYield: {}, svcGroupFile: {}, svcClock: {}, svcWriteTime: {},
	210: {}, 211: {}, 212: {}, 213: {}, 214: {}, 215: {}, 216: {}, 217: {}, 218: {}, 219: {}} // package lending's
