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

// onceCommands has ONCE, which runs a command and keeps its reply under an ID that the client has chosen: who sends both again, as he doesn't know whether the
// command ran, gets the first reply. So a retry is safe that would count twice else.
//
// What is kept lies aside of the databases (keyspace.Aside) in the slot of the command's first key, so that it is where the command goes,
// and moves with its slot. The other choice was a session for each client with numbered commands, as in the thesis on Raft: it needs less
// memory, but clients that lose no session, and there are none with this protocol.
//
// Sessions take the command apart to see what it does (transport/once.go), and put what the state machine has to know behind the ID:
//
//	ONCE id #proto:ttl:memory:owner command [arg ...]
//	ONCE id #proto:ttl:memory:owner EXEC n command [arg ...] n command [arg ...]     a transaction; n: words of each command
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

// OnceHead returns what sessions put behind the ID: the client's version of RESP, how long the reply is kept in ms, how many bytes all
// that is kept for its user may take, and who that is. IDs of others are others.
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
	errOnceOther   = "ERR this ID stands for another command: each needs one of its own"
	errOnceFull    = "ONCEFULL all that quorate-once-memory allows a user is taken by replies that are kept: nothing was executed. quorate-once-ttl says how long they are"
	errOnceTooLong = "ONCEDONE the command was executed, and its reply was too long to be kept: it had "
	errOnceFar     = "ERR ONCE needs keys of one shard: nothing was executed"
	errOnceCommand = "ERR ONCE takes commands that write, and MULTI"
)

const (
	maxOnceID    = 256     // bytes
	maxOnceReply = 1 << 20 // bytes that are kept of one
	onceOwner    = 8       // bytes that stand for a user
)

// onced is what a ONCE has been taken apart to.
type onced struct {
	id          []byte
	proto       int
	ttl, memory int64
	owner       uint64
	commands    [][][]byte // with their names
	exec        bool
}

// parseOnce reads the arguments as sessions put them together.
func parseOnce(args [][]byte) (o onced, ok bool) {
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
	o = onced{id: args[1], proto: int(n[0]), ttl: n[1], memory: n[2], owner: owner}
	o.commands, o.exec, _ = splitWrapped(args[3:])
	return o, len(o.commands) > 0
}

// onceKeys finds the keys of the commands that a ONCE carries, also in the form that clients send.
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
func (o *onced) wellFormed() bool {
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
	c.PropagateNothing() // the commands do, if they run
	o, ok := parseOnce(c.Args)
	keys, known := onceKeys(c.Args)
	known = known || c.Rules().Has(rules.OnceKeylessScripts) && o.wellFormed()
	if !ok || !known || len(keys) == 0 || len(o.id) == 0 || len(o.id) > maxOnceID {
		c.Error(call.ErrSyntax) // sessions say more
		return
	}
	for _, k := range keys {
		borrowed := c.Rules().Has(rules.OnceAcross) && c.m.KeyLoans.step.has(c.DB, c.Args[k])
		if !borrowed && !c.m.serves(int(hashslot.Of(c.Args[k]))) {
			if ops, ok := (&Op{Cmd: lookupCommand(c.Args), Args: c.Args, DB: c.DB}).Wrapped(); ok && c.Rules().Has(rules.OnceDatabases) && c.m.hasDeclared(ops) {
				break // The key is in another database.
			}
			c.Error(errOnceFar)
			return
		}
	}
	slot := hashslot.Of(c.Args[keys[0]])
	name := keptAs(slot, &o)
	sum := o.sum(c.DB)
	if e := c.Visit(keyspace.Aside, slot, name); e != nil {
		o.replyKept(c, e.Str(nil), sum)
		return
	}
	if c.m.ks.DB(keyspace.Aside).UsedBy(o.owner) >= o.memory {
		c.Error(errOnceFull)
		return
	}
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
		return // nothing has happened
	}
	reply.passTo(c.Writer)
	if !o.exec && !reply.huge && len(reply.Buf) > 0 && reply.Buf[0] == '-' && c.m.changes() == before {
		c.status = status
		return // nothing has happened: what was wrong may be right when it is sent again
	}
	keepAside(c.m, slot, name, append(sum, reply.kept()...), c.Time+max(1, min(o.ttl, math.MaxInt64-c.Time)))
}

// keptAs returns the name under which a reply is kept in a slot.
func keptAs(slot uint16, o *onced) []byte {
	return keyspace.AsideKey(hashslot.Tag(slot), o.owner, o.id)
}

// onceName returns the name under which the reply to a ONCE is kept: where its keys lie in several groups, that is one more key that it
// needs. nil: it has none.
func onceName(args [][]byte) []byte {
	o, ok := parseOnce(args)
	keys, _ := onceKeys(args)
	if !ok || len(keys) == 0 {
		return nil
	}
	return keptAs(hashslot.Of(args[keys[0]]), &o)
}

// sum returns what tells the commands from others.
func (o *onced) sum(db int) []byte {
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

// What is kept of a command: its sum, the version of RESP, and the reply, or its length if that is too long.
const (
	onceSum  = 16
	onceLong = 'L' // in the place of the version
)

// replyKept replies what was kept, if it is of the same commands.
func (o *onced) replyKept(c *frame, b, sum []byte) {
	switch {
	case len(b) <= onceSum || !bytes.Equal(b[:onceSum], sum):
		c.Error(errOnceOther)
	case b[onceSum] == onceLong:
		c.Error(errOnceTooLong + string(b[onceSum+1:]) + " bytes")
	case b[onceSum] == '3' && o.proto < 3:
		c.Raw(resp.Downgrade(nil, b[onceSum+1:]))
	default:
		c.Raw(b[onceSum+1:])
	}
}

// keepAside stores something aside until a time.
func keepAside(m *Machine, slot uint16, name, b []byte, until int64) {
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
