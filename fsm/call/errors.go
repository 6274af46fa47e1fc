package call

import "strings"

// Error replies that several command families share. Their texts are those of Redis.
const (
	ErrWrongType       = "WRONGTYPE Operation against a key holding the wrong kind of value"
	ErrNotInteger      = "ERR value is not an integer or out of range"
	ErrNotFloat        = "ERR value is not a valid float"
	ErrSyntax          = "ERR syntax error"
	ErrNoSuchKey       = "ERR no such key"
	ErrMustPositive    = "ERR value is out of range, must be positive"
	ErrOverflow        = "ERR increment or decrement would overflow"
	ErrNaNOrInf        = "ERR increment would produce NaN or Infinity"
	ErrDBIndex         = "ERR DB index is out of range"
	ErrCursor          = "ERR invalid cursor"
	ErrTimeout         = "ERR timeout is not a float or out of range"
	ErrTimeoutNegative = "ERR timeout is negative"
	ErrTimeoutRange    = "ERR timeout is out of range"
	ErrLimit           = "ERR LIMIT can't be negative"
	ErrNumKeys         = "ERR numkeys should be greater than 0"
	ErrCount           = "ERR count should be greater than 0"
	ErrRange           = "ERR value is out of range"
	ErrNumKeysArgs     = "ERR Number of keys can't be greater than number of args"
	// ErrReplyLimit has no counterpart in Redis. See ReadCall.ReplyRepeated.
	ErrReplyLimit = "ERR the reply would exceed proto-max-bulk-len"
)

// ErrExpireTime returns the error reply for an expiry that is out of range. name is the command's
// name in lower case.
func ErrExpireTime(name string) string { return "ERR invalid expire time in '" + name + "' command" }

// ErrArity returns the error reply for a wrong number of arguments. It is for rules that Spec.Arity
// cannot express, such as the pairs of MSET. name is the command's name in lower case.
func ErrArity(name string) string {
	return "ERR wrong number of arguments for '" + name + "' command"
}

// ErrFormat trims trailing line breaks, as Redis does, from an error that ends with a client's
// argument.
func ErrFormat(text string) string { return strings.TrimRight(text, "\r\n") }
