package membership

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/migration"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// Bootstrap forms a cluster from the initial nodes, or turns a standalone node into a cluster.
type Bootstrap struct {
	n           core.MapWriter
	startup     bootstrapStartup
	addresses   bootstrapAddresses
	join        bootstrapJoin
	replacement bootstrapReplacement
	host        bootstrapHost

	sole *core.LateLink // The shard's transport, if the node started standalone.
}

// The methods of other parts that Bootstrap calls.
type (
	bootstrapStartup   interface{ Loading() bool }
	bootstrapAddresses interface {
		askAll(ctx context.Context, places map[string]bool, missing []string) (map[string]core.Hello, map[string]error)
		entryIn(answers map[string]core.Hello, before core.Address) core.Address
		isAt(addr string) (bool, error)
	}
	bootstrapJoin interface {
		enter(cluster string, founding *slots.Image) error
		joinAs(ctx context.Context, id, addr string, self slots.Node) (bool, error)
		mayAdmit(ctx context.Context) (done func(), err error)
		ReleaseDefaultSlots(ctx context.Context) error
	}
	bootstrapReplacement interface {
		findSuccessor() bool
		lastProbe() (call probeRequest, called, waits bool)
		takePlace(ctx context.Context, call probeRequest) error
		withoutSlots(m *slots.Map)
	}
	bootstrapHost interface {
		OpenMux() error
		BeginClustered() // Starts the background loops of a clustered node.
	}
)

// NewBootstrap returns the Bootstrap of a node.
func NewBootstrap(n core.MapWriter, startup bootstrapStartup,
	addresses bootstrapAddresses, join bootstrapJoin,
	replacement bootstrapReplacement, host bootstrapHost) Bootstrap {
	return Bootstrap{n: n, startup: startup, addresses: addresses, join: join,
		replacement: replacement, host: host}
}

// RegisterServices registers this part's handlers on the peer port.
func (bt *Bootstrap) RegisterServices() {
	bt.n.Mux.Handle(core.SvcFound, bt.serveFound)
	bt.n.Mux.Handle(core.SvcJoin, bt.serveJoin)
}

// All nodes of a new cluster start with the same address list (quorate-initial-nodes). A node
// without a cluster sends a hello to each address:
//
//   - If one node belongs to a cluster, this node joins it.
//   - If all respond, none belongs to a cluster, and this node is first in the list, it generates
//     the cluster ID and the initial slot map, and sends them to the others.
//   - Otherwise, it retries.
//
// With a long list, only the first node always contacts every address. The others contact the first
// node and a small sample, and the rest only if one of those belongs to a cluster.
//
// A node persists the initial map before acting on it, so a retry recovers from a crash. The
// founding nodes bootstrap each group with the same members. Later nodes start empty and are added.
//
// An external tool could drive the bootstrap instead, but it could crash halfway, and a wiped node
// needs the list anyway. Such a node finds the cluster through the list, joins under a new ID, and
// replaces the lost node at its address (see slots/address.go). The drawback is that a cluster
// forms only when the first node in the list is up.

// askEvery is the pause between two attempts to form or join a cluster.
const askEvery = 200 * time.Millisecond

// FormOrJoin retries until this node belongs to a cluster, and then verifies that the cluster can
// find it.
func (bt *Bootstrap) FormOrJoin() {
	if bt.replacement.findSuccessor() {
		return
	}
	defer bt.lookForSelf()
	reported, next := "", time.Now().Add(bt.n.Options.NodeTimeout)
	for {
		done, err := bt.tryBecome()
		if done {
			return
		}
		if err != nil {
			reason := strings.ReplaceAll(err.Error(), peer.ErrNotDelivered.Error()+": ", "")
			bt.n.SetJoinFailure(reason)
			if reason != reported && time.Now().After(next) {
				reported, next = reason, time.Now().Add(5*time.Second)
				bt.n.Log.Warn("waiting to form or join a cluster", "reason", reported)
			}
		}
		if !bt.n.Sleep(context.Background(), max(askEvery, time.Duration(len(bt.n.Options.InitialNodes))*perQuestion)) {
			return
		}
	}
}

