package stringcmd

import (
	"math"
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/internal/expiry"
	"github.com/quorate/quorate/fsm/keyspace"
)

// msetexOptions returns where the options of MSETEX begin, or an error reply.
func msetexOptions(args [][]byte) (from int, errText string) {
	n, ok := keyspace.ParseInt(args[1])
	switch {
	case !ok || n < 1 || n > math.MaxInt32:
		return 0, errNumKeysRange
	case n > int64(len(args)-2)/2:
		return 0, call.ErrSyntax
	}
	return 2 + 2*int(n), ""
}

// msetex implements MSETEX numkeys key value [key value ...] [NX | XX] [EX
// seconds | PX milliseconds | EXAT unix-time-seconds | PXAT
// unix-time-milliseconds | KEEPTTL].
//
// Source: Redis 8.4 docs for MSETEX. Reply: 1 if all keys were set, 0 if none was
// because one exists (NX) or is missing (XX).
func msetex(c *call.WriteCall) {
	end, errText := msetexOptions(c.Args)
	if errText != "" {
		c.Error(errText)
		return
	}
	o, ok := expiry.Parse(c.Args[end:], expiry.SetForm)
	if !ok {
		c.Error(call.ErrSyntax)
		return
	}
	at := int64(0)
	if o.Number != nil {
		if at, errText = o.At(c.Now(), "msetex"); errText != "" {
			c.Error(errText)
			return
		}
	}
	if o.NX || o.XX {
		for i := 2; i < end; i += 2 {
			if (c.Modify(c.Args[i]) != nil) != o.XX {
				c.Int(0)
				return
			}
		}
	}
	for i := 2; i < end; i += 2 {
		assign(c, c.Args[i], c.Args[i+1], o.KeepTTL, at)
		propagateString(c, c.Args[i], c.Args[i+1], o.KeepTTL, at)
	}
	c.Int(1)
}

// logMsetex makes the expiry of MSETEX absolute.
func logMsetex(args [][]byte, now int64) [][]byte {
	end, errText := msetexOptions(args)
	if errText != "" {
		return args
	}
	o, ok := expiry.Parse(args[end:], expiry.SetForm)
	if !ok || o.Number == nil || !o.Relative {
		return args
	}
	at, errText := o.At(now, "msetex")
	if errText != "" {
		return args
	}
	out := append(make([][]byte, 0, end+3), args[:end]...)
	if o.NX {
		out = append(out, []byte("NX"))
	}
	if o.XX {
		out = append(out, []byte("XX"))
	}
	return append(out, wordPXAT, strconv.AppendInt(nil, at, 10))
}
