package admin

import (
	"context"
	"errors"
	"maps"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/transport"
)

// This file has the CLUSTER subcommands with which redis-cli --cluster changes a cluster. The
// checks, their order and their error texts match redis-server 7.0.15. Redis spreads changes by
// gossip. Here, they are committed to the slot map, which all nodes share.
//
// redis-cli moves a slot key by key, and expects ASK redirects in the meantime. Here, a slot moves
// as a whole: SETSLOT MIGRATING and IMPORTING only record a mark, the first MIGRATE moves the
// entire slot, and SETSLOT NODE then finds nothing left to do.

// changeWithin is the timeout of a command that changes the cluster.
const changeWithin = 30 * time.Second

// leaveTimeout is the timeout for removing a node, whose data must first be copied to other nodes.
// The removal continues in the background after a timeout.
const leaveTimeout = 2 * time.Minute

// slotMarks holds the MIGRATING and IMPORTING states that SETSLOT has set on this node. They only
// record an operator's intent, and do not survive a restart.
type slotMarks struct {
	mu        sync.Mutex
	migrating map[int]string // Slot to target node ID.
	importing map[int]string // Slot to source node ID.
}

func (m *slotMarks) set(slot int, migrating, importing string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.migrating == nil {
		m.migrating, m.importing = map[int]string{}, map[int]string{}
	}
	delete(m.migrating, slot)
	delete(m.importing, slot)
	if migrating != "" {
		m.migrating[slot] = migrating
	}
	if importing != "" {
		m.importing[slot] = importing
	}
}

// forgetAll deletes all marks.
func (m *slotMarks) forgetAll() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.migrating)
	clear(m.importing)
}

// forgetMoved deletes the marks of slots that have already moved. A redis-cli that was interrupted
// after its last MIGRATE leaves such marks behind, and cannot fix a slot that is marked as leaving a
// node that no longer owns it. Marks of unassigned slots are kept, as in Redis. So is the MIGRATING
// mark of an interim primary, which MigrateSlot and handedOver need.
func (cc *ClusterCommands) forgetMoved(m *slots.Map) {
	self, local := cc.a.Node.ID(), cc.a.Node.Groups()
	left := func(slot int) bool {
		g := m.Serving(slot)
		if g == nil || g.Preferred == self || g.Leader == self {
			return false
		}
		return local[g.ID] == nil || local[g.ID].Serving() == 0 // The map lags behind an election.
	}
	arrived := func(slot int) bool {
		g := m.Serving(slot)
		return g != nil && g.Preferred == self
	}
	cc.a.marks.forget(left, arrived)
}

// forget deletes the MIGRATING marks of slots that have left, and the IMPORTING marks of those that
// have arrived.
func (m *slotMarks) forget(left, arrived func(slot int) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.migrating, func(slot int, _ string) bool { return left(slot) })
	maps.DeleteFunc(m.importing, func(slot int, _ string) bool { return arrived(slot) })
}

func (m *slotMarks) migratingTo(slot int) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.migrating[slot]
}

// text formats the marks for CLUSTER NODES.
func (m *slotMarks) text() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.migrating)+len(m.importing) == 0 {
		return ""
	}
	var b strings.Builder
	for slot := range hashslot.Count {
		if to := m.migrating[slot]; to != "" {
			b.WriteString(" [" + strconv.Itoa(slot) + "->-" + to + "]")
		} else if from := m.importing[slot]; from != "" {
			b.WriteString(" [" + strconv.Itoa(slot) + "-<-" + from + "]")
		}
	}
	return b.String()
}

