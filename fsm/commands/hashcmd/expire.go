package hashcmd

import (
	"math"
	"slices"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/internal/expiry"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// This file implements the expiry of single hash fields. To announce a change is to notify WATCH
// and raise its keyspace event. To propagate it is to emit the commands that append-only files,
// Redis replicas and secondary regions receive. Those have absolute times and no conditions, so
// that their result does not depend on when they run.

// fieldExpiryCommands read and change the expiry of fields. They follow Valkey 9.0 where it differs
// from Redis 7.4.
var fieldExpiryCommands = []*call.Command{
	expireCommand("HEXPIRE", "seconds", "Sets the expiry of fields of a hash to a number of seconds from now.", hexpire, logHexpire),
	expireCommand("HPEXPIRE", "milliseconds", "Sets the expiry of fields of a hash to a number of milliseconds from now.", hpexpire, logHexpire),
	expireCommand("HEXPIREAT", "unix-time-seconds", "Sets the expiry of fields of a hash to a Unix time in seconds.", hexpireat, nil),
	expireCommand("HPEXPIREAT", "unix-time-milliseconds", "Sets the expiry of fields of a hash to a Unix time in milliseconds.", hpexpireat, nil),
	ttlCommand("HTTL", "Returns the seconds until fields of a hash expire.", httl),
	ttlCommand("HPTTL", "Returns the milliseconds until fields of a hash expire.", hpttl),
	ttlCommand("HEXPIRETIME", "Returns the Unix times in seconds at which fields of a hash expire.", hexpiretime),
	ttlCommand("HPEXPIRETIME", "Returns the Unix times in milliseconds at which fields of a hash expire.", hpexpiretime),
	{Write: hpersist, Level: rules.FieldExpiry, Mutations: hpersistMutations, Spec: command.Spec{
		Name: "HPERSIST", Arity: -5, Flags: command.Write | command.Fast, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRW | command.KeyUpdate),
		Group: "hash", Since: "9.0.0", Complexity: "O(N) where N is the number of fields given",
		Syntax:  "key FIELDS numfields field [field ...]",
		Summary: "Removes the expiry of fields of a hash.",
	}},
}

func expireCommand(name, unit, summary string, write func(*call.WriteCall), log func([][]byte, int64) [][]byte) *call.Command {
	return &call.Command{ElementBytes: timedFieldBytes, Write: write, Log: log, Grows: true, Mutations: hpexpireatMutations, Level: rules.FieldExpiry, Spec: command.Spec{
		Name: name, Arity: -6, Flags: command.Write | command.Fast, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRW | command.KeyUpdate),
		Group: "hash", Since: "9.0.0", Complexity: "O(N) where N is the number of fields given",
		Syntax:  "key " + unit + " [NX | XX | GT | LT] FIELDS numfields field [field ...]",
		Summary: summary,
	}}
}

func ttlCommand(name, summary string, read func(*call.ReadCall)) *call.Command {
	return &call.Command{Read: read, Level: rules.FieldExpiry, Spec: command.Spec{
		Name: name, Arity: -5, Flags: command.ReadOnly | command.Fast, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "hash", Since: "9.0.0", Complexity: "O(N) where N is the number of fields given",
		Syntax:  "key FIELDS numfields field [field ...]",
		Summary: summary,
	}}
}

// findFields searches args for "FIELDS numfields", starting at the first option, args[from]. It
// returns the remaining arguments and the index of FIELDS. There must be argsPerField arguments for
// each field.
func findFields(args [][]byte, from, argsPerField int) (fields [][]byte, at int, errText string) {
	at = from
	for at < len(args)-1 && !call.IsWord(args[at], "FIELDS") {
		at++
	}
	if at >= len(args)-1 {
		return nil, at, errNumFields
	}
	n, ok := keyspace.ParseInt(args[at+1])
	if !ok {
		return nil, at, call.ErrNotInteger
	}
	fields = args[at+2:]
	if n <= 0 || n > math.MaxInt64/2 || n*int64(argsPerField) != int64(len(fields)) {
		return nil, at, errNumFields
	}
	return fields, at, ""
}

// fieldsLast returns the arguments with any options that follow the fields moved before FIELDS.
// Redis 8 accepts both orders. For the parameters, see findFields.
func fieldsLast(c *call.WriteCall, from, argsPerField int) [][]byte {
	args := c.Args
	_, at, errText := findFields(args, from, argsPerField)
	if errText == "" || at >= len(args)-1 || !c.Rules().Has(rules.Redis80) {
		return args
	}
	n, _ := keyspace.ParseInt(args[at+1])
	end := at + 2 + int(min(max(n, 0), int64(len(args))))*argsPerField
	// Any other word there is a surplus field, and keeps its error.
	if end >= len(args) || !slices.ContainsFunc(optionWords, func(word string) bool { return call.IsWord(args[end], word) }) {
		return args
	}
	return slices.Concat(args[:at], args[end:], args[at:end])
}

