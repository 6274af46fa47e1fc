// Package wire encodes and decodes the variable-length fields of messages between nodes. Numbers
// are uvarints, and byte strings are prefixed with their length. After an error, a [Reader] returns
// zero values, so the caller can check Reader.Bad once at the end.
package wire

import "encoding/binary"

// Reader decodes a message. After an error, its methods return zero values.
type Reader struct {
	Rest []byte // The unread bytes.
	Bad  bool   // The message is malformed.
}

// Fail marks the message as malformed, and discards the rest.
func (r *Reader) Fail() { r.Rest, r.Bad = nil, true }

// Byte reads a byte.
func (r *Reader) Byte() byte {
	if len(r.Rest) == 0 {
		r.Fail()
		return 0
	}
	b := r.Rest[0]
	r.Rest = r.Rest[1:]
	return b
}

// Number reads a uvarint.
func (r *Reader) Number() uint64 {
	n, size := binary.Uvarint(r.Rest)
	if size <= 0 {
		r.Fail()
		return 0
	}
	r.Rest = r.Rest[size:]
	return n
}

// Count reads a length or an element count. It fails if that exceeds the remaining bytes, so each
// element must take at least one byte.
func (r *Reader) Count() int {
	n := r.Number()
	if n > uint64(len(r.Rest)) {
		r.Fail()
		return 0
	}
	return int(n)
}

// Bytes reads a length-prefixed byte string. The result refers to the message's memory.
func (r *Reader) Bytes() []byte {
	n := r.Count()
	b := r.Rest[:n:n]
	r.Rest = r.Rest[n:]
	return b
}

// AppendBytes appends bytes as Reader.Bytes reads them.
func AppendBytes[T ~string | ~[]byte](dst []byte, b T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

// AppendNumbers appends numbers for Reader.Number.
func AppendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// AppendBool appends a byte for Reader.Bool.
func AppendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// Bool reads the result of AppendBool.
func (r *Reader) Bool() bool { return r.Byte() == 1 }

// Done reports whether the whole message was read without an error.
func (r *Reader) Done() bool { return !r.Bad && len(r.Rest) == 0 }

// AppendStrings appends a list for Reader.Strings.
func AppendStrings(dst []byte, list []string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(list)))
	for _, s := range list {
		dst = AppendBytes(dst, s)
	}
	return dst
}

// Strings reads the result of AppendStrings. The strings are copies.
func (r *Reader) Strings() (list []string) {
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		list = append(list, string(r.Bytes()))
	}
	return list
}
