package nodes

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/tool/backup"
)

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
