package fsm

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// onceCommands defines ONCE, which makes retries idempotent. It runs a command and stores the reply
// under an ID that the client has chosen. A retry with the same ID and command gets that reply.
//
// The reply is stored in the hidden metadata database (keyspace.Aside), in the slot of the
// command's first key. It is thus in the shard that receives the retry, even after slot migration.
// Client sessions with numbered commands, as in the Raft dissertation, would need less memory, but
// a Redis client loses its session with its connection.
//
// The session checks the inner command (transport/once.go), and inserts the parameters for the
// state machine after the ID. The second form is a transaction, where n counts a command's words:
//
//	ONCE id #proto:ttl:memory:owner command [arg ...]
//	ONCE id #proto:ttl:memory:owner EXEC n command [arg ...] n command [arg ...]
var onceCommands = []*Command{
	{Write: onWrite(once), Needs: wrappedNeeds, Level: rules.Once, Spec: command.Spec{
		Name: "ONCE", Arity: -3, Flags: command.Write | command.NoScript | command.MovableKeys, ACL: command.Transaction,
		Keys:    []command.KeySpec{{Flags: command.KeyRW | command.KeyAccess | command.KeyUpdate | command.KeyIncomplete, Pos: 3, Step: 1}},
		Extract: onceKeys,
		Group:   "transactions", Since: "0.5.0", Complexity: "That of the command, and O(N) where N is the size of its reply",
		Syntax:  "id command [arg ...]",
		Summary: "Executes a write command at most once. A retry with the same ID returns the original reply.",
		Differs: "This command is specific to Quorate, and was added in release 0.5.0. " +
			"`ONCE id MULTI` starts a transaction whose `EXEC` runs only once. See [Safe " +
			"retries](clients.md#safe-retries).",
	}},
}

// OnceHead returns the argument that sessions insert after the ID. It holds the client's RESP
// version, the reply's TTL in milliseconds, the limit in bytes for the user's stored replies, and a
// hash of the user name. Each user has a separate namespace of IDs.
func OnceHead(proto int, ttl, memory int64, user string) []byte {
	sum := sha256.Sum256([]byte(user))
	b := strconv.AppendInt([]byte{'#'}, int64(proto), 10)
	b = strconv.AppendInt(append(b, ':'), ttl, 10)
	b = strconv.AppendInt(append(b, ':'), memory, 10)
	return hex.AppendEncode(append(b, ':'), sum[:onceOwner])
}

const onceHeadPrefix = '#'

// Errors of ONCE.
const (
	errOnceReused     = "ERR this ID stands for another command: each needs one of its own"
	errOnceFull       = "ONCEFULL all that quorate-once-memory allows a user is taken by replies that are kept: nothing was executed. quorate-once-ttl says how long they are"
	errOnceTooLong    = "ONCEDONE the command was executed, and its reply was too long to be kept: it had "
	errOnceCrossShard = "ERR ONCE needs keys of one shard: nothing was executed"
	errOnceCommand    = "ERR ONCE takes commands that write, and MULTI"
)

const (
	maxOnceID    = 256     // bytes
	maxOnceReply = 1 << 20 // bytes of the longest reply that is stored
	onceOwner    = 8       // bytes of the hash of a user name
)

// onceRequest holds the parsed arguments of ONCE.
type onceRequest struct {
	id          []byte
	proto       int
	ttl, memory int64
	owner       uint64
	commands    [][][]byte // The words of each command, including its name.
	exec        bool
}

// parseOnce parses the arguments in the form that sessions produce.
func parseOnce(args [][]byte) (o onceRequest, ok bool) {
	if len(args) < 4 || len(args[2]) == 0 || args[2][0] != onceHeadPrefix {
		return o, false
	}
	field, rest := []byte(nil), args[2][1:]
	var n [3]int64
	for i := range n {
		if field, rest, ok = bytes.Cut(rest, []byte{':'}); !ok {
			return o, false
		}
		if n[i], ok = keyspace.ParseInt(field); !ok || n[i] < 0 {
			return o, false
		}
	}
	owner, err := strconv.ParseUint(string(rest), 16, 64)
	if err != nil {
		return o, false
	}
	o = onceRequest{id: args[1], proto: int(n[0]), ttl: n[1], memory: n[2], owner: owner}
	o.commands, o.exec, _ = splitWrapped(args[3:])
	return o, len(o.commands) > 0
}

