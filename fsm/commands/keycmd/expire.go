package keycmd

import (
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/internal/expiry"
)

// expireCommands read and change the expiry of keys.
var expireCommands = []*call.Command{
	{Write: expire, Log: logExpire, Mutations: expiry.Mutations, Grows: true, Spec: command.Spec{
		Name: "EXPIRE", Arity: -3, Flags: command.Write | command.Fast, ACL: command.Keyspace,
		Keys:  command.FirstArg(command.KeyRW | command.KeyUpdate),
		Group: "generic", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "key seconds [NX | XX | GT | LT]",
		Summary: "Sets the expiry of a key to a number of seconds from now.",
	}},
	{Write: expireat, Mutations: expiry.Mutations, Grows: true, Spec: command.Spec{
		Name: "EXPIREAT", Arity: -3, Flags: command.Write | command.Fast, ACL: command.Keyspace,
		Keys:  command.FirstArg(command.KeyRW | command.KeyUpdate),
		Group: "generic", Since: "1.2.0", Complexity: "O(1)",
		Syntax:  "key unix-time-seconds [NX | XX | GT | LT]",
		Summary: "Sets the expiry of a key to a Unix time in seconds.",
	}},
	{Write: pexpire, Log: logExpire, Mutations: expiry.Mutations, Grows: true, Spec: command.Spec{
		Name: "PEXPIRE", Arity: -3, Flags: command.Write | command.Fast, ACL: command.Keyspace,
		Keys:  command.FirstArg(command.KeyRW | command.KeyUpdate),
		Group: "generic", Since: "2.6.0", Complexity: "O(1)",
		Syntax:  "key milliseconds [NX | XX | GT | LT]",
		Summary: "Sets the expiry of a key to a number of milliseconds from now.",
	}},
	{Write: pexpireat, Mutations: expiry.Mutations, Grows: true, Spec: command.Spec{
		Name: "PEXPIREAT", Arity: -3, Flags: command.Write | command.Fast, ACL: command.Keyspace,
		Keys:  command.FirstArg(command.KeyRW | command.KeyUpdate),
		Group: "generic", Since: "2.6.0", Complexity: "O(1)",
		Syntax:  "key unix-time-milliseconds [NX | XX | GT | LT]",
		Summary: "Sets the expiry of a key to a Unix time in milliseconds.",
	}},
	{Read: expiretime, Touch: call.NeverTouches, IgnoresValues: true, Spec: command.Spec{
		Name: "EXPIRETIME", Arity: 2, Flags: command.ReadOnly | command.Fast, ACL: command.Keyspace,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "generic", Since: "7.0.0", Complexity: "O(1)",
		Syntax:  "key",
		Summary: "Returns the Unix time in seconds at which a key expires.",
	}},
	{Read: pexpiretime, Touch: call.NeverTouches, IgnoresValues: true, Spec: command.Spec{
		Name: "PEXPIRETIME", Arity: 2, Flags: command.ReadOnly | command.Fast, ACL: command.Keyspace,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "generic", Since: "7.0.0", Complexity: "O(1)",
		Syntax:  "key",
		Summary: "Returns the Unix time in milliseconds at which a key expires.",
	}},
	{Read: ttl, Touch: call.NeverTouches, IgnoresValues: true, Spec: command.Spec{
		Name: "TTL", Arity: 2, Flags: command.ReadOnly | command.Fast, ACL: command.Keyspace,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "generic", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "key",
		Summary: "Returns the seconds until a key expires.",
		Tips:    []string{"nondeterministic_output"},
	}},
	{Read: pttl, Touch: call.NeverTouches, IgnoresValues: true, Spec: command.Spec{
		Name: "PTTL", Arity: 2, Flags: command.ReadOnly | command.Fast, ACL: command.Keyspace,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "generic", Since: "2.6.0", Complexity: "O(1)",
		Syntax:  "key",
		Summary: "Returns the milliseconds until a key expires.",
		Tips:    []string{"nondeterministic_output"},
	}},
	{Write: persist, Mutations: expiry.Mutations, Spec: command.Spec{
		Name: "PERSIST", Arity: 2, Flags: command.Write | command.Fast, ACL: command.Keyspace,
		Keys:  command.FirstArg(command.KeyRW | command.KeyUpdate),
		Group: "generic", Since: "2.2.0", Complexity: "O(1)",
		Syntax:  "key",
		Summary: "Removes the expiry of a key.",
	}},
}

