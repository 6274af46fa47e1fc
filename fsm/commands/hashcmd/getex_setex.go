package hashcmd

import (
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/internal/expiry"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// This file implements HGETEX, HSETEX and HGETDEL. Append-only files, Redis replicas and secondary
// regions do not receive these commands. The handlers propagate the outcome to them instead, as
// HSET, HDEL, HPEXPIREAT and HPERSIST. The log functions rewrite a command before it enters the
// Raft log.

// fieldCommands read or write fields, and also change their expiry or delete them.
var fieldCommands = []*call.Command{
	{Write: hgetex, ElementBytes: timedFieldBytes, Log: logHgetex, Level: rules.FieldExpiry, Grows: true, Spec: command.Spec{
		Name: "HGETEX", Arity: -5, Flags: command.Write | command.Fast, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyUpdate),
		Group: "hash", Since: "9.0.0", Complexity: "O(N) where N is the number of fields given",
		Syntax:  "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST] FIELDS numfields field [field ...]",
		Summary: "Returns the values of fields of a hash, and sets or removes their expiry.",
	}},
	{Write: hsetex, ElementBytes: timedFieldBytes, Log: logHsetex, Level: rules.FieldExpiry, Spec: command.Spec{
		Name: "HSETEX", Arity: -6, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRW | command.KeyInsert),
		Group: "hash", Since: "9.0.0", Complexity: "O(N) where N is the number of fields given",
		Syntax: "key [NX | XX] [FNX | FXX] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL] " +
			"FIELDS numfields field value [field value ...]",
		Summary: "Sets fields of a hash and their expiry, optionally under a condition.",
	}},
	{Write: hgetdel, Level: rules.FieldExpiry, Spec: command.Spec{
		Name: "HGETDEL", Arity: -5, Flags: command.Write | command.Fast, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyDelete),
		Group: "hash", Since: "9.1.0", Complexity: "O(N) where N is the number of fields given",
		Syntax:  "key FIELDS numfields field [field ...]",
		Summary: "Returns and deletes fields of a hash, and deletes the key if no fields remain.",
	}},
}

// fieldOptions are the options of HGETEX and HSETEX: those of SET, plus FNX and FXX.
type fieldOptions struct {
	expiry.Options
	fnx, fxx bool
}

// parseFieldOptions parses the options of HSETEX if set is true, and otherwise those of HGETEX. It
// returns false on a syntax error.
func parseFieldOptions(args [][]byte, set bool) (o fieldOptions, ok bool) {
	others := make([][]byte, 0, 4)
	for i := 0; i < len(args); i++ {
		switch a := args[i]; {
		case set && call.IsWord(a, "FNX") && !o.fxx:
			o.fnx = true
		case set && call.IsWord(a, "FXX") && !o.fnx:
			o.fxx = true
		case expiry.Word(a) != "" && i+1 < len(args): // The number is validated later.
			others = append(others, a, args[i+1])
			i++
		default:
			others = append(others, a)
		}
	}
	form := expiry.GetForm
	if set {
		form = expiry.SetForm
	}
	o.Options, ok = expiry.Parse(others, form)
	return o, ok
}

// parseFields parses the arguments of HGETEX (one per field) or HSETEX (two per field). at is the
// index of FIELDS.
func parseFields(args [][]byte, argsPerField int) (fields [][]byte, o fieldOptions, at int, errText string) {
	fields, at, errText = findFields(args, 2, argsPerField)
	if at < len(args)-1 {
		var ok bool
		if o, ok = parseFieldOptions(args[2:at], argsPerField == 2); !ok {
			errText = call.ErrSyntax
		}
	}
	return fields, o, at, errText
}

// fieldExpiry returns the requested expiry in Unix milliseconds, or 0 if there is none.
func (o *fieldOptions) fieldExpiry(now int64, name string) (at int64, errText string) {
	if o.Number == nil {
		return 0, ""
	}
	base := int64(0)
	if o.Relative {
		base = now
	}
	at, errText = fieldTimeArg(o.Number, name, o.Seconds, base)
	return max(at, 1), errText
}

// hgetex implements HGETEX. Reply: the value of each field, or null.
//
// Source: Valkey 9.0 docs for HGETEX.
func hgetex(c *call.WriteCall) {
	fields, o, _, errText := parseFields(fieldsLast(c, 2, 1), 1)
	if errText != "" {
		c.Error(errText)
		return
	}
	key := c.Args[1]
	e, ok := c.Take(key, keyspace.KindHash)
	if !ok {
		return
	}
	at, errText := o.fieldExpiry(c.Now(), "hgetex")
	if errText != "" {
		c.Error(errText)
		return
	}
	c.Array(len(fields))
	if e == nil {
		for range fields {
			c.Null()
		}
		return
	}
	at = c.FieldExpiry(at)
	h := e.Hash()
	var changed [][]byte
	for _, field := range fields {
		there := c.LiveHash(h)
		there.Reply(field)
		switch {
		case !h.Has(field), at == 0 && !o.Persist, o.Persist && h.ExpireAt(field) == 0:
			continue
		case at != 0 && c.Passed(at):
			h.Delete(field)
		default:
			h.SetExpire(field, at)
		}
		changed = append(changed, field)
	}
	if o.Persist {
		announcePersist(c, key, changed)
	} else {
		announceExpiry(c, key, h, changed, at)
	}
}

