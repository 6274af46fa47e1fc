package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
)

const restoreSyntax = "key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]"

// dumpCommands transfer serialized values between servers.
var dumpCommands = []*Command{
	{Read: onRead(dumpKey), Capture: call.ReadsEntries, Needs: call.CopyNeeds, Spec: command.Spec{
		Name: "DUMP", Arity: 2, Flags: command.ReadOnly, ACL: command.Keyspace,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "generic", Since: "2.6.0", Complexity: "O(N) where N is the size of the value",
		Syntax:  "key",
		Summary: "Returns the value of a key, serialized for RESTORE.",
		Differs: "The payload differs from Redis's for compressed values, and for lists " +
			"with elements larger than 8 KiB. The order of a set's or hash's elements can " +
			"differ too. Both servers can read both forms.\n" +
			"In a script, `DUMP` always compresses, regardless of `rdbcompression`, because " +
			"all replicas must get the same result.",
		Tips: []string{"nondeterministic_output"},
	}},
	{Write: onWrite(restoreValue), Log: logRestore, Needs: restoreNeeds, Allocates: restoreBytes, Spec: command.Spec{
		Name: "RESTORE", Arity: -4, Flags: command.Write | command.DenyOOM, ACL: command.Keyspace | command.Dangerous,
		Keys:  command.FirstArg(command.KeyOW | command.KeyUpdate),
		Group: "generic", Since: "2.6.0", Complexity: "O(N) where N is the size of the value, O(N*log(N)) for a sorted set",
		Syntax:  restoreSyntax,
		Summary: "Creates a key from a value that DUMP has serialized.",
		Differs: "The payload is always fully validated, regardless of " +
			"`sanitize-dump-payload`. It is rejected if bytes follow the value, or if a " +
			"stream's nodes, groups, consumers or pending entries are out of order or " +
			"inconsistent.\n" +
			"Payloads from Redis up to 8.10 and Valkey up to 9 are accepted, except for " +
			"unsupported data types.",
	}},
	{Write: onWrite(restoreValue), Log: logRestore, Needs: restoreNeeds, Allocates: restoreBytes, Spec: command.Spec{
		Name: "RESTORE-ASKING", Arity: -4, Flags: command.Write | command.DenyOOM | command.Asking, ACL: command.Keyspace | command.Dangerous,
		Internal: true,
		Keys:     command.FirstArg(command.KeyOW | command.KeyUpdate),
		Group:    "server", Since: "3.0.0", Complexity: "O(N) where N is the size of the value, O(N*log(N)) for a sorted set",
		Syntax:  restoreSyntax,
		Summary: "Creates a key from a DUMP payload in a slot that is being imported.",
	}},
}

// dumpKey implements DUMP key.
//
// Source: Redis 7.0 docs for DUMP. Reply: the payload, or null if the key is
// missing.
func dumpKey(c *frame) {
	e := c.Find(c.Args[1])
	if e == nil {
		c.Null()
		return
	}
	room := 64
	if e.Kind() == keyspace.KindString {
		room += e.StrLen()
	} else if e.Large() {
		room += e.MemUsage() // A growing buffer would need more than the command has declared.
	}
	c.Bulk(c.m.dump(make([]byte, 0, room), e, c.Scripted))
}

// dump appends the DUMP payload of e in the configured format. Scripts get the default format,
// which is the same on all replicas.
func (m *Machine) dump(dst []byte, e *keyspace.Entry, scripted bool) []byte {
	var p rdb.Payload
	if !scripted && m.dumps != nil {
		p = m.dumps()
	}
	if e.Kind() == keyspace.KindObject {
		p.Modules, p.Key = m.level.Has(rules.RedisModules), []byte(e.Key())
	}
	return rdb.AppendDumpAs(dst, &e.Value, p)
}

// RestoreRecord returns the RESTORE command that creates a key of an RDB file at a feature level.
func RestoreRecord(rec *rdb.Record, level rules.Level) Op {
	dump := rdb.AppendPlainDump
	if rec.Value.Kind() == keyspace.KindStream && level.Has(rules.StreamConsumers) {
		dump = rdb.AppendWholeDump // The format of Redis 7.0 lacks active times and deduplication state.
	}
	args := [][]byte{[]byte("RESTORE"), bytes.Clone(rec.Key), strconv.AppendInt(nil, rec.ExpireAt, 10),
		dump(nil, &rec.Value), []byte("ABSTTL")}
	switch {
	case rec.Idle >= 0:
		args = append(args, []byte("IDLETIME"), strconv.AppendInt(nil, rec.Idle, 10))
	case rec.Freq >= 0:
		args = append(args, []byte("FREQ"), strconv.AppendInt(nil, rec.Freq, 10))
	}
	op, _ := StreamStep(args, rec.DB, nil)
	return op
}