// onceKeys returns the key positions of the wrapped commands, with or without the result of
// OnceHead among the arguments.
func onceKeys(args [][]byte) (keys []int, ok bool) {
	at := 2
	if len(args) > 3 && len(args[2]) > 0 && args[2][0] == onceHeadPrefix {
		at = 3
	}
	if at == 2 && call.IsWord(args[at], "EXEC") {
		return nil, false
	}
	return appendWrappedKeys(nil, args, at, func(c *Command) bool { return c.Name != "ONCE" })
}

// wellFormed reports whether ONCE can run all the commands. Unlike onceKeys, whose result is fixed by
// earlier feature levels, it accepts a script with numkeys 0.
func (o *onceRequest) wellFormed() bool {
	ops := wrappedOps(o.commands, 0)
	for i := range ops {
		op := &ops[i]
		_, valid := op.Cmd.AppendKeys(nil, op.Args)
		keyless := (op.Cmd.RunsScript() || op.ReadsByScript()) && string(op.Args[2]) == "0"
		if !valid && !keyless || len(op.Cmd.Sub) > 0 || Wraps(op.Cmd) {
			return false
		}
	}
	return ops != nil
}

// once implements ONCE id command [arg ...]. Reply: that of the command.
func once(c *frame) {
	c.PropagateNothing() // The wrapped commands propagate their own effects.
	o, ok := parseOnce(c.Args)
	keys, known := onceKeys(c.Args)
	known = known || c.Rules().Has(rules.OnceKeylessScripts) && o.wellFormed()
	if !ok || !known || len(keys) == 0 || len(o.id) == 0 || len(o.id) > maxOnceID {
		c.Error(call.ErrSyntax) // Sessions report more specific errors.
		return
	}
	// Each key must be in this shard, or have been sent here for a cross-shard transaction
	// ("borrowed"). Sent keys are looked up by database, so a key that is not found in the client's
	// database causes a second check of all keys, each in the database in which it is used.
	for _, k := range keys {
		borrowed := c.Rules().Has(rules.OnceAcross) && c.m.KeyLoans.step.has(c.DB, c.Args[k])
		if !borrowed && !c.m.serves(int(hashslot.Of(c.Args[k]))) {
			if ops, ok := (&Op{Cmd: lookupCommand(c.Args), Args: c.Args, DB: c.DB}).Wrapped(); ok && c.Rules().Has(rules.OnceDatabases) && c.m.hasDeclared(ops) {
				break // The key is in another database.
			}
			c.Error(errOnceCrossShard)
			return
		}
	}
	slot := hashslot.Of(c.Args[keys[0]])
	name := replyKey(slot, &o)
	sum := o.digest(c.DB)
	if e := c.Visit(keyspace.Aside, slot, name); e != nil {
		o.replyStored(c, e.Str(nil), sum)
		return
	}
	if c.m.ks.DB(keyspace.Aside).UsedBy(o.owner) >= o.memory {
		c.Error(errOnceFull)
		return
	}
	// Storing the reply takes memory. If the process has almost none left (see DenyGrowth), refuse
	// even a command that needs none itself.
	cannotKeep := c.m.exhausted && !c.m.cannotRefuse()
	for _, args := range o.commands {
		if cmd := lookupCommand(args).For(args); cannotKeep || c.m.refuses(&Op{Cmd: cmd, Args: args, DB: c.DB}) {
			c.Error(errOOM)
			return
		}
	}
	before, reply, status := c.m.changes(), newOnceReply(c, o.proto), Answered
	if o.exec {
		reply.Array(len(o.commands))
	}
	for _, args := range o.commands {
		status = runCarried(c, args, &reply.Writer)
	}
	if c.m.savepoint != nil && c.m.savepoint.wanted.any() {
		return // The operation will be rolled back.
	}
	reply.passTo(c.Writer)
	if !o.exec && !reply.huge && len(reply.Buf) > 0 && reply.Buf[0] == '-' && c.m.changes() == before {
		c.status = status
		return // An error without an effect is not stored, because a retry may succeed.
	}
	storeHidden(c.m, slot, name, append(sum, reply.kept()...), c.Time+max(1, min(o.ttl, math.MaxInt64-c.Time)))
}