var optionWords = []string{"EX", "PX", "EXAT", "PXAT", "KEEPTTL", "PERSIST", "FNX", "FXX", "NX", "XX", "GT", "LT"}

// hexpire implements HEXPIRE key seconds [NX | XX | GT | LT] FIELDS numfields field [field ...].
func hexpire(c *call.WriteCall) { expireFields(c, "hexpire", true, c.Now()) }

// hpexpire implements HPEXPIRE, whose time is in milliseconds.
func hpexpire(c *call.WriteCall) { expireFields(c, "hpexpire", false, c.Now()) }

// hexpireat implements HEXPIREAT, whose time is a Unix time.
func hexpireat(c *call.WriteCall) { expireFields(c, "hexpireat", true, 0) }

// hpexpireat implements HPEXPIREAT, whose time is a Unix time in milliseconds.
func hpexpireat(c *call.WriteCall) { expireFields(c, "hpexpireat", false, 0) }

// parseHexpire parses the arguments of HEXPIRE and its variants. The time is relative to base.
func parseHexpire(args [][]byte, name string, seconds bool, base int64) (fields [][]byte, cond expiry.Condition, at int64, errText string) {
	fields, end, errText := findFields(args, 3, 1)
	if end < len(args)-1 {
		var wrong string
		if cond, wrong = expiry.ParseCondition(args[:end]); wrong != "" {
			return nil, cond, 0, wrong
		}
	}
	if errText != "" {
		return nil, cond, 0, errText
	}
	at, errText = fieldTimeArg(args[2], name, seconds, base)
	return fields, cond, at, errText
}

// fieldTimeArg is like expiry.Time, but rejects negative times.
func fieldTimeArg(arg []byte, name string, seconds bool, base int64) (at int64, errText string) {
	if n, ok := keyspace.ParseInt(arg); ok && n < 0 {
		return 0, call.ErrExpireTime(name)
	}
	return expiry.Time(arg, seconds, base, name)
}

// expireFields implements HEXPIRE and its variants. Reply for each field: 1 if the expiry was set,
// 2 if it has passed and the field was deleted, 0 if the condition was not met, or -2 if the field
// is missing.
//
// Source: Valkey 9.0 docs for HEXPIRE.
func expireFields(c *call.WriteCall, name string, seconds bool, base int64) {
	fields, cond, at, errText := parseHexpire(fieldsLast(c, 3, 1), name, seconds, base)
	if errText != "" {
		c.Error(errText)
		return
	}
	key := c.Args[1]
	e, ok := c.ModifyKind(key, keyspace.KindHash)
	if !ok {
		return
	}
	c.Array(len(fields))
	if e == nil {
		for range fields {
			c.Int(-2)
		}
		return
	}
	at = c.FieldExpiry(at)
	h, past := e.Hash(), c.Passed(at)
	var changed [][]byte
	for _, field := range fields {
		switch {
		case !h.Has(field):
			c.Int(-2)
			continue
		case !cond.Allows(h.ExpireAt(field), at):
			c.Int(0)
			continue
		case past:
			h.Delete(field)
			c.Int(2)
		default:
			h.SetExpire(field, max(at, 1))
			c.Int(1)
		}
		changed = append(changed, field)
	}
	announceExpiry(c, key, h, changed, at)
}

// announceExpiry announces and propagates the new expiry of fields, or their deletion if that time
// has passed.
func announceExpiry(c *call.WriteCall, key []byte, h *keyspace.Hash, changed [][]byte, at int64) {
	switch {
	case len(changed) == 0:
		return
	case c.Passed(at):
		c.Shard().Stats.ExpiredFields.Add(int64(len(changed)))
		c.Propagate(append([][]byte{[]byte("HDEL"), key}, changed...)...)
		c.Shrunk('h', "hexpired", key, h.Len())
	default:
		c.PropagateFieldExpiry(key, at, changed...)
		c.Changed('h', "hexpire", key)
	}
	c.AddChanges(len(changed) - 1)
}

var wordFields = []byte("FIELDS")

