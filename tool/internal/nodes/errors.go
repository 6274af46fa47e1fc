package nodes

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/tool/backup"
)

// This file classifies errors for the tools that must continue through failovers and slot
// migrations, such as "quorate lock". A backup.Refusal is an error reply from a server, and is
// "passing" if its cause is temporary, such as an election. Any other error, such as a lost
// connection, counts as retryable, although the command may have run.

// Retryable reports whether another attempt may succeed.
func Retryable(err error) bool {
	r, ok := errors.AsType[*backup.Refusal](err)
	return !ok || r.Passing() || HasCode(err, "MOVED", "UNBLOCKED")
}

// HasCode reports whether err is an error reply that starts with one of the codes.
func HasCode(err error, codes ...string) bool {
	r, ok := errors.AsType[*backup.Refusal](err)
	return ok && slices.Contains(codes, r.Code())
}