// expire implements EXPIRE key seconds [NX | XX | GT | LT].
func expire(c *call.WriteCall) { expireKey(c, "expire", true, c.Now()) }

// pexpire implements PEXPIRE key milliseconds [NX | XX | GT | LT].
func pexpire(c *call.WriteCall) { expireKey(c, "pexpire", false, c.Now()) }

// expireat implements EXPIREAT key unix-time-seconds [NX | XX | GT | LT].
func expireat(c *call.WriteCall) { expireKey(c, "expireat", true, 0) }

// pexpireat implements PEXPIREAT key unix-time-milliseconds [NX | XX | GT | LT].
func pexpireat(c *call.WriteCall) { expireKey(c, "pexpireat", false, 0) }

// expireKey implements EXPIRE and its variants. The time is relative to base (Unix ms). Reply: 1 if
// the expiry was set, or 0 if the key is missing or the condition was not met. An expiry in the
// past deletes the key.
//
// Source: Redis 7.0 docs for EXPIRE.
func expireKey(c *call.WriteCall, name string, seconds bool, base int64) {
	key := c.Args[1]
	cond, errText := expiry.ParseCondition(c.Args)
	if errText != "" {
		c.Error(errText)
		return
	}
	at, errText := expiry.Time(c.Args[2], seconds, base, name)
	if errText != "" {
		c.Error(errText)
		return
	}
	e := c.Modify(key)
	if e == nil || !cond.Allows(e.ExpireAt(), at) {
		c.Int(0)
		return
	}
	expiry.SetOrDelete(c, key, at, c.Args[3:])
	c.Int(1)
}

// logExpire turns EXPIRE and PEXPIRE into PEXPIREAT.
func logExpire(args [][]byte, now int64) [][]byte {
	if _, errText := expiry.ParseCondition(args); errText != "" {
		return args
	}
	at, errText := expiry.Time(args[2], call.IsWord(args[0], "EXPIRE"), now, "expire")
	if errText != "" {
		return args
	}
	out := append(make([][]byte, 0, len(args)), []byte("PEXPIREAT"), args[1], strconv.AppendInt(nil, at, 10))
	return append(out, args[3:]...)
}

// ttl implements TTL key. Reply: the remaining seconds, -1 if the key has no expiry, or -2 if it is
// missing.
func ttl(c *call.ReadCall) { replyExpiry(c, c.Now(), true) }

// pttl implements PTTL key; see ttl.
func pttl(c *call.ReadCall) { replyExpiry(c, c.Now(), false) }

// expiretime implements EXPIRETIME key; see ttl.
func expiretime(c *call.ReadCall) { replyExpiry(c, 0, true) }

// pexpiretime implements PEXPIRETIME key; see ttl.
func pexpiretime(c *call.ReadCall) { replyExpiry(c, 0, false) }

// replyExpiry replies with the key's expiry relative to base (Unix ms). Seconds are rounded to the
// nearest integer.
func replyExpiry(c *call.ReadCall, base int64, seconds bool) {
	e := c.Inspect(c.Args[1])
	if e == nil {
		c.Int(-2)
		return
	}
	at := e.ExpireAt()
	if at == 0 {
		c.Int(-1)
		return
	}
	left := at - base
	if seconds {
		left = int64((uint64(left) + 500) / 1000) // left is positive. The sum may overflow int64.
	}
	c.Int(left)
}

// persist implements PERSIST key. Reply: 1 if the key had an expiry, else 0.
func persist(c *call.WriteCall) {
	key := c.Args[1]
	if c.Modify(key) == nil || !c.Persist(key) {
		c.Int(0)
		return
	}
	c.Changed('g', "persist", key)
	c.Int(1)
}
