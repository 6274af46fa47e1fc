package lending

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/store"
)

// In a cross-shard transaction, the client's node asks shards to lock keys and return their values
// (a loan). One coordinating shard runs the transaction, and writes the new values back. The tick
// is a reading of that shard's logical clock, from which the transaction's timeout counts.
//
// This file encodes the fields of these messages, which serve.go lists. Numbers are uvarints, and
// "bytes" is a string preceded by its length as a uvarint.
//
//	transaction  bytes ID, bytes node, coordinating shard, tick
//	keys         count; for each: database, u8 flags, bytes key, extents if there are any
//	values       count; for each: database, expiry, bytes key, u8 1 if it exists, then bytes value
//	loan         lock number, values, optional hashes of keys on which clients are blocked

// errMalformed reports an invalid message from another node.
var errMalformed = errors.New("malformed cross-shard transaction message")

// The first byte of a response is one of these, or an index into errorCodes.
const (
	answerWhole   byte = 0   // the complete response follows
	answerChunked byte = 255 // its first chunk follows; see chunks.go
)

// errorCodes lists the errors that can be sent to another node. The index is the wire code.
var errorCodes = []error{nil, store.ErrUncertain, store.ErrNotLeader, store.ErrNoQuorum, store.ErrOverloaded, store.ErrNoSpace,
	store.ErrTooLarge, store.ErrLoading, store.ErrWatched, store.ErrUnserved, store.ErrLent, store.ErrNoMemory, store.ErrAllKeysLocked}

// codeOf returns the wire code of an error. Unlisted errors become store.ErrUncertain.
func codeOf(err error) byte {
	if i := slices.Index(errorCodes, err); i >= 0 {
		return byte(i)
	}
	for i, e := range errorCodes {
		if e != nil && errors.Is(err, e) {
			return byte(i)
		}
	}
	return 1
}

func errorOf(code byte) error {
	if int(code) < len(errorCodes) {
		return errorCodes[code]
	}
	return store.ErrUncertain
}

func appendNumber(dst []byte, n uint64) []byte { return binary.AppendUvarint(dst, n) }

func appendGroup(dst []byte, group uint32) []byte { return appendNumber(dst, uint64(group)) }

func appendTx(dst []byte, tx fsm.Across) []byte {
	dst = wire.AppendBytes(wire.AppendBytes(dst, tx.ID), tx.Node)
	return appendNumber(appendGroup(dst, tx.Home), tx.Tick)
}

// appendKeys encodes keys, and how a transaction uses them (see fsm.NeededKey). Some of this lets a
// shard avoid sending a large value: MayStay means that it could run the key's commands itself,
// Tied that one of them has several keys, and Links that they may use keys which the value names.
// Extents bound the elements that they can reach, such as the ends of a list.
//
// Writes means that the transaction may change the key, and NoValue that it does not need the
// current value. Touches makes the use count as an access for eviction, and Counted keeps the shard
// from counting a hit or a miss.
//
// The flags are, from the lowest bit: Writes, NoValue, Touches, Counted, MayStay, whether extents
// follow, Tied and Links.
func appendKeys(dst []byte, keys []fsm.NeededKey) []byte {
	dst = appendNumber(dst, uint64(len(keys)))
	for i := range keys {
		dst = append(appendNumber(dst, uint64(keys[i].DB)), byteOf(keys[i].Writes)|byteOf(keys[i].NoValue)<<1|byteOf(keys[i].Touches)<<2|byteOf(keys[i].Counted)<<3|
			byteOf(keys[i].MayStay)<<4|byteOf(keys[i].Extents != nil)<<5|byteOf(keys[i].Tied)<<6|byteOf(keys[i].Links)<<7)
		if dst = wire.AppendBytes(dst, keys[i].Key); keys[i].Extents != nil {
			dst = appendExtents(dst, keys[i].Extents)
		}
	}
	return dst
}

// appendExtents encodes a count and, for each fsm.Extent: u8 Kind, u8 Grouped, u8 Claims, Count,
// the two parts of the stream ID After, and bytes Member, Group and Consumer.
func appendExtents(dst []byte, extents []fsm.Extent) []byte {
	dst = appendNumber(dst, uint64(len(extents)))
	for _, x := range extents {
		dst = wire.AppendNumbers(append(dst, byte(x.Kind), byteOf(x.Grouped), byteOf(x.Claims)), uint64(x.Count), x.After.MS, x.After.Seq)
		dst = wire.AppendBytes(wire.AppendBytes(wire.AppendBytes(dst, x.Member), x.Group), x.Consumer)
	}
	return dst
}