// logHexpire turns HEXPIRE and HPEXPIRE into HPEXPIREAT.
func logHexpire(args [][]byte, now int64) [][]byte {
	_, _, at, errText := parseHexpire(args, "hexpire", call.IsWord(args[0], "HEXPIRE"), now)
	if errText != "" {
		return args
	}
	out := append(make([][]byte, 0, len(args)), []byte("HPEXPIREAT"), args[1], strconv.AppendInt(nil, at, 10))
	return append(out, args[3:]...)
}

// hpersist implements HPERSIST key FIELDS numfields field [field ...]. Reply for each field: 1 if
// its expiry was removed, -1 if it had none, or -2 if the field is missing.
func hpersist(c *call.WriteCall) {
	key, e, fields, ok := beginFieldReplies(c)
	if !ok {
		return
	}
	var changed [][]byte
	for _, field := range fields {
		switch {
		case e == nil || !e.Hash().Has(field):
			c.Int(-2)
		case e.Hash().ExpireAt(field) == 0:
			c.Int(-1)
		default:
			e.Hash().SetExpire(field, 0)
			changed = append(changed, field)
			c.Int(1)
		}
	}
	announcePersist(c, key, changed)
}

// announcePersist announces and propagates that fields no longer expire.
func announcePersist(c *call.WriteCall, key []byte, changed [][]byte) {
	if len(changed) == 0 {
		return
	}
	if c.Propagating() {
		effect := [][]byte{[]byte("HPERSIST"), key, wordFields, strconv.AppendInt(nil, int64(len(changed)), 10)}
		c.Propagate(append(effect, changed...)...)
	}
	c.Changed('h', "hpersist", key)
	c.AddChanges(len(changed) - 1)
}

// beginFieldReplies parses a command without options, looks up its hash, and starts a reply array
// with one element per field. e is nil if the key is missing. It returns false if it has written an
// error.
func beginFieldReplies(c *call.WriteCall) (key []byte, e *keyspace.Entry, fields [][]byte, ok bool) {
	fields, errText := fieldsAfterKey(&c.ReadCall, errNumFields)
	if errText != "" {
		c.Error(errText)
		return nil, nil, nil, false
	}
	key = c.Args[1]
	if e, ok = c.ModifyKind(key, keyspace.KindHash); ok {
		c.Array(len(fields))
	}
	return key, e, fields, ok
}

// fieldsAfterKey returns the fields of a command in which "FIELDS numfields" directly follows the
// key.
func fieldsAfterKey(c *call.ReadCall, errNumber string) (fields [][]byte, errText string) {
	args := c.Args
	if !call.IsWord(args[2], "FIELDS") && c.Level().Has(rules.FieldsWord) {
		return nil, call.ErrSyntax
	}
	n, ok := keyspace.ParseInt(args[3])
	if !ok {
		return nil, call.ErrNotInteger
	}
	if fields = args[4:]; n <= 0 || n != int64(len(fields)) {
		return nil, errNumber
	}
	return fields, ""
}

// httl implements HTTL key FIELDS numfields field [field ...]. Reply for each field: the remaining
// seconds, -1 if it has no expiry, or -2 if it is missing.
func httl(c *call.ReadCall) { replyFieldTimes(c, c.Now(), true) }

// hpttl implements HPTTL; see httl.
func hpttl(c *call.ReadCall) { replyFieldTimes(c, c.Now(), false) }

// hexpiretime implements HEXPIRETIME; see httl.
func hexpiretime(c *call.ReadCall) { replyFieldTimes(c, 0, true) }

// hpexpiretime implements HPEXPIRETIME; see httl.
func hpexpiretime(c *call.ReadCall) { replyFieldTimes(c, 0, false) }

// replyFieldTimes replies with each field's expiry relative to base (Unix ms). Seconds are rounded
// to the nearest integer.
func replyFieldTimes(c *call.ReadCall, base int64, seconds bool) {
	fields, errText := fieldsAfterKey(c, call.ErrSyntax)
	if errText != "" {
		c.Error(errText)
		return
	}
	h, ok := readHash(c, c.Args[1])
	if !ok {
		return
	}
	c.Array(len(fields))
	for _, field := range fields {
		at := h.ExpireAt(field)
		switch {
		case !h.Has(field):
			c.Int(-2)
		case at == 0:
			c.Int(-1)
		case seconds:
			c.Int(int64((uint64(max(at-base, 0)) + 500) / 1000)) // The sum may overflow int64.
		default:
			c.Int(max(at-base, 0))
		}
	}
}

// timedFieldBytes is the memory for a field with an expiry time, beside its name and value.
const timedFieldBytes = 200