// lookForSelf checks that no other process has this node's identity. With a copy of the data, both
// could vote, so this process exits if it finds one. It contacts the address that the cluster has
// for this node. If nothing or a different node responds, this node has moved (see address.go), and
// it logs a warning until a leader has found it.
func (bt *Bootstrap) lookForSelf() {
	began, reported := time.Now(), time.Time{}
	for {
		select {
		case <-bt.n.Stop:
			return
		default:
		}
		addr := bt.knownAs()
		here, err := bt.addresses.isAt(addr)
		if here {
			return
		}
		leader, others := "", false
		if c := bt.n.Control(); c != nil {
			leader, _ = c.Leader()
			others = len(c.Members()) > 1
		}
		if leader != "" && (leader != bt.n.ID() || others) {
			return // The leader has found this node, or other nodes have elected it.
		}
		if err != nil && time.Since(began) > bt.n.Options.NodeTimeout && time.Since(reported) > 10*time.Second {
			reported = time.Now()
			self := bt.n.Self()
			bt.n.Log.Warn("this node's address has changed, and it has not found a majority of the other nodes yet",
				"known-at", addr, "now-at", self.PeerAddr(), "reason", err)
			if leader != "" {
				return // The cluster works. This node may only be unable to reach its own address.
			}
		}
		if !bt.n.Sleep(context.Background(), askEvery) {
			return
		}
	}
}

// knownAs returns the peer address that the cluster has for this node, or "" if it is not known
// yet.
func (bt *Bootstrap) knownAs() string {
	if self := bt.n.Map().Nodes[bt.n.ID()]; self != nil {
		return self.PeerAddr()
	}
	if id := bt.n.Identity(); id.Founding != nil {
		return id.Founding.Founded[bt.n.ID()]
	}
	return ""
}

func (bt *Bootstrap) tryBecome() (done bool, err error) {
	if bt.n.CurrentCluster() != "" {
		return true, nil
	}
	ctx, cancel := bt.n.StopContext()
	defer cancel()
	ctx, cancel = context.WithTimeout(ctx, 2*time.Second+time.Duration(len(bt.n.Options.InitialNodes))*5*perQuestion)
	defer cancel()
	if bt.hasOwnData() {
		err := bt.foundAlone(ctx)
		return err == nil, err
	}
	if call, called, waits := bt.replacement.lastProbe(); called {
		err := bt.replacement.takePlace(ctx, call)
		return err == nil, err
	} else if waits {
		return false, nil
	}
	if err := bt.askSome(ctx); err != nil {
		return false, err
	}
	places := map[string]bool{}
	for _, a := range bt.n.Options.InitialNodes {
		places[a.PeerAddr()] = true
	}
	answers, errs := bt.addresses.askAll(ctx, places, nil)
	var missing []string
	var why error
	founders := make([]*slots.Node, 0, len(bt.n.Options.InitialNodes))
	var said []core.Hello
	old := ""
	for _, a := range bt.n.Options.InitialNodes {
		h, ok := answers[a.PeerAddr()]
		switch {
		case !ok:
			missing, why = append(missing, a.Addr()), moreTelling(why, errs[a.PeerAddr()])
		case h.Displaced || isSuperseded(answers, h.Cluster):
			old = a.Addr()
		case h.Node != bt.n.ID() && h.Cluster != "":
			return bt.joinBy(ctx, h.Node, a.PeerAddr(), bt.addresses.entryIn(answers, core.Address{}))
		}
		said = append(said, h)
		founders = append(founders, &slots.Node{ID: h.Node, Host: a.Host, Port: a.Port, PeerPort: a.PeerPort, Replica: h.Self != nil && h.Self.Replica})
	}
	if bt.n.Options.Join != nil {
		return false, errors.Join(errNobodyToJoin, why)
	}
	if old != "" {
		return false, fmt.Errorf("another cluster has superseded the cluster of %s, and none of the reachable initial nodes belongs to it", old)
	}
	if missing != nil {
		return false, fmt.Errorf("no answer from %s: %w", strings.Join(missing, ", "), why)
	}
	if founders[0].ID != bt.n.ID() {
		return false, errNotFormed
	}
	level := foundedAt(said)
	m, err := slots.Found(datadir.NewID(), founders, bt.InitialShards(founders, level))
	if err != nil {
		return false, err
	}
	m.Level = level
	bt.replacement.withoutSlots(m)
	err = bt.handOut(ctx, m.Image(), founders)
	return err == nil, err
}

