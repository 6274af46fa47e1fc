package keyspace

import (
	"iter"
	"slices"
	"strings"
	"unsafe"
)

// Redis's six types each have a Kind, because their compact encodings are stored inside the Value.
// All other types share KindObject and implement Object. A Kind for each would avoid an indirect
// call, but snapshots, migration, regions and backups would then have to know every type.

// An Object is a value of a type that is defined outside this package.
//
// Concurrent readers may call all of these methods. Their results must depend only on the content,
// not on the commands that produced it, because a replica may have loaded it from a snapshot.
type Object interface {
	// Type returns the object's registered type.
	Type() *ObjectType
	// MemUsage estimates the object's size in bytes, in constant time, to within a factor of two.
	MemUsage() int
	// Clone returns a copy. A later write to either object must not affect the other. Snapshots and
	// rollback clone objects while clients wait, so the clone of a large object must share at least
	// three quarters of its storage.
	Clone() Object
	// Encode yields the content as RDB module items, in chunks of up to about size bytes. A chunk may
	// end inside an item. It is read-only, and valid until the next one. See rdb.AppendUnsignedItem.
	Encode(size int) iter.Seq[[]byte]
}

// Pinned is an Object to which other keys may refer by its key.
type Pinned interface {
	// RefuseMove returns the error reply for MOVE if the object has links to other keys, or "".
	// RENAME updates the links instead; see call.Family.Relink.
	RefuseMove(key []byte) string
}

// RefuseMove is Pinned.RefuseMove for a value of any type.
func (v *Value) RefuseMove(key []byte) string {
	if v.Kind() == KindObject {
		if p, ok := v.Object().(Pinned); ok {
			return p.RefuseMove(key)
		}
	}
	return ""
}

// An ObjectType describes a type of Object.
type ObjectType struct {
	Name  string // The reply of TYPE.
	ID    uint64 // The RDB module ID, with the version that Encode writes. See rdb.ModuleID.
	Level int    // The feature level from which RESTORE and loading accept the type.

	// Module is the Redis module that has the type, as named in rules.Modules.
	Module string
	// Portable means that ID and the items of Encode are exactly those of that module.
	Portable bool
	// Redis converts values for that module, and may be nil. RedisID is its ID, with version 0.
	Redis   RedisCodec
	RedisID uint64

	// ForeignID, if not zero, is a module ID that Decode reads but Encode cannot write. Decode tells
	// the two layouts apart by their versions.
	ForeignID uint64

	// Merges allows several regions to write a key, where the latest whole value wins. Leave it false
	// if losing a concurrent write would break the type's guarantees. Keys then need a primary region,
	// and the commands should set Patches.
	Merges bool

	// Preallocates means that a value can take far more memory than its items, but at most a few
	// megabytes more.
	Preallocates bool

	// Decode adds a chunk of items to partial, which is nil at first, and returns the result. A chunk
	// may end anywhere, and is valid only during the call; rdb.Items reassembles the items. A last call
	// with a nil chunk must return the complete object, or an error. No method of an incomplete object
	// is ever called. The input may come from any client, so Decode must validate it and the version.
	Decode func(version int, partial Object, chunk []byte) (Object, error)

	// Rebuild yields client commands that create a copy of o at key, which is missing at first.
	// "quorate restore" uses them for values that are too large for RESTORE. After a failover it may
	// send a command twice in a row, which must do no harm.
	Rebuild func(key []byte, o Object) iter.Seq[[][]byte]
}

// VersionBits is the number of low bits of a module ID that hold the version of the encoding.
const VersionBits = 10

var objectTypes []*ObjectType

// RegisterObjectType makes a type known to the RDB codec. It must be called during initialization.
// It panics if the type is incomplete, or if its name or ID is taken.
func RegisterObjectType(t *ObjectType) {
	if t.Name == "" || t.ID == 0 || t.Level == 0 || t.Decode == nil || t.Rebuild == nil {
		panic("keyspace: type " + t.Name + " needs a Name, an ID, a Level, Decode and Rebuild")
	}
	if IsTypeName(t.Name) || ObjectTypeByID(t.ID) != nil {
		panic("keyspace: the name or ID of type " + t.Name + " is already registered")
	}
	objectTypes = append(objectTypes, t)
}

// ObjectTypes returns the registered types.
func ObjectTypes() []*ObjectType { return slices.Clone(objectTypes) }

// ObjectTypeByID returns the type with the given module ID, whatever its version, or nil.
func ObjectTypeByID(id uint64) *ObjectType {
	for _, t := range objectTypes {
		if t.ID>>VersionBits == id>>VersionBits || t.ForeignID == id && id != 0 || t.IsRedisID(id) {
			return t
		}
	}
	return nil
}

// IsRedisID reports whether a module ID, whatever its version, is that of the type's RedisCodec.
func (t *ObjectType) IsRedisID(id uint64) bool {
	return t.Redis != nil && t.RedisID>>VersionBits == id>>VersionBits
}

// IsTypeName reports whether TYPE can reply name for an existing key, ignoring case.
func IsTypeName(name string) bool {
	name = strings.ToLower(name)
	for kind := range KindObject {
		if kind.String() == name {
			return true
		}
	}
	return slices.ContainsFunc(objectTypes, func(t *ObjectType) bool { return strings.EqualFold(t.Name, name) })
}

// NewObjectValue returns a value that takes ownership of o.
func NewObjectValue(o Object) Value {
	return Value{body{p: unsafe.Pointer(&o), kind: KindObject}}
}

// Object returns the object that the value holds. It panics for another kind.
func (v *Value) Object() Object { return *(*Object)(v.object(KindObject)) }

// SetObject replaces the value's content with o. Unlike an assignment, it keeps the access time and
// the accounting state of the Entry that contains the value.
func (v *Value) SetObject(o Object) { v.become(NewObjectValue(o)) }

// ObjectType returns the type of the value's object, or nil if the value has another kind.
func (v *Value) ObjectType() *ObjectType {
	if v.kind != KindObject {
		return nil
	}
	return v.Object().Type()
}

// TypeName returns the reply of TYPE.
func (v *Value) TypeName() string {
	if t := v.ObjectType(); t != nil {
		return t.Name
	}
	return v.kind.String()
}

// Leveled is an Object that may need a higher feature level than its type.
type Leveled interface {
	// Level returns the level from which all nodes can decode the object.
	Level() int
}

// Level returns the feature level that the value's object needs, or 0 if the value has another
// kind.
func (v *Value) Level() int {
	if v.kind != KindObject {
		return 0
	}
	if o, ok := v.Object().(Leveled); ok {
		return o.Level()
	}
	return v.ObjectType().Level
}