// clusterChanges returns the command table entries of the subcommands that change the cluster.
func (cc *ClusterCommands) clusterChanges() []*transport.Command {
	sub := func(name string, arity int, since, complexity, summary, syntax string, run func(*transport.Session, [][]byte)) *transport.Command {
		return &transport.Command{Run: cc.inCluster(cc.a.inTerm(run)), Spec: command.Spec{Name: name, Arity: arity, Flags: command.Stale | command.Admin | command.NoAsyncLoading,
			Group: "cluster", Since: since, Complexity: complexity, Summary: summary, Syntax: syntax}}
	}
	const perSlot = "O(N) where N is the total number of hash slot arguments"
	const perRange = "O(N) where N is the total number of the slots between the start slot and end slot arguments."
	reset := sub("RESET", -2, "3.0.0", "O(N) where N is the number of known nodes. The command may execute a FLUSHALL as a side effect.", "Resets this node, so that it is empty and belongs to no cluster.", "[HARD | SOFT]", cc.clusterReset)
	reset.Flags = command.Stale | command.Admin | command.NoScript
	forget := sub("FORGET", 3, "3.0.0", "O(1)", "Removes a node from the cluster.", "node-id", nil)
	forget.Run = cc.a.inTerm(cc.clusterForget) // Also available in plain mode.
	bump := sub("BUMPEPOCH", 2, "3.0.0", "O(1)", "Returns this node's configuration epoch, which advances automatically.", "", cc.clusterBumpEpoch)
	bump.Tips = []string{"nondeterministic_output"}
	return []*transport.Command{
		sub("ADDSLOTS", -3, "3.0.0", perSlot, "Assigns unassigned slots to this node.", "slot [slot ...]", cc.slotsCommand((*node.Slots).AddSlots, false, false)),
		sub("ADDSLOTSRANGE", -4, "7.0.0", perRange, "Assigns ranges of unassigned slots to this node.", "start-slot end-slot [start-slot end-slot ...]", cc.slotsCommand((*node.Slots).AddSlots, false, true)),
		sub("DELSLOTS", -3, "3.0.0", perSlot, "Marks slots as unassigned.", "slot [slot ...]", cc.slotsCommand((*node.Slots).DelSlots, true, false)),
		sub("DELSLOTSRANGE", -4, "7.0.0", perRange, "Marks ranges of slots as unassigned.", "start-slot end-slot [start-slot end-slot ...]", cc.slotsCommand((*node.Slots).DelSlots, true, true)),
		sub("SETSLOT", -4, "3.0.0", "O(1)", "Assigns a slot to a node, or sets its migration state.", "slot <IMPORTING node-id | MIGRATING node-id | NODE node-id | STABLE>", cc.clusterSetSlot),
		sub("MEET", -4, "3.0.0", "O(1)", "Joins this node and another node into one cluster.", "ip port [cluster_bus_port]", cc.clusterMeet),
		forget,
		sub("REPLICATE", 3, "3.0.0", "O(1)", "Makes this node the replica of a master.", "node-id", cc.clusterReplicate),
		reset,
		sub("FLUSHSLOTS", 2, "3.0.0", "O(1)", "Marks all slots of this node as unassigned.", "", cc.clusterFlushSlots),
		sub("SAVECONFIG", 2, "3.0.0", "O(1)", "Writes cluster-config-file.", "", cc.clusterSaveConfig),
		bump,
		sub("SET-CONFIG-EPOCH", 3, "3.0.0", "O(1)", "Accepts a configuration epoch for a new node. Epochs advance automatically.", "config-epoch", cc.clusterSetEpoch),
	}
}

// runClusterChange calls change with a timeout, and replies with OK or the error.
func runClusterChange(s *transport.Session, change func(ctx context.Context) error) {
	ctx, cancel := context.WithTimeout(s.Context(), changeWithin)
	defer cancel()
	if err := change(ctx); err != nil {
		s.Error(problemOf(err))
		return
	}
	s.OK()
}

// problemOf converts err to an error reply. Stale-term and TRYAGAIN errors keep their own codes.
func problemOf(err error) string {
	if stale := slots.StaleTerm(err); stale != nil {
		return stale.Error()
	}
	text := strings.ReplaceAll(err.Error(), "\n", "; ")
	if at := strings.Index(text, "TRYAGAIN "); at >= 0 {
		return text[at:]
	}
	if slot, ok := errors.AsType[*slots.SlotError](err); ok {
		text = "Slot " + strings.TrimPrefix(slot.Error(), "slot ")
	}
	return "ERR " + text
}

// wrongClusterArgs writes Redis's error for a subcommand with unrecognized arguments.
func wrongClusterArgs(s *transport.Session, args [][]byte) {
	s.Error("ERR unknown subcommand or wrong number of arguments for '" + string(args[1]) + "'. Try CLUSTER HELP.")
}