// moreTelling chooses between the errors of two nodes. A node that refuses this one, for example
// because of a wrong masterauth, explains more than a node that is down.
func moreTelling(earlier, later error) error {
	if op := (*net.OpError)(nil); earlier != nil && errors.As(later, &op) && op.Op == "dial" {
		return earlier
	}
	return later
}

var errNotFormed = errors.New("the first of the initial nodes has not formed the cluster yet")

// askSome contacts a sample of a long initial node list. It returns nil if contacting all nodes is
// worthwhile, and the reason otherwise.
func (bt *Bootstrap) askSome(ctx context.Context) error {
	all := bt.n.Options.InitialNodes
	if len(all) <= 2*core.SampleSize {
		return nil
	}
	first := all[0].PeerAddr()
	places := map[string]bool{first: true}
	for range othersAtOnce {
		places[all[rand.IntN(len(all))].PeerAddr()] = true
	}
	answers, errs := bt.addresses.askAll(ctx, places, nil)
	for _, h := range answers {
		if h.Cluster != "" && h.Node != bt.n.ID() {
			return nil
		}
	}
	if errs[first] != nil {
		return fmt.Errorf("no answer from %s: %w", all[0].Addr(), errs[first])
	}
	if answers[first].Node != bt.n.ID() {
		return errNotFormed
	}
	return nil
}

