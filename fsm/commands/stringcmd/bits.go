package stringcmd

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// bitCommands treat strings as bitmaps. Bit 0 is the most significant bit of the first byte.
var bitCommands = []*call.Command{
	{Write: setbit, Needs: setbitNeeds, Ranges: setbitRanges, InPlace: writesWithin(setbitNeeds), Patches: true, Seeks: true, Spec: command.Spec{
		Name: "SETBIT", Arity: 4, Flags: command.Write | command.DenyOOM, ACL: command.Bitmap,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyUpdate),
		Group: "bitmap", Since: "2.2.0", Complexity: "O(1)",
		Syntax:  "key offset value",
		Summary: "Sets or clears one bit of a string, extending the string if needed, and returns the old bit.",
		Differs: "A bit offset can address at most 1 GiB, even if `proto-max-bulk-len` is " +
			"larger. The same limit applies to `BITFIELD`.",
	}},
	{Read: getbit, Spec: command.Spec{
		Name: "GETBIT", Arity: 3, Flags: command.ReadOnly | command.Fast, ACL: command.Bitmap,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "bitmap", Since: "2.2.0", Complexity: "O(1)",
		Syntax:  "key offset",
		Summary: "Returns one bit of the string at a key.",
	}},
	{Read: bitcount, Options: []call.Option{bitcountStart}, Seeks: true, Spec: command.Spec{
		Name: "BITCOUNT", Arity: -2, Flags: command.ReadOnly, ACL: command.Bitmap,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "bitmap", Since: "2.6.0", Complexity: "O(N) where N is the length of the range",
		Syntax:  "key [start [end [BYTE | BIT]]]",
		Summary: "Counts the bits that are set in the string at a key, or in a range of it.",
		Differs: "`end` is optional, as in Valkey. Redis 7.0 requires it after `start`.",
	}},
	{Read: bitpos, Seeks: true, Spec: command.Spec{
		Name: "BITPOS", Arity: -3, Flags: command.ReadOnly, ACL: command.Bitmap,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "bitmap", Since: "2.8.7", Complexity: "O(N) where N is the length of the range",
		Syntax:  "key bit [start [end [BYTE | BIT]]]",
		Summary: "Finds the first set or clear bit in a string, or in a range of it.",
	}},
	{Write: bitop, Needs: bitopNeeds, Options: bitopOptions(), Spec: command.Spec{
		Name: "BITOP", Arity: -4, Flags: command.Write | command.DenyOOM, ACL: command.Bitmap,
		Keys: []command.KeySpec{
			{Flags: command.KeyOW | command.KeyUpdate, Pos: 2, Step: 1},
			{Flags: command.KeyRO | command.KeyAccess, Pos: 3, Last: -1, Step: 1},
		},
		Group: "bitmap", Since: "2.6.0", Complexity: "O(N) where N is the length of all strings together",
		Syntax:  "<AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE> destkey key [key ...]",
		Summary: "Combines strings bit by bit and stores the result at a key.",
	}},
	{Write: bitfield, Reading: readingBitfield, Needs: bitfieldNeeds, Ranges: bitfieldRanges, InPlace: writesWithin(bitfieldNeeds), Patches: true, Seeks: true, Spec: command.Spec{
		Name: "BITFIELD", Arity: -2, Flags: command.Write | command.DenyOOM, ACL: command.Bitmap,
		Keys: []command.KeySpec{
			{Flags: command.KeyRW | command.KeyAccess | command.KeyUpdate | command.KeyVariableFlags, Notes: "what happens depends on the subcommands", Pos: 1, Step: 1},
		},
		Group: "bitmap", Since: "3.2.0", Complexity: "O(1) for each subcommand",
		Syntax:  "key [GET encoding offset | [OVERFLOW <WRAP | SAT | FAIL>] <SET encoding offset value | INCRBY encoding offset increment> ...]",
		Summary: "Reads, sets and increments integers of any width within the string at a key.",
		Differs: "A call that only extends the string counts as a modification for `WATCH`. " +
			"With `OVERFLOW SAT`, setting a signed field to a value near -2^63 stores its lowest value, whereas Redis stores its highest.",
	}},
	{Read: bitfieldRO, Spec: command.Spec{
		Name: "BITFIELD_RO", Arity: -2, Flags: command.ReadOnly | command.Fast, ACL: command.Bitmap,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "bitmap", Since: "6.0.0", Complexity: "O(1) for each subcommand",
		Syntax:  "key [GET encoding offset [GET encoding offset ...]]",
		Summary: "Reads integers of any width within the string at a key.",
	}},
}

// bitOffset parses argument i as a bit offset, or writes the error. If bits is not 0, it also
// accepts "#n", which means n*bits. As in Redis, that product wraps around on overflow.
func bitOffset(c *call.ReadCall, i int, bits int64) (int64, bool) {
	arg := c.Args[i]
	unit := int64(1)
	if bits > 0 && len(arg) > 0 && arg[0] == '#' {
		arg, unit = arg[1:], bits
	}
	n, ok := keyspace.ParseInt(arg)
	n *= unit
	if !ok || n < 0 || n>>3 >= min(int64(c.Limits().ProtoMaxBulkLen), keyspace.MaxString) {
		c.Error(errBitOffset)
		return 0, false
	}
	return n, true
}

// growString returns the string at key, ready to be changed and long enough to contain the given
// bit. grew reports whether it was created or extended. It returns nil if it has written WRONGTYPE.
func growString(c *call.WriteCall, key []byte, bit int64) (s []byte, grew bool) {
	e, ok := c.ModifyKind(key, keyspace.KindString)
	if !ok {
		return nil, false
	}
	size := int(bit>>3) + 1
	if e == nil {
		c.Put(key, keyspace.NewOwnedString(make([]byte, size)))
		e = c.Modify(key)
		return e.Raw(0), true
	}
	grew = e.StrLen() < size
	return e.Raw(size), grew
}

// setbit implements SETBIT key offset value. Reply: the old bit. The key counts as changed only if
// the bit differs or the string grows.
//
// Source: Redis 7.0 docs for SETBIT.
func setbit(c *call.WriteCall) {
	key := c.Args[1]
	offset, ok := bitOffset(&c.ReadCall, 2, 0)
	if !ok {
		return
	}
	on, ok := keyspace.ParseInt(c.Args[3])
	if !ok || on != 0 && on != 1 {
		c.Error(errBit)
		return
	}
	s, grew := growString(c, key, offset)
	if s == nil {
		return
	}
	b, shift := &s[offset>>3], 7-offset&7
	old := int64(*b >> shift & 1)
	if grew || old != on {
		*b = *b&^(1<<shift) | byte(on)<<shift
		c.Changed('$', "setbit", key)
	}
	c.Int(old)
}

// getbit implements GETBIT key offset. Bits after the end are 0.
func getbit(c *call.ReadCall) {
	offset, ok := bitOffset(c, 2, 0)
	if !ok {
		return
	}
	e, ok := c.FindKind(c.Args[1], keyspace.KindString)
	if !ok {
		return
	}
	if e != nil {
		var buf [20]byte
		if s := e.Str(buf[:]); offset>>3 < int64(len(s)) {
			c.Int(int64(s[offset>>3] >> (7 - offset&7) & 1))
			return
		}
	}
	c.Int(0)
}