// slotsCommand returns the handler of ADDSLOTS, or of DELSLOTS if del is set. ranges selects the
// RANGE variant of the command.
func (cc *ClusterCommands) slotsCommand(run func(*node.Slots, context.Context, []slots.Range) error, del, ranges bool) func(*transport.Session, [][]byte) {
	return func(s *transport.Session, args [][]byte) {
		if ranges && len(args)%2 == 1 {
			s.Error("ERR wrong number of arguments for 'cluster|" + strings.ToLower(string(args[1])) + "' command")
			return
		}
		waits := ranges
		for _, arg := range args[2:] {
			slot, _ := keyspace.ParseInt(arg)
			waits = waits || cc.a.Node.Slots.Assigning(int(slot))
		}
		if waits {
			cc.a.Node.Slots.AwaitAssigned(changeWithin)
		}
		var wanted [hashslot.Count]bool
		m := cc.a.Node.Map()
		// A new node serves all slots by default, but they can still be assigned.
		free := !m.Claimed && cc.a.Node.Join.Pristine()
		mark := func(first, last uint16) bool {
			for slot := int(first); slot <= int(last); slot++ {
				problem := ""
				switch {
				case del && m.Slots[slot] == 0 && !cc.a.Node.Slots.Released(slot):
					problem = " is already unassigned"
				case !del && m.Slots[slot] != 0 && !free:
					problem = " is already busy"
				case wanted[slot]:
					problem = " specified multiple times"
				}
				if problem != "" {
					s.Error("ERR Slot " + strconv.Itoa(slot) + problem)
					return false
				}
				wanted[slot] = true
			}
			return true
		}
		step := 1
		if ranges {
			step = 2
		}
		if !ranges {
			for _, arg := range args[2:] {
				if _, ok := clusterSlot(s, arg); !ok {
					return
				}
			}
		}
		for i := 2; i < len(args); i += step {
			first, ok := clusterSlot(s, args[i])
			last := first
			if ok && ranges {
				last, ok = clusterSlot(s, args[i+1])
			}
			if !ok {
				return
			}
			if first > last {
				s.Error("ERR start slot number " + strconv.Itoa(int(first)) + " is greater than end slot number " + strconv.Itoa(int(last)))
				return
			}
			if !mark(first, last) {
				return
			}
		}
		runClusterChange(s, func(ctx context.Context) error {
			return run(&cc.a.Node.Slots, ctx, slots.RangesWhere(func(slot int) bool { return wanted[slot] }))
		})
	}
}

// clusterFlushSlots implements CLUSTER FLUSHSLOTS.
func (cc *ClusterCommands) clusterFlushSlots(s *transport.Session, _ [][]byte) {
	m, self := cc.a.Node.Map(), cc.a.Node.ID()
	keys := 0
	stats, problem := cc.slotStats(0, hashslot.Count-1)
	if problem != "" {
		s.Error(problem)
		return
	}
	for _, st := range stats {
		keys += st.keys
	}
	if keys > 0 {
		s.Error("ERR DB must be empty to perform CLUSTER FLUSHSLOTS.")
		return
	}
	own := m.ByLeader()[self]
	if len(own) == 0 {
		s.OK()
		return
	}
	runClusterChange(s, func(ctx context.Context) error { return cc.a.Node.Slots.DelSlots(ctx, own) })
}

// clusterSlot parses a slot, or writes the error.
func clusterSlot(s *transport.Session, arg []byte) (uint16, bool) {
	n, ok := keyspace.ParseInt(arg)
	if !ok || n < 0 || n >= hashslot.Count {
		s.Error("ERR Invalid or out of range slot")
		return 0, false
	}
	return uint16(n), true
}

// nodeArg returns the node whose ID is arg. If there is none, it replies "ERR <unknown> <arg>" and
// returns nil.
func (cc *ClusterCommands) nodeArg(s *transport.Session, arg []byte, unknown string) *slots.Node {
	if n := cc.a.Node.Map().Nodes[strings.ToLower(string(arg))]; n != nil {
		return n
	}
	s.Error("ERR " + unknown + " " + string(arg))
	return nil
}

