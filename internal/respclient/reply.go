package respclient

import (
	"errors"
	"fmt"
)

// A Kind is the type of a reply. Its value is the reply's first byte in RESP3.
type Kind byte

// The kinds of RESP2. Its null string and null array are both Null.
const (
	Null    Kind = '_'
	Status  Kind = '+'
	Error   Kind = '-'
	Integer Kind = ':'
	Bulk    Kind = '$'
	Array   Kind = '*'
)

// The kinds that RESP3 adds.
const (
	Double    Kind = ','
	BigNumber Kind = '('
	Boolean   Kind = '#'
	Verbatim  Kind = '='
	Set       Kind = '~'
	Map       Kind = '%'
	Push      Kind = '>'
)

// A Reply is a parsed reply. It does not refer to the Reader's buffer.
type Reply struct {
	Kind Kind
	// Text is the content of a scalar, without the format prefix of a verbatim string. It is nil
	// only for Null and for aggregates.
	Text []byte
	// Int is the value of an Integer.
	Int int64
	// Elems are the elements of an aggregate. In a Map, keys and values alternate.
	Elems []Reply
	// Omitted is the number of bytes or elements that are missing at the end. See [Limits.Budget].
	Omitted int64
}

// ErrTooLarge is returned with the beginning of a reply that does not fit into [Limits.Budget].
var ErrTooLarge = errors.New("the reply is too large")

// A ProtocolError reports a line that is not valid RESP or that exceeds the [Limits].
type ProtocolError struct {
	Line string
}

// Error implements error.
func (e *ProtocolError) Error() string { return fmt.Sprintf("invalid reply %.80q", e.Line) }

func invalid(line []byte) error { return &ProtocolError{Line: string(line)} }

// Field returns the value for name in a map, or in an array of alternating names and values. It
// returns the zero Reply if there is none.
func (r Reply) Field(name string) Reply {
	for i := 0; i+1 < len(r.Elems); i += 2 {
		if string(r.Elems[i].Text) == name {
			return r.Elems[i+1]
		}
	}
	return Reply{}
}
