package expiry

import (
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// Options are the options that SET, MSETEX, GETEX, HSETEX and HGETEX have in common.
type Options struct {
	NX, XX, KeepTTL, Persist bool

	Number   []byte // The number after EX, PX, EXAT or PXAT, or nil.
	Seconds  bool   // The number is in seconds, not milliseconds.
	Relative bool   // The number counts from now.
	Word     string // Which of the four options was given.
}

// Form selects the options that a command accepts besides an expiry.
type Form uint8

// The values of Form.
const (
	SetForm Form = iota // NX, XX and KEEPTTL
	GetForm             // PERSIST
)

// Parse parses all of args, and returns false on a syntax error.
func Parse(args [][]byte, form Form) (o Options, ok bool) {
	for i := 0; i < len(args); {
		n := o.Take(args, i, form)
		if n == 0 {
			return o, false
		}
		i += n
	}
	return o, true
}

// Take parses the option at args[i]. It returns the number of arguments consumed, or 0 if the
// option is unknown or conflicts with an earlier one. As in Redis, an option may be repeated.
func (o *Options) Take(args [][]byte, i int, form Form) int {
	switch a := args[i]; {
	case form == SetForm && call.IsWord(a, "NX") && !o.XX:
		o.NX = true
	case form == SetForm && call.IsWord(a, "XX") && !o.NX:
		o.XX = true
	case form == SetForm && call.IsWord(a, "KEEPTTL") && o.Word == "":
		o.KeepTTL = true
	case form == GetForm && call.IsWord(a, "PERSIST") && o.Word == "":
		o.Persist = true
	case o.TakeExpiry(args, i):
		return 2
	default:
		return 0
	}
	return 1
}

// TakeExpiry parses EX, PX, EXAT or PXAT at args[i], and stores the number that follows. It returns
// false if either is missing, or if the option conflicts with an earlier one.
func (o *Options) TakeExpiry(args [][]byte, i int) bool {
	word := Word(args[i])
	if word == "" || o.Word != "" && o.Word != word || o.KeepTTL || o.Persist || i+1 == len(args) {
		return false
	}
	o.Word, o.Number = word, args[i+1]
	o.Seconds = word == "EX" || word == "EXAT"
	o.Relative = word == "EX" || word == "PX"
	return true
}

// Word returns a in upper case if it is EX, PX, EXAT or PXAT, and otherwise "".
func Word(a []byte) string {
	for _, word := range [...]string{"EX", "PX", "EXAT", "PXAT"} {
		if call.IsWord(a, word) {
			return word
		}
	}
	return ""
}

// At returns the expiry in Unix milliseconds, given the current time. If the number is invalid, it
// returns the error reply for the named command.
func (o *Options) At(now int64, name string) (at int64, errText string) {
	n, ok := keyspace.ParseInt(o.Number)
	if !ok {
		return 0, call.ErrNotInteger
	}
	if n <= 0 || o.Seconds && n > math.MaxInt64/1000 {
		return 0, call.ErrExpireTime(name)
	}
	if o.Seconds {
		n *= 1000
	}
	if o.Relative {
		if n > math.MaxInt64-now {
			return 0, call.ErrExpireTime(name)
		}
		n += now
	}
	return n, ""
}

// Allows reports whether NX and XX let a command change a key; e is nil for a missing one.
func (o *Options) Allows(e *keyspace.Entry) bool {
	return !(o.NX && e != nil || o.XX && e == nil)
}
