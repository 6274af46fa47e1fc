package transport

import (
	"bytes"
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

// In cluster mode, a command without keys applies to this node, as in Redis. The node's data
// consists of the shards that clients expect there: usually one, but more after a failover. The
// client gets a reply for all of them, or an error.

// Part is a shard that clients expect at this node, and the slots that it serves.
type Part struct {
	Group Group
	Led   bool          // this node is its primary; otherwise reads use DoStale
	Slots []slots.Range // sorted; empty for a primary without slots
}

// Parts lists the shards that clients expect at this node in cluster mode, ordered by first slot. A
// method may return an error reply instead, for example if a shard has no primary. It is safe for
// concurrent use.
type Parts interface {
	// Writable returns the shards that this node leads, for commands that write or run scripts.
	Writable() ([]Part, string)
	// Readable returns the shards for which this node answers, including the given number of shards
	// that it most recently stopped leading.
	Readable(lost int) ([]Part, string)
	// Followed returns the shards of this node's primary, if the node is a replica.
	Followed() ([]Part, string)
	// Lost counts the times that this node has ceased to lead a shard.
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
	c := node.Item.Data
	parts, problem := s.keylessParts(c, &walk)
	// Scripts and functions are the same in all shards. go-redis asks replicas for them without READONLY.
	if len(parts) == 0 && problem == "" && c.Merge == nil && name != "SCAN" && !c.Flags.Has(command.Write) {
		parts, problem = s.standbyParts(false)
		parts = parts[:min(len(parts), 1)]
	}
	switch {
	case problem != "":
		s.reject(node, problem)
	case len(parts) == 0:
		s.replyInOrder(func() { s.emptyNode(name, c) })
	case len(parts) == 1 && walk.epoch == 0:
		s.addCommand(node, args, &slotLocation{slot: -1, group: parts[0].Group, stale: !parts[0].Led})
	default:
		if s.flush() {
			s.observed(node.Spec, func() { s.fanOut(name, node, args, parts, walk) })
		}
	}
}

// keylessParts returns the shards for a command without keys. A replica runs scripts on its
// primary's first shard.
func (s *Session) keylessParts(c *fsm.Command, walk *walkCursor) (all []Part, problem string) {
	known, scripts := s.srv.opts.Parts, c.RunsScript() || c.RunsHere()
	if c.Write == nil && !scripts {
		return s.readableParts(walk)
	}
	if all, problem = known.Writable(); len(all) > 0 || problem != "" || !scripts {
		return all, problem
	}
	if all, problem = known.Followed(); len(all) == 0 && problem == "" {
		// A primary's shard may be led by another node, for example after a restart.
		all, problem = known.Readable(0)
	}
	return all[:min(len(all), 1)], problem
}

// readableParts returns the shards for a read without keys. READONLY shows that the client takes this
// node for a replica, so a standby then answers for all shards. It marks a scan, which must continue
// over them even if the primaries spread again.
func (s *Session) readableParts(walk *walkCursor) (all []Part, problem string) {
	if began := walk.epoch&atStandby != 0; began || s.readonly {
		if all, problem = s.standbyParts(began); len(all) > 1 {
			walk.epoch |= atStandby
		}
		if len(all) > 0 || problem != "" {
			return all, problem
		}
	}
	return s.srv.opts.Parts.Readable(walk.lost)
}

func (s *Session) standbyParts(anyway bool) ([]Part, string) {
	if s.srv.opts.StandbyParts == nil {
		return nil, ""
	}
	return s.srv.opts.StandbyParts(anyway)
}

// emptyNode replies for a node without shards: a primary without slots, or a replica that gets a
// write.
func (s *Session) emptyNode(name string, c *fsm.Command) {
	switch {
	case c.Merge != nil:
		c.Merge(s.Writer, nil)
	case name == "SCAN":
		s.Array(2)
		s.BulkString("0")
		s.Array(0)
	case c.Flags.Has(command.Write) && (s.srv.opts.Joining == nil || !s.srv.opts.Joining()):
		s.Error("READONLY You can't write against a read only replica.")
	default:
		s.Error(errLeadsNothing)
	}
}

// fanOut runs the command on several shards and joins the replies.
func (s *Session) fanOut(name string, node *Node, args [][]byte, led []Part, walk walkCursor) {
	switch c, parent := node.Item.Data, node.Spec.Parent(); {
	case c.Merge != nil:
		if name == "RANDOMKEY" { // Start at a different shard each time.
			first := int(s.counts.commands.Load()+s.processed) % len(led)
			led = slices.Concat(led[first:], led[:first])
		}
		if replies := s.askEachPart(led, node, args); replies != nil {
			c.Merge(s.Writer, replies)
		}
	case name == "SCAN":
		s.scanParts(node, args, led, walk)
	case c.Flags.Has(command.Write), parent != nil && parent.Name == "SCRIPT" && c.Write != nil:
		// Commands with a single reply, such as FLUSHALL, FLUSHDB and SCRIPT LOAD.
		if replies := s.askEachPart(led, node, args); replies != nil {
			s.Raw(replies[len(replies)-1])
		}
	default:
		for i := range led { // any shard will do; one that is changing its primary has not run it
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

// askEachPart returns the replies of all shards. At the first error, it writes that and returns nil.
func (s *Session) askEachPart(led []Part, node *Node, args [][]byte) (replies [][]byte) {
	for i, g := range led {
		reply, err := s.runOnPart(g, node, args)
		if i > 0 && node.Spec.Flags.Has(command.Write) && (err != nil || bytes.HasPrefix(reply, []byte("-"))) {
			// The shard's own error would claim that nothing was executed.
			s.Error("UNCERTAIN the command was executed on some shards of this node, but another is unavailable or has refused it: repeat it")
			return nil
		}
		reply, ok := s.partReply(reply, err)
		if !ok {
			return nil
		}
		if replies = append(replies, reply); node.Spec.Name == "RANDOMKEY" && resp.HeadLen(reply) < len(reply) {
			break // One key is enough.
		}
	}
	return replies
}

// askPart runs the command on one shard and returns its reply. On failure, it writes the error
// reply and returns false.
func (s *Session) askPart(p Part, node *Node, args [][]byte) ([]byte, bool) {
	return s.partReply(s.runOnPart(p, node, args))
}

// runOnPart runs the command on one shard and returns its reply.
func (s *Session) runOnPart(p Part, node *Node, args [][]byte) ([]byte, error) {
	w := resp.Writer{Proto: s.out.Proto}
	u := s.newUnit(&w, s.operation(node, args, -1))
	run := p.Group.DoStale
	if p.Led {
		run = p.Group.Do
	}
	err := run(&u)
	if err == nil {
		s.complete(&u, 0, run)
	}
	return w.Buf, err
}

// partReply returns the result of runOnPart, or writes the error reply and returns false.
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

// walkCursor is a SCAN cursor over several shards. The scan proceeds in slot order, and a shard's
// own cursor contains the next slot, so it continues correctly if the set of shards changes. It
// still includes shards that this node has stopped leading since the scan began. Slots that migrate
// meanwhile may be missed, as in Redis.
type walkCursor struct {
	inner uint64 // the shard's cursor: 14 bits for the slot, 32 for the position in it
	epoch uint64 // 6 bits of the initial Parts.Lost, and atStandby; 53 bits in all are exact in JavaScript
	lost  int    // how many shards this node has stopped leading since then
}

const (
	placeBits = 32
	innerBits = placeBits + 14
	epochs    = 1 << 6
	atStandby = epochs // The scan has covered all shards; see readableParts.
)

func parseWalk(arg []byte, lost int) walkCursor {
	now := uint64(lost) % epochs
	c, err := strconv.ParseUint(string(arg), 10, 64)
	// The command's handler reports an invalid cursor.
	if err != nil || c == 0 {
		return walkCursor{epoch: now}
	}
	w := walkCursor{inner: c & (1<<innerBits - 1), epoch: c >> innerBits % (2 * epochs)}
	w.lost = int((now - w.epoch) % epochs)
	return w
}

// stretch is a range of slots that a scan finds in one shard.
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
	for _, r := range all { // a stretch contains no slots of another part
		if last := len(joined) - 1; last >= 0 && joined[last].part == r.part {
			joined[last].Last = r.Last
		} else {
			joined = append(joined, r)
		}
	}
	return joined
}

// scanParts continues a scan in the shard that serves the cursor's slot.
func (s *Session) scanParts(node *Node, args [][]byte, parts []Part, walk walkCursor) {
	all := stretches(parts)
	slot := int(walk.inner >> placeBits)
	at := slices.IndexFunc(all, func(r stretch) bool { return r.Last >= slot })
	if at < 0 { // the remaining slots have migrated away
		s.emptyNode("SCAN", node.Item.Data)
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
		// The shard may have advanced past slots of the next one. Its later slots are scanned
		// afterward.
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
