// Package expiry parses and applies the expiry options that several command families share.
// [Options] covers EX, PX, EXAT, PXAT and related options of commands such as SET and HSETEX.
// [Condition] and [Time] cover the arguments of EXPIRE and HEXPIRE. The keyspace stores expiries in
// Unix milliseconds, with zero for none.
//
// The parsers take plain arguments and return errors instead of writing replies. A handler can
// therefore share them with its call.Command.Log function, which makes relative times absolute and
// has no reply writer.
package expiry
