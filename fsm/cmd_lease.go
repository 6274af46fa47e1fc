package fsm

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/internal/lease"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file implements the LEASE commands, which give clients locks that expire unless they are
// renewed. A lease is a string key whose value names the holder. Its mark, a key in the hidden
// metadata database (keyspace.Aside), has its deadline and its fencing token. The token rises with
// each acquisition, so that FENCE can reject an earlier holder. Keys that were written with FENCE
// ATTACH are deleted with the lease. lease.go explains the design.
//
// A client that waits for a lease can repeat its ACQUIRE with RESUME before the wait times out, and
// keeps its place in the queue (wait_resume.go).

const (
	leaseRelease = "0.7.0"
	leaseDiffers = "This command is specific to Quorate. See [Leases and fencing](leases.md)."
	leaseWrites  = command.Write | command.NoScript | command.NoMulti
)

func leaseKey(flags command.KeyFlags) []command.KeySpec {
	return []command.KeySpec{{Flags: flags, Pos: 2, Step: 1}}
}

var acquireCommand = &Command{
	Write: onWrite(acquireLease), Level: rules.Leases, Wait: acquireWait,
	Blocks:  func(args [][]byte) bool { return len(args) > 5 },
	Options: []call.Option{{Word: "RESUME", From: 7, Level: rules.ResumedWaits}},
	Spec: command.Spec{
		Name: "ACQUIRE", Arity: -5, Flags: leaseWrites | command.DenyOOM | command.Blocking, ACL: command.Keyspace,
		Keys:  leaseKey(command.KeyRW | command.KeyInsert),
		Group: "generic", Since: leaseRelease, Complexity: "O(log N) where N is the number of leases",
		Syntax:  "key holder ttl-ms [WAIT timeout-ms [RESUME]]",
		Summary: "Acquires a lease if its key does not exist, and returns a fencing token.",
	},
}

var leaseCommands = []*Command{{Level: rules.Leases, Spec: command.Spec{
	Name: "LEASE", Arity: -2, Group: "generic", Since: leaseRelease, Complexity: "Depends on subcommand.",
	Summary: "A container for lease commands.", Differs: leaseDiffers,
}, Sub: []*Command{
	acquireCommand,
	{Write: onWrite(renewLease), Level: rules.Leases, KeepsKeys: true, Spec: command.Spec{
		Name: "RENEW", Arity: 4, Flags: leaseWrites | command.Fast, ACL: command.Keyspace,
		Keys:  leaseKey(command.KeyRW | command.KeyUpdate),
		Group: "generic", Since: leaseRelease, Complexity: "O(log N) where N is the number of leases",
		Syntax:  "key token",
		Summary: "Resets the remaining time of a lease to its full TTL.",
	}},
	{Write: onWrite(releaseLease), Level: rules.Leases, Adds: releasedKey, Spec: command.Spec{
		Name: "RELEASE", Arity: 4, Flags: leaseWrites, ACL: command.Keyspace,
		Keys:  leaseKey(command.KeyRW | command.KeyDelete),
		Group: "generic", Since: leaseRelease, Complexity: "O(N log N) where N is the number of attached keys",
		Syntax:  "key token",
		Summary: "Ends a lease and deletes its attached keys.",
	}},
	{Read: onRead(leaseInfo), Level: rules.Leases, Metadata: leaseMarkOf, Spec: command.Spec{
		Name: "INFO", Arity: 3, Flags: command.ReadOnly | command.NoScript | command.Fast, ACL: command.Keyspace,
		Keys:  leaseKey(command.KeyRO | command.KeyAccess),
		Group: "generic", Since: leaseRelease, Complexity: "O(1)", Tips: []string{"nondeterministic_output"},
		Syntax:  "key",
		Summary: "Returns the holder, token and remaining time of a lease.",
	}},
	{Read: leaseHelp, Level: rules.Leases, Spec: command.Spec{
		Name: "HELP", Arity: 2, Flags: command.Loading | command.Stale, ACL: command.Keyspace,
		Group: "generic", Since: leaseRelease, Complexity: "O(1)",
		Summary: "Describes the subcommands.",
	}},
}}}

const (
	errLeaseLost   = "LEASELOST the lease has ended: nothing was executed"
	errLeaseToken  = "ERR invalid lease token: use the integer that LEASE ACQUIRE returned"
	errLeaseWait   = "ERR invalid WAIT timeout: use a number of milliseconds, or 0 to wait without limit"
	errLeaseResume = "ERR cannot use RESUME with an empty holder: use a name that is unique to this client"
	errLeaseShared = "ERR all regions write this key, but a lease and its attached keys need one primary region: assign it with REGIONS HOME"
)