// restoreOptions are the options of RESTORE. idle (seconds) and frequency (0 to 255) are -1 if they
// are not given. The eviction policy decides which of them applies; see frame.accessed.
type restoreOptions struct {
	replace, absTTL bool
	idle, frequency int64
}

// parseRestoreOptions reads the options, or returns the text of the error.
func parseRestoreOptions(args [][]byte) (o restoreOptions, errText string) {
	o.idle, o.frequency = -1, -1
	for i := 4; i < len(args); i++ {
		more := i+1 < len(args)
		switch a := args[i]; {
		case call.IsWord(a, "REPLACE"):
			o.replace = true
		case call.IsWord(a, "ABSTTL"):
			o.absTTL = true
		case call.IsWord(a, "IDLETIME") && more && o.frequency < 0:
			i++
			n, ok := keyspace.ParseInt(args[i])
			if !ok {
				return o, call.ErrNotInteger
			}
			if n < 0 {
				return o, errRestoreIdle
			}
			o.idle = n
		case call.IsWord(a, "FREQ") && more && o.idle < 0:
			i++
			n, ok := keyspace.ParseInt(args[i])
			if !ok {
				return o, call.ErrNotInteger
			}
			if n < 0 || n > 255 {
				return o, errRestoreFreq
			}
			o.frequency = n
		default:
			return o, call.ErrSyntax
		}
	}
	return o, ""
}

// restoreTime converts a TTL to an expiry time in Unix milliseconds, or to 0 for none. A time that
// overflows counts as past, because it wraps around in Redis.
func restoreTime(ttl int64, absolute bool, now int64) int64 {
	switch {
	case ttl == 0 || absolute:
		return ttl
	case ttl > math.MaxInt64-now:
		return 1
	}
	return ttl + now
}

// logRestore makes the time to live absolute.
func logRestore(args [][]byte, now int64) [][]byte {
	o, errText := parseRestoreOptions(args)
	ttl, ok := keyspace.ParseInt(args[2])
	if errText != "" || !ok || ttl <= 0 || o.absTTL {
		return args
	}
	logged := append(make([][]byte, 0, len(args)+1), args...)
	logged[2] = strconv.AppendInt(nil, restoreTime(ttl, false, now), 10)
	return append(logged, []byte("ABSTTL"))
}

// restoreValue implements RESTORE key ttl serialized-value [REPLACE] [ABSTTL]
// [IDLETIME seconds] [FREQ frequency]. The payload is checked in full, whatever
// sanitize-dump-payload says.
//
// Source: Redis 7.0 docs for RESTORE. Reply: OK.
func restoreValue(c *frame) {
	if c.m.Transfer.part != nil {
		c.m.Transfer.takePart(c)
		return
	}
	o, errText := parseRestoreOptions(c.Args)
	if errText != "" {
		c.Error(errText)
		return
	}
	key := c.Args[1]
	if !o.replace && c.Modify(key) != nil {
		c.Error(errBusyKey)
		return
	}
	ttl, ok := c.IntArg(2)
	if !ok {
		return
	}
	if ttl < 0 {
		c.Error(errRestoreTTL)
		return
	}
	d := &c.m.Transfer.decoder
	*d = rdb.Decoder{Limits: c.Limits(), Borrow: true, Newer: c.Rules().Has(rules.NewerDumps), Latest: c.Rules().Has(rules.LatestDumps)}
	if !c.m.Transfer.bringing { // Otherwise, the value is migrating from another shard.
		d.OldStreams, d.Untimed = !c.Rules().Has(rules.StreamConsumers), !c.Rules().Has(rules.FieldExpiry)
	} else if c.Rules().Has(rules.KeepsForm) {
		d.Limits = nil
	}
	if c.m.foreign != nil || c.m.streaming {
		d.Lenient = true
	} else {
		d.Strict = c.Rules().Has(rules.RestoreAsRedis)
	}
	v, err := d.Dump(c.Args[3])
	*d = rdb.Decoder{} // The value keeps what it has borrowed.
	if errors.Is(err, rdb.ErrDump) {
		c.Error(errDumpFooter)
		return
	}
	refusal := rdb.ForeignType(rdb.DumpedModuleID(c.Args[3]))
	converted := refusal != nil
	if converted && !c.Rules().Has(rules.RedisModules) {
		err = refusal
	}
	if foreign, ok := errors.AsType[*rdb.ForeignTypeError](err); ok && c.Rules().Has(rules.Sketches) {
		c.Error(fmt.Sprintf("%s: key %+.200q: %v", errDumpFormat, key, foreign))
		return
	}
	if err != nil {
		c.Error(errDumpFormat) // Redis does not report what is wrong with the payload.
		return
	}
	if t := v.ObjectType(); t != nil && !c.m.Transfer.bringing {
		if !c.Rules().Has(rules.Level(v.Level())) {
			c.Error(errDumpFormat) // This is the reply of a node that does not know the type.
			return
		}
		if !c.Accepts(t, key) {
			return
		}
	}
	replaced := o.replace && c.Remove(key)
	at := restoreTime(ttl, o.absTTL, c.Time)
	if at != 0 && c.Passed(at) {
		if replaced {
			c.Changed('g', "del", key)
			c.Propagate(wordDel, key)
		}
		c.OK()
		return
	}
	if c.Propagating() && (converted || !rdb.Readable70(c.Args[3])) {
		c.propagateRestored(key, at, &v, &o)
	}
	c.Create(c.DB, key, v, at)
	c.accessed(key, o.idle, o.frequency)
	c.Changed('g', "restore", key)
	c.OK()
}

