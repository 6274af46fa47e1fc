package fsm

import (
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// internalCommands are annotation lines of an entry: decisions of the leader
// that are no Redis commands. No client can send them.
var internalCommands = []*Command{
	{Write: onWrite(own), Spec: command.Spec{Name: "#OWN", Arity: -3}},
	{Write: onWrite(limit), Spec: command.Spec{Name: "#LIMIT", Arity: 3}},
	{Write: onWrite(maxmemory), Spec: command.Spec{Name: "#MAXMEMORY", Arity: 2}},
	{Write: onWrite(letScripts), Spec: command.Spec{Name: "#LETSCRIPTS", Arity: 1}},
	{Write: onWrite(renamed), Level: rules.ScriptNames, Spec: command.Spec{Name: "#RENAMED", Arity: -2}},
	{Write: onWrite(budget), Level: rules.ScriptBudget, Spec: command.Spec{Name: "#BUDGET", Arity: 3}},
	{Write: onWrite(databases), Level: rules.DatabaseCount, Spec: command.Spec{Name: "#DATABASES", Arity: 2}},
	{Write: onWrite(refuseWrites(FewReplicas)), Spec: command.Spec{Name: "#FEWREPLICAS", Arity: 1}},
	{Write: onWrite(refuseWrites(NotSaved)), Spec: command.Spec{Name: "#NOTSAVED", Arity: 1}},
	{Write: onWrite(follow), Level: rules.FollowServer, Forwardable: true, Reach: ChangesAll, Spec: command.Spec{Name: "#FOLLOW", Arity: -2}},
	{Write: onWrite(streamed), Level: rules.FollowServer, Reach: ChangesAll, Spec: command.Spec{Name: "#STREAM", Arity: 7}},
	{Write: onWrite(seal), Level: rules.MovesSlots, Spec: command.Spec{Name: "#SEAL", Arity: -2}},
	{Write: onWrite(purge), Level: rules.MovesSlots, Spec: command.Spec{Name: "#PURGE", Arity: -3}},
	{Write: onWrite(take), Level: rules.MovesSlots, Spec: command.Spec{Name: "#TAKE", Arity: -3}},
	{Write: onWrite(clearTaken), Level: rules.MovesSlots, Spec: command.Spec{Name: "#CLEAR", Arity: 3}},
	{Write: onWrite(into), Level: rules.MovesSlots, Spec: command.Spec{Name: "#INTO", Arity: 3}},
	{Write: onWrite(notePart(false)), Level: rules.MovesInParts, Spec: command.Spec{Name: "#SOME", Arity: 2}},
	{Write: onWrite(notePart(true)), Level: rules.MovesInParts, Spec: command.Spec{Name: "#REST", Arity: 2}},
	{Write: onWrite(drop), Level: rules.MovesSlots, Spec: command.Spec{Name: "#DROP", Arity: 2}},
	{Write: onWrite(swapOnce), Level: rules.Shards, Spec: command.Spec{Name: "#SWAPDB", Arity: 4}},
	{Write: onWrite(anyKey), Level: rules.ScriptKeys, Spec: command.Spec{Name: "#ANYKEY", Arity: 1}},
	everywhereCommand,
	seenCommand,
	ceilingCommand,
	allowanceCommand,
	liveCommand,
	clockCommand,
	leaseClockCommand,
	capturesCommand,
	deliverCommand,
	cacheCommand,
	orderedCommand,
	awaitedCommand,
	followsCommand,
	modesCommand,
	pinCommand,
	delegateCommand,
	stageCommand, switchCommand, hiddenCommand, earlierHashCommand,
	answerCommand,
	{Write: onWrite(panicNow), Spec: command.Spec{Name: "#PANIC", Arity: 1}},

	// These are reads, which other nodes send and no entry contains.
	servedCommand, flushedCommand, scriptCommand, publishCommand, peekCommand, readAnswerCommand,
	swapObstaclesCommand, listedCommand,
}

// Own returns the unit that hands the group its slots as of an epoch of the
// slot map. Lines of an AOF annotation are limited, so it can be several.
// Slots that the group has sealed stay so.
func Own(slots *SlotSet, epoch uint64) []Op { return owning(slots, epoch, "=") }

// Lift is Own for a group that has sealed slots, and goes by a map that is certain about them. sealed names the last seal: if there
// was another one since, the map may be wrong about its slots, and nothing changes.
func Lift(sealed uint64, slots *SlotSet, epoch uint64) []Op {
	return owning(slots, epoch, "="+strconv.FormatUint(sealed, 10))
}

// Gain is Own for slots that come to those which the group has.
func Gain(slots *SlotSet, epoch uint64) []Op { return owning(slots, epoch, "+") }

func owning(slots *SlotSet, epoch uint64, how string) []Op {
	cmd := writeNamed("#OWN")
	var ops []Op
	args := []string{"#own", strconv.FormatUint(epoch, 10), how}
	flush := func() {
		b := make([][]byte, len(args))
		for i, a := range args {
			b[i] = []byte(a)
		}
		ops = append(ops, Op{Cmd: cmd, Args: b, Slot: -1})
		args = []string{"#own", args[1], "+"}
	}
	slots.Ranges(func(first, last uint16) {
		args = append(args, strconv.Itoa(int(first))+"-"+strconv.Itoa(int(last)))
		if len(args) == 60 {
			flush()
		}
	})
	if len(args) > 3 || len(ops) == 0 {
		flush()
	}
	return ops
}

// own implements #own epoch =[seal]|+ first-last ...: the group serves these slots, and with
// "=" no others. An older epoch than the one in force changes nothing. With the index of the last seal
// that seal is lifted.
func own(c *frame) {
	m := c.m
	epoch, err := strconv.ParseUint(string(c.Args[1]), 10, 64)
	if err != nil || epoch < m.epoch {
		return
	}
	if m.owned == nil {
		if !m.runs.Has(rules.Shards) {
			return
		}
		m.owned = &SlotSet{} // the first group of a server in plain mode, which is about to have others
		m.owned.Add(0, hashslot.Count-1)
	}
	seal, all := strings.CutPrefix(string(c.Args[2]), "=")
	if all && seal != "" && seal != strconv.FormatUint(m.Transfer.sealedAt, 10) {
		return
	}
	m.epoch = epoch
	before, owned := m.Transfer.held(), *m.owned
	first := owned == SlotSet{} && m.Transfer.sealed == nil
	m.Waiting.waiters.ownerChanged()
	if all {
		owned = SlotSet{}
		if seal != "" {
			m.Transfer.sealed = nil
			m.Transfer.sealedAt = 0 // a snapshot without sealed slots doesn't have the last seal
		}
		m.notifyReplaced() // changes in slots that leave are not seen here
	}
	gained := &SlotSet{}
	parseSlots(gained, c.Args[3:])
	for i := range gained {
		if m.Transfer.sealed != nil {
			gained[i] &^= m.Transfer.sealed[i] // they are about to go to others
		}
		owned[i] |= gained[i]
	}
	m.owned = &owned
	m.ks.Unpark() // keys that came due while another shard served them
	if coming := m.Transfer.coming(); coming != nil && coming.meets(gained) {
		Region{m}.gained(first)
	}
	m.Captures().gained(gained, &before)
	m.Transfer.settleTaken()
	if now := m.Transfer.held(); now != before {
		m.Transfer.strangers.Store(true)
		for i := range before {
			before[i] ^= now[i]
		}
		if m.feed != nil && m.Transfer.KeysIn(&before) > 0 {
			m.feed.moved = true
		}
	}
}

// held returns the slots that the group serves or has sealed.
func (tr *Transfer) held() SlotSet {
	set := *tr.m.owned
	if tr.sealed != nil {
		for i := range set {
			set[i] |= tr.sealed[i]
		}
	}
	return set
}

// Limit returns the step that sets one threshold of the compact encodings, by
// the name of its directive.
func Limit(name string, value int) Op {
	return Op{Cmd: writeNamed("#LIMIT"), Slot: -1,
		Args: [][]byte{[]byte("#limit"), []byte(name), strconv.AppendInt(nil, int64(value), 10)}}
}

func limit(c *frame) {
	n, err := strconv.Atoi(string(c.Args[2]))
	if p := c.m.Transfer.LimitNamed(string(c.Args[1])); p != nil && err == nil {
		*p = n
	}
}

// PackedThreshold names the threshold that DEBUG QUICKLIST-PACKED-THRESHOLD
// sets. There is no directive for it.
const PackedThreshold = "quicklist-packed-threshold"

// LimitNamed returns the threshold of a directive, or nil.
func (tr *Transfer) LimitNamed(name string) *int {
	l := &tr.m.ks.Limits
	switch name {
	case "hash-max-listpack-entries":
		return &l.HashMaxListpackEntries
	case "hash-max-listpack-value":
		return &l.HashMaxListpackValue
	case "list-max-listpack-size":
		return &l.ListMaxListpackSize
	case "list-compress-depth":
		return &l.ListCompressDepth
	case "set-max-intset-entries":
		return &l.SetMaxIntsetEntries
	case "zset-max-listpack-entries":
		return &l.ZsetMaxListpackEntries
	case "zset-max-listpack-value":
		return &l.ZsetMaxListpackValue
	case "stream-node-max-bytes":
		return &l.StreamNodeMaxBytes
	case "stream-node-max-entries":
		return &l.StreamNodeMaxEntries
	case "hll-sparse-max-bytes":
		return &l.HLLSparseMaxBytes
	case PackedThreshold:
		return &l.ListPlainFrom
	case "proto-max-bulk-len":
		return &l.ProtoMaxBulkLen
	}
	return nil
}

// replyOK is the handler of an internal command that only the transaction around it interprets.
func replyOK(c *WriteCall) { c.OK() }

// Configures reports whether the batch only sets the shard's slots or thresholds.
func (u *Unit) Configures() bool {
	other := func(op Op) bool { return op.Cmd == nil || op.Cmd.Name != "#OWN" && op.Cmd.Name != "#LIMIT" }
	return len(u.Ops) > 0 && !slices.ContainsFunc(u.Ops, other)
}