// replyKey returns the hidden key under which the reply is stored in a slot.
func replyKey(slot uint16, o *onceRequest) []byte {
	return keyspace.AsideKey(hashslot.Tag(slot), o.owner, o.id)
}

// onceName returns the hidden key for the reply to ONCE, or nil if the arguments are invalid or
// have no key. A cross-shard transaction must lock that key too.
func onceName(args [][]byte) []byte {
	o, ok := parseOnce(args)
	keys, _ := onceKeys(args)
	if !ok || len(keys) == 0 {
		return nil
	}
	return replyKey(hashslot.Of(args[keys[0]]), &o)
}

// digest returns a hash of the database and the commands, which detects the reuse of an ID. It
// omits the lease token of FENCE, because a client may acquire its lease again before it retries.
//
// It is the same for a command and for a transaction of only that command. A client that uses one
// ID for both gets the stored reply in the form of the first. The hash cannot change, because
// stored replies outlive upgrades and are replicated to regions that run earlier releases.
func (o *onceRequest) digest(db int) []byte {
	h := sha256.New()
	var n [8]byte
	word := func(b []byte) {
		binary.BigEndian.PutUint64(n[:], uint64(len(b)))
		h.Write(n[:])
		h.Write(b)
	}
	word(strconv.AppendInt(nil, int64(db), 10))
	for _, args := range o.commands {
		word(strconv.AppendInt(nil, int64(len(args)), 10))
		for i, a := range args {
			if i != 2 || !call.IsWord(args[0], "FENCE") { // A retry may have a later token.
				word(a)
			}
		}
	}
	return h.Sum(nil)[:onceSum]
}

// A stored record consists of onceSum bytes of digest, the RESP version, and the reply. If the
// reply is too long, the record has only its length.
const (
	onceSum  = 16
	onceLong = 'L' // Replaces the version if only the length is stored.
)

// replyStored writes the reply in the record b, or an error if its digest differs from sum.
//
// If the retry uses another RESP version, the reply can differ from the command's own in that
// version. A RESP2 reply is sent unchanged, and resp.Downgrade converts a RESP3 reply.
func (o *onceRequest) replyStored(c *frame, b, sum []byte) {
	switch {
	case len(b) <= onceSum || !bytes.Equal(b[:onceSum], sum):
		c.Error(errOnceReused)
	case b[onceSum] == onceLong:
		c.Error(errOnceTooLong + string(b[onceSum+1:]) + " bytes")
	case b[onceSum] == '3' && o.proto < 3:
		c.Raw(resp.Downgrade(nil, b[onceSum+1:]))
	default:
		c.Raw(b[onceSum+1:])
	}
}

// storeHidden stores a string in the hidden metadata database, with an expiry in Unix ms.
func storeHidden(m *Machine, slot uint16, name, b []byte, until int64) {
	aside := keyspace.Aside
	if m.savepoint != nil {
		m.savepoint.keys.Save(m.ks, aside, slot, name)
	}
	m.ks.Set(aside, slot, name, keyspace.NewRawString(b), false)
	m.ks.SetExpire(aside, slot, name, until)
	m.mix(name)
	Region{m}.noteAside(name)
	if m.Transfer.outgoing != nil {
		m.Transfer.outgoing.changed(aside, name)
	}
}