// AcquiresLease reports whether the operation is LEASE ACQUIRE.
func (o *Op) AcquiresLease() bool { return o.Cmd == acquireCommand }

// parseAcquire reads the arguments of LEASE ACQUIRE, or writes the error. If the command must not
// block, w has no keys.
func parseAcquire(c *ReadCall) (ttl int64, w Wait, ok bool) {
	if ttl, ok = keyspace.ParseInt(c.Args[4]); !ok || ttl < lease.MinTTL || ttl > lease.MaxTTL {
		c.Error(fmt.Sprintf("ERR invalid lease TTL %.40q: use %d to %d milliseconds", c.Args[4], lease.MinTTL, lease.MaxTTL))
		return 0, w, false
	}
	if len(c.Args) == 5 {
		return ttl, w, true
	}
	resume := len(c.Args) == 8 && call.IsWord(c.Args[7], "RESUME")
	if len(c.Args) != 7 && !resume || !call.IsWord(c.Args[5], "WAIT") {
		c.Error(call.ErrSyntax)
		return 0, w, false
	}
	timeout, ok := keyspace.ParseInt(c.Args[6])
	if !ok || timeout < 0 || timeout > math.MaxInt64-c.Now() {
		c.Error(errLeaseWait)
		return 0, w, false
	}
	w = Wait{Absent: true, Keys: c.Args[2:3], Timeout: timeout}
	if !resume {
		return ttl, w, true
	}
	if w.Resume = string(c.Args[3]); w.Resume == "" {
		c.Error(errLeaseResume)
		return 0, Wait{}, false
	}
	e := c.Peek(c.Args[2])
	if e != nil && e.Kind() == keyspace.KindString && string(e.Str(nil)) == w.Resume {
		// RESUME repeats an earlier wait of this holder, which already has the lease. Do not block.
		return ttl, Wait{}, true
	}
	return ttl, w, true
}

func acquireWait(c *ReadCall) (Wait, bool) {
	_, w, ok := parseAcquire(c)
	return w, ok && w.Absent && frameOf(c).m.Leases().writer(c.Args[2]) == ThisRegion
}

// ownsLeaseKey writes an error unless this region alone writes a key.
func (c *frame) ownsLeaseKey(key []byte) bool {
	switch c.m.Leases().writer(key) {
	case Everybody:
		c.Error(errLeaseShared)
	case OtherRegion:
		c.decline(WrongRegion, errOtherHome)
	case ThisRegion:
		return true
	}
	return false
}

// acquireLease implements LEASE ACQUIRE key holder ttl-ms [WAIT timeout-ms [RESUME]].
func acquireLease(c *frame) {
	l, key := c.m.Leases(), c.Args[2]
	ttl, wait, ok := parseAcquire(&c.ReadCall)
	if !ok || !c.ownsLeaseKey(key) {
		return
	}
	slot := hashslot.Of(key)
	if c.Visit(c.DB, slot, key) != nil {
		if !wait.Absent || !c.Block(wait) {
			c.Null()
		}
		return
	}
	c.PutString(key, c.Args[3], false)
	c.Changed('$', "set", key)
	// Leases.endEntry sets the deadline.
	mark := lease.Mark{Kind: lease.Held, Token: l.nextToken(slot), TTL: ttl}
	hiddenKeys{l.m}.set(markName(c.DB, key), mark.Append(nil))
	c.Propagate(wordSet, key, c.Args[3])
	c.m.Stats.LeasesGranted.Add(1)
	c.Int(mark.Token)
}

// nextToken returns a token above all earlier ones of a slot. The leases of a hash slot share one
// counter, the "last token", which is a hidden key that outlives them. A token is at least ten
// times the log's time, so that tokens normally keep rising even after a restore has lost the last
// one.
func (l Leases) nextToken(slot uint16) int64 { return l.takeToken(slot, l.m.now) }

const tokensPerMillisecond = 10

// takeToken uses up a token that stands for the given time or a later one. If several regions
// write, each stores its last token under its own key. With a shared key, the latest write would
// win, and it need not have the highest token.
func (l Leases) takeToken(slot uint16, ms int64) int64 {
	own, token := 0, max(l.lastToken(slot)+1, tokensPerMillisecond*ms)
	if s := l.m.region.state; s != nil {
		own = s.Life.Region()
	}
	hiddenKeys{l.m}.set(lease.TokenName(slot, own), strconv.AppendInt(nil, token, 10))
	return token
}

