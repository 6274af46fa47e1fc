package transport

import (
	"errors"
	"slices"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// In cluster mode a client that sends a command without keys means this node,
// as in Redis. The node's data is that of the groups that clients expect there:
// usually one, and more after others have failed. The client gets all of it or
// an error.

// Part is a group that clients expect at this node, and the slots that it serves.
type Part struct {
	Group Group
	Led   bool          // by this node; else Group is a replica, which reads by DoStale
	Slots []slots.Range // in their order; none: the group of a master without slots
}

// Parts knows the groups that clients expect at this node in cluster mode, in the order of their first slots. Each method may return an
// error reply instead: one of the groups has no leader, say. Safe for concurrent use.
type Parts interface {
	// Writable returns the groups that this node leads, for commands that write or run scripts.
	Writable() ([]Part, string)
	// Readable returns those that it answers for, with those among the last groups that it has lost.
	Readable(lost int) ([]Part, string)
	// Followed returns those of its master if it is a replica.
	Followed() ([]Part, string)
	// Lost counts the times that this node has ceased to lead a group.
	Lost() int
}

// keyless runs a data command without keys in cluster mode.
func (s *Session) keyless(node *Node, args [][]byte) {
	name := node.Spec.Name
	if node.Spec.Parent() != nil {
		name = ""
	}
	if name == "SWAPDB" {
		s.reject(node, "ERR SWAPDB is not allowed in cluster mode")
		return
	}
	walk := walkCursor{}
	if name == "SCAN" {
		walk = parseWalk(args[1], s.srv.opts.Parts.Lost())
	}
	parts, problem := s.keylessParts(node.Item.Data, walk.lost)
	switch {
	case problem != "":
		s.reject(node, problem)
	case len(parts) == 0:
		s.replyInOrder(func() { s.emptyNode(name, node.Spec) })
	case len(parts) == 1 && walk.epoch == 0:
		s.addCommand(node, args, &slotLocation{slot: -1, group: parts[0].Group, stale: !parts[0].Led})
	default:
		s.flush()
		s.observed(node.Spec, func() { s.fanOut(name, node, args, parts, walk) })
	}
}

// keylessParts returns the groups for a command without keys. A replica runs scripts on the first one of its master.
func (s *Session) keylessParts(c *fsm.Command, lost int) (all []Part, problem string) {
	known, scripts := s.srv.opts.Parts, c.RunsScript() || c.RunsHere()
	if c.Write == nil && !scripts {
		return known.Readable(lost)
	}
	if all, problem = known.Writable(); len(all) > 0 || problem != "" || !scripts {
		return all, problem
	}
	if all, problem = known.Followed(); len(all) == 0 && problem == "" {
		all, problem = known.Readable(0) // a master whose group is led elsewhere, for example after a restart
	}
	return all[:min(len(all), 1)], problem
}

// emptyNode replies for a node at which no group is expected: a master without slots, or a replica that gets a write.
func (s *Session) emptyNode(name string, spec *command.Spec) {
	switch name {
	case "DBSIZE":
		s.Int(0)
	case "KEYS":
		s.Array(0)
	case "RANDOMKEY":
		s.Null()
	case "SCAN":
		s.Array(2)
		s.BulkString("0")
		s.Array(0)
	default:
		if spec.Flags.Has(command.Write) {
			s.Error("READONLY You can't write against a read only replica.")
		} else {
			s.Error(errLeadsNothing)
		}
	}
}

// fanOut runs the command on several groups and joins the replies.
func (s *Session) fanOut(name string, node *Node, args [][]byte, led []Part, walk walkCursor) {
	switch name {
	case "DBSIZE":
		var sum int64
		if s.askEachPart(led, node, args, func(reply []byte) bool {
			n, err := strconv.ParseInt(string(reply[1:resp.HeadLen(reply)-2]), 10, 64)
			sum += n
			return err == nil
		}) {
			s.Int(sum)
		}
	case "KEYS":
		var keys []byte
		total := 0
		if s.askEachPart(led, node, args, func(reply []byte) bool {
			n, err := strconv.Atoi(string(reply[1 : resp.HeadLen(reply)-2]))
			keys, total = append(keys, reply[resp.HeadLen(reply):]...), total+n
			return err == nil
		}) {
			s.Array(total)
			s.Raw(keys)
		}
	case "SCAN":
		s.scanParts(node, args, led, walk)
	case "RANDOMKEY":
		// Which group comes first changes from call to call; one without keys
		// hands over to the next.
		first := int(s.counts.commands.Load()+s.processed) % len(led)
		for i := range led {
			reply, ok := s.askPart(led[(first+i)%len(led)], node, args)
			if !ok {
				return
			}
			if null := reply[0] == '_' || len(reply) > 1 && reply[1] == '-'; !null || i == len(led)-1 {
				s.Raw(reply)
				return
			}
		}
	default:
		parent := node.Spec.Parent()
		if node.Spec.Flags.Has(command.Write) || parent != nil && parent.Name == "SCRIPT" && node.Item.Data.Write != nil {
			// FLUSHALL, FLUSHDB, SCRIPT LOAD and what else has one answer.
			var last []byte
			if s.askEachPart(led, node, args, func(reply []byte) bool {
				last = reply
				return true
			}) {
				s.Raw(last)
			}
			return
		}
		for i := range led { // any of them will do: one that is changing its leader hasn't run it
			reply, err := s.runOnPart(led[i], node, args)
			if errors.Is(err, store.ErrNotLeader) && i < len(led)-1 {
				continue
			}
			if reply, ok := s.partReply(reply, err); ok {
				s.Raw(reply)
			}
			return
		}
	}
}

// askEachPart asks all groups and stops at the first error, which is then the reply.
func (s *Session) askEachPart(led []Part, node *Node, args [][]byte, take func(reply []byte) bool) bool {
	for _, g := range led {
		reply, ok := s.askPart(g, node, args)
		if !ok {
			return false
		}
		if !take(reply) {
			s.Error("ERR unexpected reply from a shard")
			return false
		}
	}
	return true
}

// askPart runs the command on one group and returns its reply. An error has been
// replied already when it returns false.
func (s *Session) askPart(p Part, node *Node, args [][]byte) ([]byte, bool) {
	return s.partReply(s.runOnPart(p, node, args))
}

// runOnPart runs the command on one group and returns its reply.
func (s *Session) runOnPart(p Part, node *Node, args [][]byte) ([]byte, error) {
	w := resp.Writer{Proto: s.out.Proto}
	u := fsm.Unit{Ops: []fsm.Op{{Cmd: node.Item.Data, Args: args, DB: s.db, Slot: -1, RunAs: s.runAs(s.User(), node)}}, Reply: &w}
	run := p.Group.DoStale
	if p.Led {
		run = p.Group.Do
	}
	err := run(&u)
	return w.Buf, err
}

// partReply returns what run did, or replies the error and returns false.
func (s *Session) partReply(reply []byte, err error) ([]byte, bool) {
	if err != nil {
		s.Error(replyFor(err, true, func() string { return "CLUSTERDOWN A shard on this node is changing its primary" }))
		return nil, false
	}
	if len(reply) == 0 || reply[0] == '-' {
		s.Raw(reply)
		return nil, false
	}
	return reply, true
}

// walkCursor is a cursor of SCAN over several groups. They are walked through in the order of their slots, of which a group's own
// cursor has the next one: so the walk goes on at the right place whichever groups there are by then. What this node has ceased to lead
// since the beginning still belongs to the walk. Slots that are moved meanwhile may be missed, as in Redis.
type walkCursor struct {
	inner uint64 // the group's cursor: 14 bits for the slot, 32 for the place in it
	epoch uint64 // Parts.Lost at the beginning, of which the cursor has 7 bits: with 53 in all it is exact in JavaScript
	lost  int    // and how often this node has ceased to lead a group since then
}

const (
	placeBits = 32
	innerBits = placeBits + 14
	epochs    = 1 << 7
)

func parseWalk(arg []byte, lost int) walkCursor {
	now := uint64(lost) % epochs
	c, err := strconv.ParseUint(string(arg), 10, 64)
	if err != nil || c == 0 { // else the command's handler replies the error
		return walkCursor{epoch: now}
	}
	w := walkCursor{inner: c & (1<<innerBits - 1), epoch: c >> innerBits % epochs}
	w.lost = int((now - w.epoch) % epochs)
	return w
}

// stretch is a run of slots that a walk finds in one group.
type stretch struct {
	slots.Range
	part int
}

// stretches returns the slots of all parts in their order.
func stretches(parts []Part) (all []stretch) {
	for i := range parts {
		for _, r := range parts[i].Slots {
			all = append(all, stretch{r, i})
		}
	}
	slices.SortFunc(all, func(a, b stretch) int { return a.First - b.First })
	joined := all[:0]
	for _, r := range all { // nothing of another group lies between the first and the last of one
		if last := len(joined) - 1; last >= 0 && joined[last].part == r.part {
			joined[last].Last = r.Last
		} else {
			joined = append(joined, r)
		}
	}
	return joined
}

// scanParts asks the group that has the slot where the walk stands.
func (s *Session) scanParts(node *Node, args [][]byte, parts []Part, walk walkCursor) {
	all := stretches(parts)
	slot := int(walk.inner >> placeBits)
	at := slices.IndexFunc(all, func(r stretch) bool { return r.Last >= slot })
	if at < 0 { // what was behind has moved away
		s.emptyNode("SCAN", node.Spec)
		return
	}
	own := args
	if walk.inner != 0 {
		own = slices.Clone(args)
		own[1] = strconv.AppendUint(nil, max(walk.inner, uint64(all[at].First)<<placeBits), 10)
	}
	reply, ok := s.askPart(parts[all[at].part], node, own)
	if !ok {
		return
	}
	next, keys, ok := scanReply(reply)
	if !ok {
		s.Error("ERR unexpected reply from a shard")
		return
	}
	if at+1 < len(all) && (next == 0 || int(next>>placeBits) > all[at].Last) {
		// The group may have visited slots behind those of the next one: their turn comes later.
		keys = slices.DeleteFunc(keys, func(k []byte) bool {
			return int(hashslot.Of(k[resp.HeadLen(k):len(k)-2])) > all[at].Last
		})
		next = uint64(all[at+1].First) << placeBits
	}
	if next != 0 {
		next |= walk.epoch << innerBits
	}
	s.Array(2)
	s.BulkString(strconv.FormatUint(next, 10))
	s.Array(len(keys))
	for _, k := range keys {
		s.Raw(k)
	}
}
