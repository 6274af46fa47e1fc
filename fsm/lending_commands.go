package fsm

import (
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// After a cross-shard transaction commits, its coordinating shard sends each other shard
// ("participant") a write-back with the changes to its keys. This file sends changes as commands,
// so that large values need not travel. They are in a "note": metadata encoded as a hidden key.
//
// A write-back can contain commands as well as values. The participant runs them once, in the entry
// that unlocks its keys, with the time and the feature level of the commit. It cannot refuse them,
// because the transaction has already committed. Instead, when it locked the keys, it told the
// coordinating shard what it would refuse, for example for lack of memory (Refusals). There are
// three sources of such commands:
//
//	lending_delegate.go  a client's commands on large values that the participant has not sent
//	lending_excerpts.go  the effects of pops and moves, which have run on parts of the values
//	lending_all_keys.go  FLUSHDB and the other commands that change every shard
//
// The alternative was to run a client's commands when the participant prepares, undo them, and run them
// again after the commit. The client would then not wait for the write-back. But the undo needs a copy
// of a string, and both runs must agree in every detail, or the client has been told a wrong result.
//
// These features depend on how a transaction commits:
//
//   - Change captures record the whole transaction at the commit, so the values of captured keys
//     never stay with the participant.
//   - Leases may end while their keys are locked, so leases and their attached keys are always
//     transferred (lease_lending.go).
//   - Other regions apply the transaction once they have a change to each of its slots. The commit
//     counts those slots before the commands run, so each write that a participant runs produces a
//     change, even if it is an empty one (region_tx_tags.go).
//   - Restore points, snapshots and recovery see an ordinary write-back, because the commands are a
//     note among its keys.
//   - Slot migration waits for key locks, which last until the commands have run.

// commandsName names the note. It holds the fields of conditions as uvarints, and then the
// commands. Each has its tag, RESP version, database and number of arguments as uvarints, the
// arguments with their lengths, and a byte for NoTouch.
const commandsName = "commands"

// sentCommand is a command in a write-back. If it has a tag, the participant produces the client's
// reply, which the tag identifies. If the tag is zero, the coordinating shard has already replied
// and raised the keyspace events.
type sentCommand struct {
	Op
	tag   uint64
	proto int
}

func (c *sentCommand) append(dst []byte) []byte {
	dst = wire.AppendNumbers(dst, c.tag, uint64(c.proto), uint64(c.DB), uint64(len(c.Args)))
	for _, arg := range c.Args {
		dst = wire.AppendBytes(dst, arg)
	}
	return wire.AppendBool(dst, c.NoTouch)
}

// eachSent decodes commands until the end of text, or until one is invalid.
func eachSent(text []byte, visit func(*sentCommand)) {
	for r := (wire.Reader{Rest: text}); len(r.Rest) > 0; {
		c := sentCommand{tag: r.Number(), proto: int(r.Number()), Op: Op{DB: int(r.Number()), Slot: -1}}
		for range r.Count() {
			c.Args = append(c.Args, r.Bytes())
		}
		if c.NoTouch = r.Bool(); r.Bad || len(c.Args) == 0 || c.DB < 0 || c.DB >= MostDatabases {
			return
		}
		if c.Cmd = lookupCommand(c.Args); c.Cmd == nil {
			c.Cmd = CommandOf(strings.ToUpper(string(c.Args[0]))) // Such as #SWITCH.
		}
		if c.Cmd == nil || !c.Cmd.ArityOK(len(c.Args)) {
			return
		}
		c.Cmd = c.Cmd.For(c.Args)
		visit(&c)
	}
}

// conditions is what the commands of a write-back may depend on, apart from their keys. The
// coordinating shard fixes these values at the commit, and the participant uses them instead of its
// own.
type conditions struct {
	now       int64
	level     rules.Level
	databases int
	room      int64 // The bytes that the participant could reserve when it locked; 0 is unlimited.
}

// splitCommands decodes the note.
func splitCommands(note []byte) (c conditions, commands []byte) {
	r := wire.Reader{Rest: note}
	c = conditions{int64(r.Number()), rules.Level(r.Number()), int(min(r.Number(), MostDatabases)), int64(r.Number())}
	return c, r.Rest
}

// repeat adds a command without a tag to the write-back of the participant with index lender. The
// command repeats there a change that the coordinating shard has made.
func (b *runningTx) repeat(lender, db int, args [][]byte) {
	b.commands[lender] = (&sentCommand{Op: Op{DB: db, Args: args, NoTouch: true}}).append(b.commands[lender])
}

// appendCommands adds the note to each write-back that has commands.
func (l *KeyLoans) appendCommands(b *runningTx, back [][]HeldKey) {
	for i, text := range b.commands {
		if len(text) > 0 {
			_, prepared := b.loans[i].Prepared()
			head := wire.AppendNumbers(nil, uint64(l.m.now), uint64(l.m.runs), uint64(l.m.Databases.number()), uint64(prepared.Room))
			back[i] = append(back[i], noteFor(&b.loans[i], commandsName, append(head, text...)))
		}
	}
}

// runSent runs the commands in a note, at the participant. Their keys are still locked, but the
// caller has restored their expiry. Each command with a tag adds that tag and its reply to reply.
func (l *KeyLoans) runSent(lo *lockSet, note []byte, reply *resp.Writer, seed *Rand) {
	m, nobody := l.m, &resp.Writer{Discard: true}
	now, runs, heard, tracker := m.now, m.runs, m.heard, m.tracker
	defer func() { m.now, m.runs, m.heard, m.tracker, l.returning = now, runs, heard, tracker, nil }()
	defer func(said int, ceiling int64) { m.Databases.said, m.ceiling = said, ceiling }(m.Databases.said, m.ceiling)
	fixed, note := splitCommands(note)
	m.now, m.runs, m.Databases.said, m.ceiling = fixed.now, fixed.level, fixed.databases, m.ceilingFor(fixed.room)
	l.returning = lo
	eachSent(note, func(c *sentCommand) {
		// heard enables keyspace events, and tracker invalidates client caches (CLIENT TRACKING).
		m.heard, m.tracker = heard && c.tag != 0, tracker
		// Delete the keys that had expired at the commit, even if the command only reads them. They
		// would reappear if this shard's clock is behind that of the coordinating shard.
		c.Uses(func(db int, key []byte, _ Use) {
			if e := m.ks.DB(db).Find(hashslot.Of(key), key); e != nil && l.expiresHere(e.ExpireAt()) {
				m.expire(db, hashslot.Of(key), key)
			}
		})
		if c.Cmd.Reach == NamedKeys {
			m.tracker = nil // It was notified when the keys were locked for writing.
		}
		if c.tag == 0 {
			m.runCmd(&c.Op, nobody, nil, seed)
		} else if c.Cmd.Write != nil || !reply.Discard {
			reply.Int(int64(c.tag))
			reply.Proto = c.proto
			m.runCmd(&c.Op, reply, nil, seed)
		}
	})
}

// committed reports whether the running command belongs to a write-back, and so cannot be refused.
func (m *Machine) committed() bool { return m.KeyLoans.returning != nil }

// restoreExpiry gives a locked key its expiry back. Locking moves the expiry from the keyspace into
// the lock, so that the key cannot expire during the transaction.
func (k *lockedKey) restoreExpiry(ks *keyspace.Keyspace) {
	if key := []byte(k.key); k.exists && k.expireAt != 0 {
		ks.SetExpire(k.db, hashslot.Of(key), key, k.expireAt)
	}
}