// lastToken returns the highest token of a slot, or zero.
func (l Leases) lastToken(slot uint16) (token int64) {
	writers := 1
	if l.m.region.state != nil {
		writers = stamp.Regions
	}
	for writer := range writers {
		e := l.m.ks.DB(keyspace.Aside).Find(slot, lease.TokenName(slot, writer))
		if e != nil && e.Kind() == keyspace.KindString {
			last, _ := keyspace.ParseInt(e.Str(nil))
			token = max(token, last)
		}
	}
	return token
}

// Occupied reports whether a slot holds anything but the last tokens of its leases and the catalog
// of search indexes and change captures. A request to unassign only empty slots uses it: those two
// hidden records do not make a slot count as having keys.
func (tr *Transfer) Occupied(slot uint16) bool {
	ks := tr.m.ks
	if ks.HeldInSlot(slot) == 0 {
		return false
	}
	hidden := ks.DB(keyspace.Aside).Slot(slot)
	for i := range hidden.Len() {
		if name := hidden.At(i).Key(); !lease.IsTokenName([]byte(name)) && name != string(catalogKey) {
			return true
		}
	}
	return ks.KeysInSlot(slot) > 0
}

// heldLease returns the lease that RENEW or RELEASE names, or nil if the token is not valid. After
// writing an error, it returns false.
func (c *frame) heldLease() (*lease.Record, bool) {
	token, ok := keyspace.ParseInt(c.Args[3])
	if !ok {
		c.Error(errLeaseToken)
		return nil, false
	}
	if r := c.m.leases.index.Find(c.DB, c.Args[2]); r != nil && r.IsLease() && r.Token == token {
		return r, true
	}
	return nil, true
}

// renewLease implements LEASE RENEW key token.
func renewLease(c *frame) {
	switch r, ok := c.heldLease(); {
	case !ok || !c.ownsLeaseKey(c.Args[2]):
	case r == nil:
		c.Error(errLeaseLost)
	default:
		c.m.Leases().restart(r)
		c.OK()
	}
}

// releaseLease implements LEASE RELEASE key token.
func releaseLease(c *frame) {
	switch r, ok := c.heldLease(); {
	case !ok:
	case r == nil:
		c.Int(0)
	default:
		c.PropagateNothing()
		c.m.Leases().delete(r.Key, 'g', "del")
		c.Int(1)
	}
}

// releasedKey names the key that LEASE RELEASE deletes, so that the first client that waits for the
// lease can be served in the same log entry (wait_ahead.go).
func releasedKey(args [][]byte) call.Added { return call.Added{Frees: args[2:3]} }

func leaseMarkOf(db int, args [][]byte) []byte { return markName(db, args[2]) }

// leaseInfo implements LEASE INFO key.
func leaseInfo(c *frame) {
	e := c.Inspect(c.Args[2])
	mark := c.m.Leases().summary(lease.Key{DB: c.DB, Name: string(c.Args[2])})
	if e == nil || e.Kind() != keyspace.KindString || !mark.IsLease() {
		c.Null()
		return
	}
	field := func(name string, value int64) {
		c.BulkString(name)
		c.Int(value)
	}
	c.Map(5)
	c.BulkString("holder")
	c.Bulk(e.Str(nil))
	field("token", mark.Token)
	field("ttl", mark.TTL)
	// Leases.summary has turned Deadline into the remaining time.
	field("left", mark.Deadline)
	field("attached", mark.Keys)
}

// leaseHelp implements LEASE HELP.
func leaseHelp(c *ReadCall) {
	subs := table.byName["LEASE"].Sub
	c.Array(1 + 2*len(subs))
	c.Simple("LEASE <subcommand> [<arg> [value] [opt] ...]. Subcommands are:")
	for _, sub := range subs {
		syntax := sub.Syntax
		if !c.Level().Has(rules.ResumedWaits) {
			syntax = strings.Replace(syntax, " [RESUME]", "", 1)
		}
		c.Simple(strings.TrimSpace(sub.Name + " " + syntax))
		c.Simple("    " + sub.Summary)
	}
}

// servedKeys returns the number of leases and attached keys over which this shard has authority.
// SWAPDB is refused while there are any.
func (l Leases) servedKeys() (n int) {
	for r := range l.index.All() {
		if l.decides(r.Key) {
			n++
		}
	}
	return n
}
