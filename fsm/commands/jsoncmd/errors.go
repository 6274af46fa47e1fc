package jsoncmd

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/jsondoc"
)

var (
	errNoKey      = errors.New("could not perform this operation on a key that doesn't exist")
	errNotRoot    = errors.New("new objects must be created at the root")
	errStaticPath = errors.New("wrong static path")
	errIndex      = errors.New("index out of bounds")
	errOverflow   = errors.New("numeric overflow")
	errNotFinite  = errors.New("result is not a number")
	errReplySize  = errors.New("JSON reply too large: the limit is twice the document's size plus 64 MiB; select fewer values")
)

// A missingPath is the error for a path that must match but does not.
type missingPath []byte

func (p missingPath) Error() string { return fmt.Sprintf("Path '%.256s' does not exist", []byte(p)) }

// failed replies with err unless it is nil, and reports whether it has.
func failed(c *call.ReadCall, err error) bool {
	if errors.Is(err, call.ErrNoMemory) {
		c.Error(err.Error())
	} else if err != nil {
		c.Error("ERR " + err.Error())
	}
	return err != nil
}

func wrongKind(c *call.ReadCall, want, found jsondoc.Kind) {
	c.Error("WRONGTYPE wrong type of path value - expected " + want.String() + " but found " + found.String())
}