// handOut sends the initial slot map to the founding nodes, starting with this one. If this node
// crashes after the others have the map, it finds their cluster and joins as a founder.
func (bt *Bootstrap) handOut(ctx context.Context, image *slots.Image, founders []*slots.Node) error {
	text, err := json.Marshal(image)
	if err != nil {
		return err
	}
	errs := make([]error, len(founders))
	hand := func(i int) {
		if _, err := bt.n.Mux.Call(ctx, founders[i].ID, founders[i].PeerAddr(), core.SvcFound, text); err != nil {
			errs[i] = fmt.Errorf("send the initial slot map to %s: %w", founders[i].Addr(), err)
		}
	}
	if hand(0); errs[0] != nil {
		return errs[0]
	}
	var wg sync.WaitGroup
	room := make(chan struct{}, 2*core.SampleSize)
	for i := 1; i < len(founders); i++ {
		room <- struct{}{}
		wg.Go(func() { // Bounded by ctx and awaited below.
			hand(i)
			<-room
		})
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// isSuperseded reports whether any responding node belongs to a cluster that was recovered from the
// given one.
func isSuperseded(answers map[string]core.Hello, cluster string) bool {
	for _, h := range answers {
		if cluster != "" && slices.Contains(h.Supersedes, cluster) {
			return true
		}
	}
	return false
}

var errNobodyToJoin = errors.New("none of the nodes to join belongs to a cluster")

// serveFound receives the initial slot map.
func (bt *Bootstrap) serveFound(_ context.Context, _ string, req []byte) ([]byte, error) {
	var im slots.Image
	if err := json.Unmarshal(req, &im); err != nil {
		return nil, err
	}
	if bt.hasOwnData() {
		return nil, errOwnData
	}
	return nil, bt.join.enter(im.Cluster, &im)
}

// joinBy asks a cluster member to add this node. entry is this node's entry in the initial node
// list, if known.
func (bt *Bootstrap) joinBy(ctx context.Context, id, addr string, entry core.Address) (bool, error) {
	self := bt.n.Self()
	if entry != (core.Address{}) {
		self = bt.n.SelfAt(entry)
	}
	return bt.join.joinAs(ctx, id, addr, self)
}

// serveJoin admits a node. A founder that missed the bootstrap receives the initial map. Any other
// node is added to the slot map, and from there to the groups.
func (bt *Bootstrap) serveJoin(ctx context.Context, _ string, req []byte) ([]byte, error) {
	var who joinRequest
	if err := json.Unmarshal(req, &who); err != nil {
		return nil, err
	}
	if in := rules.OrFirst(bt.n.Map().Level); rules.OrFirst(who.Level) < in {
		return nil, fmt.Errorf("this cluster has feature level %d, but node %s supports at most %d: upgrade that node, or raise its quorate-feature-level",
			in, who.Addr(), rules.OrFirst(who.Level))
	}
	if len(who.ID) != 40 || who.Host == "" || who.Port == 0 || who.PeerPort == 0 {
		return nil, fmt.Errorf("a node without ID or address: %+v", who.Node)
	}
	if err := bt.checkWitness(&who.Node); err != nil {
		return nil, err
	}
	id := bt.n.Identity()
	founding, cluster := id.Founding, id.Cluster
	if cluster == "" {
		return nil, errors.New("this node belongs to no cluster")
	}
	if founding != nil && founding.Founded[who.ID] != "" {
		return json.Marshal(joinReply{Cluster: cluster, Founding: founding})
	}
	done, err := bt.join.mayAdmit(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	if who.Slots != nil {
		if err := bt.join.ReleaseDefaultSlots(ctx); err != nil {
			return nil, err
		}
	}
	if err := bt.n.Propose(ctx, slots.Change{Join: &who.Node, Slots: who.Slots}); err != nil {
		return nil, err
	}
	// Once its map has a second node, this node cannot join another cluster.
	core.Poll(ctx, func() bool { return bt.n.Map().Nodes[who.ID] != nil })
	// It may have done so before mayAdmit.
	return json.Marshal(joinReply{Cluster: bt.n.CurrentCluster(), Level: bt.n.Map().Level})
}

// joinRequest asks a cluster to add a node.
type joinRequest struct {
	slots.Node
	// The highest accepted level. Zero means the first.
	Level rules.Level `json:"level,omitempty"`
	// Slots that were assigned to it before the meeting.
	Slots []slots.Range `json:"slots,omitempty"`
}

// joinReply is the response to a joinRequest.
type joinReply struct {
	Cluster string `json:"cluster"`
	// Founding is set if the node is a founder that missed the bootstrap.
	Founding *slots.Image `json:"founding,omitempty"`
	// Level is the cluster's feature level. Release 0.7.0 and earlier ones omit it.
	Level rules.Level `json:"level,omitempty"`
}

// InitialShards returns the number of shards for a new server with these nodes at a feature level.
// nodes is empty for a standalone node.
func (bt *Bootstrap) InitialShards(nodes []*slots.Node, level rules.Level) int {
	if bt.n.Options.InitialGroups < 2 || !bt.n.Options.Plain && len(nodes) > 0 {
		return bt.n.Options.InitialGroups
	}
	err := migration.CheckShardCount(nodes, bt.n.Options.InitialGroups)
	if !level.Has(rules.Shards) {
		err = migration.ShardsLevelError(level)
	}
	if err != nil {
		bt.n.Log.Error("this server starts with one shard instead of the number in quorate-initial-groups", "asked", bt.n.Options.InitialGroups, "reason", err)
		return 1
	}
	return bt.n.Options.InitialGroups
}

var (
	errWitnessInCluster = errors.New("a witness can vote only in a single-shard server in plain mode, but this cluster has hash slots")
	errWitnessInShards  = errors.New(`this server has several shards, but a witness votes in only one: use three nodes with data, or run "quorate cluster shards 1"`)
	errWitnessTooEarly  = errors.New("this cluster's feature level does not support witnesses: upgrade all nodes, or raise quorate-feature-level")
)

// checkWitness returns an error if a joining witness cannot be admitted. A server that cannot be a
// witness yet joins as a data node.
func (bt *Bootstrap) checkWitness(who *slots.Node) error {
	switch {
	case !who.Witness:
		return nil
	case who.Serves && (!bt.n.PlainCluster() || bt.n.Map().TakesWitness() != nil):
		who.Witness, who.Serves = false, false // It keeps its data until it can become a witness.
	case !bt.n.PlainCluster():
		return errWitnessInCluster
	case bt.n.Map().Sharded():
		return errWitnessInShards
	case !rules.OrFirst(bt.n.Map().Level).Has(rules.TakesInNodes):
		return errWitnessTooEarly
	}
	return nil
}