// clusterSetSlot implements CLUSTER SETSLOT.
func (cc *ClusterCommands) clusterSetSlot(s *transport.Session, args [][]byte) {
	m, self := cc.a.Node.Map(), cc.a.Node.ID()
	if n := m.Nodes[self]; n != nil && m.MasterOf(n) != nil && !cc.takenForMaster(args[3]) {
		s.Error("ERR Please use SETSLOT only with masters.")
		return
	}
	at, ok := clusterSlot(s, args[2])
	if !ok {
		return
	}
	slot := int(at)
	cc.a.Node.Slots.AwaitLead(slot)
	m = cc.a.Node.Map()
	owner := ""
	if leader := m.LeaderOf(m.Serving(slot)); leader != nil {
		owner = leader.ID
	}
	// After an election the slot's master and its current leader differ for a while, and redis-cli
	// may have seen either as the owner.
	preferred := m.Serving(slot) != nil && m.Serving(slot).Preferred == self
	switch how := args[3]; {
	case word(how, "MIGRATING") && len(args) == 5:
		if owner != self && !preferred {
			s.Error("ERR I'm not the owner of hash slot " + strconv.Itoa(slot))
		} else if to := cc.masterArg(s, m, args[4], "I don't know about node"); to != nil {
			cc.a.marks.set(slot, to.ID, "")
			s.OK()
		}
	case word(how, "IMPORTING") && len(args) == 5:
		if owner == self && preferred {
			s.Error("ERR I'm already the owner of hash slot " + strconv.Itoa(slot))
		} else if from := cc.masterArg(s, m, args[4], "I don't know about node"); from != nil {
			cc.a.marks.set(slot, "", from.ID)
			s.OK()
		}
	case word(how, "STABLE") && len(args) == 4:
		cc.a.marks.set(slot, "", "")
		s.OK()
	case word(how, "NODE") && len(args) == 5:
		cc.awaitMet(args[4])
		m = cc.a.Node.Map()
		to := cc.masterArg(s, m, args[4], "Unknown node")
		if to == nil {
			return
		}
		if owner == self && (preferred || cc.a.marks.migratingTo(slot) != "") && to.ID != self && !cc.handedOver(slot) {
			keys, problem := cc.keysIn(slot)
			if keys > 0 {
				problem = "ERR Can't assign hashslot " + strconv.Itoa(slot) + " to a different node while I still hold keys for this hash slot."
			}
			if problem != "" {
				s.Error(problem)
				return
			}
		}
		if err := cc.a.Node.Slots.SetSlot(s.Context(), slot, to.ID); err != nil {
			s.Error(problemOf(err))
			return
		}
		cc.a.marks.set(slot, "", "")
		s.OK()
	default:
		s.Error("ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP")
	}
}

// formerMasterFor is how long after losing its slots a node assumes that a tool which read the
// roles before may still be running.
const formerMasterFor = 10 * time.Minute

// takenForMaster reports whether this replica accepts a SETSLOT action because it was a master a
// short time ago. redis-cli sends NODE to every node that was a master when it started, and aborts
// on an error. Any node can execute NODE correctly.
func (cc *ClusterCommands) takenForMaster(action []byte) bool {
	return word(action, "NODE") && time.Since(cc.a.Node.Reads.LedSlotsUntil()) < formerMasterFor
}

// masterArg is like nodeArg, but also rejects replicas.
func (cc *ClusterCommands) masterArg(s *transport.Session, m *slots.Map, arg []byte, unknown string) *slots.Node {
	n := cc.nodeArg(s, arg, unknown)
	if n != nil && m.MasterOf(n) != nil {
		s.Error("ERR Target node is not a master")
		return nil
	}
	return n
}

// MigrateSlot handles a MIGRATE from redis-cli by moving the whole slot, if the slot is marked as
// migrating to the node at host and port. Otherwise, done is false and MIGRATE should run as usual.
func (cc *ClusterCommands) MigrateSlot(ctx context.Context, slot int, host, port string) (done bool, problem string) {
	to := cc.a.Node.Map().Nodes[cc.a.marks.migratingTo(slot)]
	n, _ := strconv.Atoi(port)
	if to == nil || n != to.Port && n != to.TLSPort || host != to.Host && host != to.Hostname && !sameHost(host, to.Host) {
		return false, ""
	}
	if err := cc.a.Node.Slots.SetSlot(ctx, slot, to.ID); err != nil {
		return true, problemOf(err)
	}
	return true, ""
}

// handedOver reports whether a slot's keys have left this node, as redis-cli must see it. Either
// their move is queued, or they are in the shard of the migration's target. This node may lead that
// shard for a while, after a failover or while the shard is new.
func (cc *ClusterCommands) handedOver(slot int) bool {
	if cc.a.Node.Slots.Assigned(slot) {
		return true
	}
	m, to := cc.a.Node.Map(), cc.a.marks.migratingTo(slot)
	g := m.Serving(slot)
	return to != "" && g != nil && g == m.HomeOf(to)
}

