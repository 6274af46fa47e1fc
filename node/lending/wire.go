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

// What nodes say to each other about loans: numbers are uvarints, and bytes have their length, one of these, in front.
//
//	transaction  bytes ID, bytes node, home, tick
//	keys         number of them; for each: database, u8 flags, bytes key, extents if there are any
//	values       number of them; for each: database, expiry, bytes key, u8 1 if it exists, then bytes value
//	loan         number, values

// errMalformed is returned for a message of another node that makes no sense here.
var errMalformed = errors.New("malformed cross-shard transaction message")

// Kinds of answers: these, or an error's code.
const (
	answerWhole   byte = 0   // what was asked for
	answerChunked byte = 255 // the first piece of it: see chunks.go
)

// errorCodes are the errors that a node may give to another; the first is none.
var errorCodes = []error{nil, store.ErrUncertain, store.ErrNotLeader, store.ErrNoQuorum, store.ErrOverloaded, store.ErrNoSpace,
	store.ErrTooLarge, store.ErrLoading, store.ErrWatched, store.ErrUnserved, store.ErrLent, store.ErrNoMemory, store.ErrAllKeysLocked}

// codeOf returns the place of an error in errorCodes. What isn't there leaves the outcome open.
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
	for _, h := range loan.Awaited { // only for a node that has asked for them
		dst = appendNumber(dst, uint64(h))
	}
	return dst
}

// reader reads a message.
type reader struct{ wire.Reader }

// end reports whether the message had what was read, and nothing else.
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

// database returns the number of a database. This node's configuration may have fewer.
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

// large reads the rest of a message that says which values are large, of so many keys.
func (r *reader) large(keys int) lent {
	bytes, key := r.Number(), r.Number()
	if r.end() != nil || bytes == 0 || bytes > 1<<62 || key >= uint64(keys) {
		return lent{err: store.ErrUncertain}
	}
	return lent{large: store.Large{Bytes: int(bytes), Key: int(key)}}
}

// loan reads the rest of a message.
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
