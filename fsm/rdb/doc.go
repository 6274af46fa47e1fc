// Package rdb reads and writes Redis's RDB snapshot format, and the payloads of DUMP and RESTORE,
// which contain a single RDB value.
//
// An [Encoder] builds parts of a file in memory, and a [Writer] writes them and adds the checksum.
// A [Decoder] reads a file one [Record] at a time. [AppendDump] and [ParseDump] handle payloads. A
// file has this layout:
//
//	"REDIS0010"
//	AUX <name> <value>                        any number
//	SELECTDB <n>  RESIZEDB <keys> <expires>   hints
//	FUNCTION2 <code>                          any number
//	[EXPIRETIME_MS <8 bytes>] [IDLE <seconds>] [FREQ <1 byte>] <type> <key> <value>
//	EOF <CRC-64 of everything before it, 8 bytes>
//
// # Versions
//
// By default the package writes version 10, which Redis 7.0 loads and redis-check-rdb accepts.
// Hashes with expiring fields need the format of a later Redis or Valkey (see [Form]). Quorate's
// own snapshots also use newer types for stream state that Redis 7.0 lacks.
//
// The package reads versions 1 to 12 and, with Decoder.Lenient, the files of Redis up to 8.10 and
// Valkey 9.0. It supports the core data types, streams, functions and registered objects. An
// unsupported type causes an error that names it.
//
// # Objects
//
// A [keyspace.Object] is stored like the value of a Redis module: a [ModuleID], tagged items, and an
// end marker. A type writes its items with [AppendStringItem] and the related functions, and reads
// them with [Items]. It sees only one canonical form, because the Decoder expands the compressed and
// integer strings that other servers write. The Encoder never compresses items.
//
// [Parts] cuts a large object's items at fixed offsets. Until the last part arrives, [Grow] keeps
// the received bytes in a placeholder that snapshots can store and RESTORE rejects. The package does
// not know feature levels, so callers that admit foreign data must check ObjectType.Level.
//
// # Untrusted input
//
// Memory use grows with the bytes actually read, never with a length or count that the input
// claims. Every value is checked for wrong order, duplicates, NaN and wrong counts before it is
// returned.
package rdb