func sameHost(a, b string) bool {
	x, y := net.ParseIP(a), net.ParseIP(b)
	return x != nil && y != nil && x.Equal(y)
}

// clusterForget implements CLUSTER FORGET. It also works with several nodes in plain mode, where it
// replies only once it is safe to stop another node.
func (cc *ClusterCommands) clusterForget(s *transport.Session, args [][]byte) {
	id, m := strings.ToLower(string(args[2])), cc.a.Node.Map()
	plain := !cc.a.Node.Router.Cluster()
	if plain && !cc.a.Node.Router.Clustered() {
		s.Error(errNoClusterSupport)
		return
	}
	self := m.Nodes[cc.a.Node.ID()]
	switch {
	case id == cc.a.Node.ID():
		s.Error("ERR I tried hard but I can't forget myself...")
		return
	case self != nil && self.Of == id:
		s.Error("ERR Can't forget my master!")
		return
	}
	ctx, cancel := context.WithTimeout(s.Context(), leaveTimeout)
	defer cancel()
	err := cc.a.Node.Removal.Forget(ctx, id, plain)
	if err == nil && plain {
		err = cc.a.Node.Removal.AwaitSettled(ctx, id)
	}
	switch {
	case errors.Is(err, node.ErrUnknownNode):
		s.Error("ERR Unknown node " + string(args[2]))
	case err != nil:
		s.Error(problemOf(err))
	default:
		s.OK()
	}
}

// clusterReplicate implements CLUSTER REPLICATE.
func (cc *ClusterCommands) clusterReplicate(s *transport.Session, args [][]byte) {
	cc.awaitMet(args[2])
	n := cc.nodeArg(s, args[2], "Unknown node")
	if n == nil {
		return
	}
	m := cc.a.Node.Map()
	self := m.Nodes[cc.a.Node.ID()]
	switch {
	case n.ID == cc.a.Node.ID():
		s.Error("ERR Can't replicate myself")
		return
	case m.MasterOf(n) != nil:
		s.Error("ERR I can only replicate a master, not a replica.")
		return
	case self != nil && m.MasterOf(self) == nil && len(m.ByLeader()[self.ID]) > 0:
		s.Error("ERR To set a master the node must be empty and without assigned slots.")
		return
	}
	runClusterChange(s, func(ctx context.Context) error { return cc.a.Node.Removal.ReplicateNode(ctx, n.ID) })
}

// clusterReset implements CLUSTER RESET [HARD | SOFT].
func (cc *ClusterCommands) clusterReset(s *transport.Session, args [][]byte) {
	if len(args) > 3 {
		wrongClusterArgs(s, args)
		return
	}
	if len(args) == 3 && !word(args[2], "HARD") && !word(args[2], "SOFT") {
		s.Error("ERR syntax error")
		return
	}
	ctx, cancel := context.WithTimeout(s.Context(), leaveTimeout)
	defer cancel()
	switch err := cc.a.Node.Removal.Reset(ctx); {
	case errors.Is(err, node.ErrMasterHasKeys):
		s.Error("ERR CLUSTER RESET can't be called with master nodes containing keys")
	case err != nil:
		s.Error(problemOf(err))
	default:
		cc.a.marks.forgetAll()
		s.OK()
	}
}

// clusterBumpEpoch implements CLUSTER BUMPEPOCH. It changes nothing, because epochs are Raft terms,
// which advance automatically.
func (cc *ClusterCommands) clusterBumpEpoch(s *transport.Session, _ [][]byte) {
	s.Simple("STILL " + strconv.FormatUint(epochOf(cc.a.Node.Map(), cc.a.Node.ID()), 10))
}

// clusterSetEpoch implements CLUSTER SET-CONFIG-EPOCH.
func (cc *ClusterCommands) clusterSetEpoch(s *transport.Session, args [][]byte) {
	epoch, ok := keyspace.ParseInt(args[2])
	switch {
	case !ok:
		s.Error("ERR value is not an integer or out of range")
	case epoch < 0:
		s.Error("ERR Invalid config epoch specified: " + string(args[2]))
	case len(cc.a.Node.Map().Nodes) > 1:
		s.Error("ERR The user can assign a config epoch only when the node does not know any other node.")
	default:
		s.OK()
	}
}
