package keyspace

import "iter"

// Snapshots and messages between nodes hold a type's own encoding, which is exact and can move in
// parts. The layout of a Redis module is used only for what leaves or enters the server.

// A RedisCodec converts the objects of one type from and to the layout of a Redis module.
type RedisCodec interface {
	// Read decodes a value, which may come from any client. Its error wraps errors.ErrUnsupported
	// if the value is sound, but cannot be converted. After an error, items may be left unread.
	Read(version int, r ItemReader) (Object, error)
	// Version returns the version of the layout that Write uses, or false if Redis cannot use o.
	Version(o Object) (version int, ok bool)
	// Write encodes o. key is nil if it is unknown.
	Write(o Object, key []byte, w ItemWriter)

	// Supplement returns the state for which the layout has no place, or nil.
	Supplement(o Object) []byte
	// Amend validates a supplement, and combines it with the result of Read.
	Amend(o Object, supplement []byte) (Object, error)

	// Effects translates an effect of one of the module's commands. e is its first key, after the
	// change. The result must work on both Redis and Quorate. If it is nil, the whole value is
	// sent.
	Effects(args [][]byte, e *Entry) [][][]byte
}

// An ItemReader reads the items of a module value. After a failure, it returns zero values.
type ItemReader interface {
	Unsigned() uint64
	Double() float64
	// Bytes returns a string that is valid until the next call of Bytes.
	Bytes() []byte
	// OK reports whether all items were present, and had the requested types.
	OK() bool
}

// An ItemWriter writes the items of a module value.
type ItemWriter interface {
	Unsigned(all ...uint64)
	Double(all ...float64)
	Bytes(b []byte)
	// Parts writes one string of n bytes.
	Parts(n int64, parts iter.Seq[[]byte])
}

// RedisModule returns the module that Redis needs for the value, or "" for a core type. It also
// reports whether a Redis with that module can read the value, given rdb.Encoder.Modules.
func (v *Value) RedisModule() (module string, portable bool) {
	t := v.ObjectType()
	switch {
	case t == nil:
		return "", true
	case t.Redis == nil:
		return t.Module, t.Portable
	}
	_, portable = t.Redis.Version(v.Object())
	return t.Module, portable
}