// restoreBytes implements Command.Allocates for RESTORE.
func restoreBytes(c *ReadCall, cmd *Command) int64 {
	if len(c.Args) < 4 || !c.Level().Has(rules.CountedMemory) {
		return restoreNeeds(c, cmd)
	}
	return rdb.DumpMemory(c.Args[3], c.Limits()) + int64(len(c.Args[3])) // The effect may be another payload.
}

// restoreNeeds implements Command.Needs for RESTORE. A compressed string states its uncompressed
// length. Any other value is estimated at four times the size of its payload.
func restoreNeeds(c *ReadCall, _ *Command) int64 {
	if len(c.Args) < 4 {
		return 0
	}
	const compressed, in14Bits, in32Bits = 0xc3, 0x40, 0x80
	b := c.Args[3]
	if len(b) < 16 || b[0] != 0 || b[1] != compressed {
		return 4 * int64(len(b))
	}
	b = b[2:]
	length := func() (n int64) { // Consumes an RDB-encoded length.
		switch {
		case b[0] < in14Bits:
			n, b = int64(b[0]), b[1:]
		case b[0] < in32Bits:
			n, b = int64(b[0]&0x3f)<<8|int64(b[1]), b[2:]
		default:
			n, b = int64(binary.BigEndian.Uint32(b[1:])), b[5:]
		}
		return n
	}
	length() // Skip the compressed length.
	return min(length(), keyspace.MaxString)
}

// propagateRestored propagates a RESTORE whose payload Redis 7.0 cannot read. It encodes the value
// in that version's format. Field expiry times follow as HPEXPIREAT, which both Redis 7.4 and
// Valkey have. HSETEX is newer, and neither server can restore the other's dump of such a hash.
// It also replaces the layout of a Redis module, which another region may not read yet.
func (c *frame) propagateRestored(key []byte, at int64, v *keyspace.Value, o *restoreOptions) {
	size := len(c.Args[3])
	if v.Kind() == keyspace.KindObject { // Its encoding is not compressed.
		size = v.MemUsage()
	}
	payload := rdb.AppendDumpAs(make([]byte, 0, size+size/64), v, rdb.Payload{Form: rdb.ForOldServer})
	effect := [][]byte{[]byte("RESTORE"), key, strconv.AppendInt(nil, at, 10), payload, []byte("REPLACE"), []byte("ABSTTL")}
	switch {
	case o.idle >= 0:
		effect = append(effect, []byte("IDLETIME"), strconv.AppendInt(nil, o.idle, 10))
	case o.frequency >= 0:
		effect = append(effect, []byte("FREQ"), strconv.AppendInt(nil, o.frequency, 10))
	}
	c.Propagate(effect...)
	if v.NextFieldExpiry() == 0 {
		return
	}
	var fields [][]byte
	v.Hash().EachTimed(func(field, _ []byte, at int64) bool {
		if at != 0 {
			fields = append(fields, field)
		}
		return true
	})
	c.PropagateFieldExpiries(key, v.Hash(), fields)
}