func (r *reader) extents() (all []fsm.Extent) {
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		all = append(all, fsm.Extent{
			Kind: keyspace.Kind(r.Byte()), Grouped: r.Bool(), Claims: r.Bool(), Count: int64(min(r.Number(), math.MaxInt32)),
			After: keyspace.StreamID{MS: r.Number(), Seq: r.Number()}, Member: r.Bytes(), Group: r.Bytes(), Consumer: r.Bytes(),
		})
	}
	return all
}

func byteOf(b bool) byte {
	if b {
		return 1
	}
	return 0
}

func appendValues(dst []byte, values []fsm.HeldKey) []byte {
	dst = appendNumber(dst, uint64(len(values)))
	for i := range values {
		h := &values[i]
		dst = wire.AppendBytes(appendNumber(appendNumber(dst, uint64(h.DB)), uint64(h.ExpireAt)), h.Key)
		value := h.Payload()
		if dst = append(dst, byteOf(value != nil)); value != nil {
			dst = wire.AppendBytes(dst, value)
		}
	}
	return dst
}

func appendLoan(dst []byte, loan *fsm.Loan) []byte {
	dst = appendValues(appendNumber(dst, loan.Number), loan.Keys)
	for _, h := range loan.Awaited { // only for pipelined scripts; see pipeline.go
		dst = appendNumber(dst, uint64(h))
	}
	return dst
}

// reader decodes a message.
type reader struct{ wire.Reader }

// end returns errMalformed if decoding failed or bytes remain.
func (r *reader) end() error {
	if r.Bad || len(r.Rest) > 0 {
		return errMalformed
	}
	return nil
}

func (r *reader) group() uint32 {
	n := r.Number()
	if n > 1<<32-1 {
		r.Fail()
		return 0
	}
	return uint32(n)
}

func (r *reader) text() string { return string(r.Bytes()) }

func (r *reader) tx() fsm.Across {
	return fsm.Across{ID: r.text(), Node: r.text(), Home: r.group(), Tick: r.Number()}
}

// database decodes a database number, which may exceed this node's configured databases.
func (r *reader) database() int {
	n := r.Number()
	if n > math.MaxInt32 || !fsm.IsDatabase(int(n)) {
		r.Fail()
		return 0
	}
	return int(n)
}

func (r *reader) keys() []fsm.NeededKey {
	n := r.Count()
	keys := make([]fsm.NeededKey, 0, min(n, 1024))
	for ; n > 0 && !r.Bad; n-- {
		k := fsm.NeededKey{DB: r.database()}
		use := r.Byte()
		k.Writes, k.NoValue, k.Touches, k.Counted, k.Key = use&1 != 0, use&2 != 0, use&4 != 0, use&8 != 0, r.Bytes()
		if k.MayStay, k.Tied, k.Links = use&16 != 0, use&64 != 0, use&128 != 0; use&32 != 0 {
			k.Extents = r.extents()
		}
		keys = append(keys, k)
	}
	return keys
}

func (r *reader) values() []fsm.HeldKey {
	n := r.Count()
	if n == 0 {
		return nil
	}
	values := make([]fsm.HeldKey, 0, min(n, 1024))
	for ; n > 0 && !r.Bad; n-- {
		h := fsm.HeldKey{DB: r.database(), ExpireAt: int64(r.Number()), Key: r.Bytes()}
		if r.Byte() == 1 {
			h.Value = r.Bytes()
		}
		values = append(values, h)
	}
	return values
}

// large decodes the rest of a lockTooLarge response, with which a shard declines to lock and send
// large values: their size in bytes, and the index of the largest among the request's keys. keys is
// the number of keys in the request.
func (r *reader) large(keys int) lockResult {
	bytes, key := r.Number(), r.Number()
	if r.end() != nil || bytes == 0 || bytes > 1<<62 || key >= uint64(keys) {
		return lockResult{err: store.ErrUncertain}
	}
	return lockResult{large: store.Large{Bytes: int(bytes), Key: int(key)}}
}

// loan decodes a granted lock and its values, which must end the message.
func (r *reader) loan(group uint32) (fsm.Loan, error) {
	loan := fsm.Loan{Group: group, Number: r.Number(), Keys: r.values()}
	for len(r.Rest) > 0 && !r.Bad {
		loan.Awaited = append(loan.Awaited, fsm.KeyHash(r.Number()))
	}
	if r.end() != nil {
		return fsm.Loan{}, store.ErrUncertain
	}
	return loan, nil
}