// logHgetex makes the expiry of HGETEX absolute.
func logHgetex(args [][]byte, now int64) [][]byte { return withAbsoluteExpiry(args, now, 1) }

// logHsetex makes the expiry of HSETEX absolute.
func logHsetex(args [][]byte, now int64) [][]byte { return withAbsoluteExpiry(args, now, 2) }

// withAbsoluteExpiry replaces EX or PX with PXAT in the arguments of HGETEX or HSETEX.
func withAbsoluteExpiry(args [][]byte, now int64, argsPerField int) [][]byte {
	_, o, end, errText := parseFields(args, argsPerField)
	if errText != "" || o.Number == nil || !o.Relative {
		return args
	}
	at, errText := o.fieldExpiry(now, "")
	if errText != "" {
		return args
	}
	out := append(make([][]byte, 0, len(args)), args[:2]...)
	for i := 2; i < end; i++ {
		if expiry.Word(args[i]) != "" {
			i++ // Drop every occurrence. The last one has determined at.
			continue
		}
		out = append(out, args[i])
	}
	out = append(out, wordPXAT, strconv.AppendInt(nil, at, 10))
	return append(out, args[end:]...)
}

// hsetex implements HSETEX. Reply: 1 if all fields were set, or 0 if a condition was not met. An
// expiry in the past deletes the fields.
//
// Source: Valkey 9.0 docs for HSETEX.
func hsetex(c *call.WriteCall) {
	pairs, o, _, errText := parseFields(fieldsLast(c, 2, 2), 2)
	if errText != "" {
		c.Error(errText)
		return
	}
	key := c.Args[1]
	e, ok := c.ModifyKind(key, keyspace.KindHash)
	if !ok {
		return
	}
	if o.NX && e != nil || o.XX && e == nil {
		c.Int(0)
		return
	}
	at, errText := o.fieldExpiry(c.Now(), "hsetex")
	if errText != "" {
		c.Error(errText)
		return
	}
	for i := 0; i < len(pairs) && (o.fnx || o.fxx); i += 2 {
		there := e != nil && e.Hash().Has(pairs[i])
		if o.fnx && there || o.fxx && !there {
			c.Int(0)
			return
		}
	}
	setExpiring(c, key, pairs, c.FieldExpiry(at), &o)
	c.Int(1)
}

// setExpiring sets fields and their expiry. Zero means no expiry.
func setExpiring(c *call.WriteCall, key []byte, pairs [][]byte, at int64, o *fieldOptions) {
	h, _ := ensureHash(c, key) // The caller has checked the type.
	past := at != 0 && c.Passed(at)
	if !past {
		h.TryConvert(pairs, c.Limits())
	}
	var effect [][]byte // fields that are deleted
	for i := 0; i < len(pairs); i += 2 {
		field := pairs[i]
		switch {
		case past:
			h.Delete(field)
			effect = append(effect, field)
		case o.KeepTTL:
			h.SetExpiring(field, pairs[i+1], h.ExpireAt(field), c.Limits())
		default:
			h.SetExpiring(field, pairs[i+1], at, c.Limits())
		}
	}
	if past {
		c.Shard().Stats.ExpiredFields.Add(int64(len(pairs) / 2))
		c.Propagate(append([][]byte{[]byte("HDEL"), key}, effect...)...)
	} else {
		propagateFields(c, key, h, pairs)
	}
	c.Changed('h', "hset", key)
	c.AddChanges(len(pairs)/2 - 1)
	if at != 0 {
		c.Notify('h', "hexpire", key)
	}
	if past {
		c.Notify('h', "hexpired", key)
	}
	if h.Len() == 0 {
		c.Remove(key)
		c.Notify('g', "del", key)
	}
}

// hgetdel implements HGETDEL key FIELDS numfields field [field ...]. Reply: the value of each
// field, or null.
//
// Source: Valkey 9.1 docs for HGETDEL.
func hgetdel(c *call.WriteCall) {
	key, e, fields, ok := beginFieldReplies(c)
	if !ok {
		return
	}
	deleted := [][]byte{[]byte("HDEL"), key}
	for _, field := range fields {
		if e == nil {
			c.Null()
			continue
		}
		there := c.LiveHash(e.Hash())
		there.Reply(field)
		if e.Hash().Delete(field) {
			deleted = append(deleted, field)
		}
	}
	if n := len(deleted) - 2; n > 0 {
		c.Propagate(deleted...)
		c.Shrunk('h', "hdel", key, e.Hash().Len())
		c.AddChanges(n - 1)
	}
}

// propagateFields propagates the fields and values in pairs, followed by their current expiries.
func propagateFields(c *call.WriteCall, key []byte, h *keyspace.Hash, pairs [][]byte) {
	if !c.Propagating() {
		return
	}
	c.Propagate(append([][]byte{[]byte("HSET"), key}, pairs...)...)
	var fields [][]byte
	for i := 0; i < len(pairs); i += 2 {
		fields = append(fields, pairs[i])
	}
	c.PropagateFieldExpiries(key, h, fields)
}
