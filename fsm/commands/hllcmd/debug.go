package hllcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/hyperloglog"
	"github.com/quorate/quorate/fsm/keyspace"
)

// pfdebug implements PFDEBUG subcommand key, where subcommand is
//
//	GETREG    the registers, of a value that becomes dense
//	DECODE    the runs of a sparse value
//	ENCODING  "dense" or "sparse"
//	TODENSE   makes a sparse value dense; 1 if it did
//
// Source: what redis-server 7.0.15 replies; the command isn't documented.
func pfdebug(c *call.WriteCall) {
	word, key := c.Args[1], c.Args[2]
	e := c.Modify(key)
	if e == nil {
		c.Error(errHLLNoKey)
		return
	}
	if sketch(&c.Request, e) == nil {
		return
	}
	b := e.Raw(0)
	switch {
	case call.IsWord(word, "GETREG"):
		if b = toDense(c, e, b); b == nil {
			return
		}
		c.Array(hyperloglog.Registers)
		for i := range hyperloglog.Registers {
			c.Int(int64(hyperloglog.DenseRegister(b, i)))
		}
	case call.IsWord(word, "DECODE"):
		if hyperloglog.EncodingOf(b) != hyperloglog.Sparse {
			c.Error(errHLLDense)
			return
		}
		text, ok := hyperloglog.AppendRuns(nil, b, c.Limits().ProtoMaxBulkLen)
		if !ok {
			c.Error(call.ErrReplyLimit)
			return
		}
		c.Bulk(text)
	case call.IsWord(word, "ENCODING"):
		c.Simple(hyperloglog.EncodingOf(b).String())
	case call.IsWord(word, "TODENSE"):
		sparse := hyperloglog.EncodingOf(b) == hyperloglog.Sparse
		if toDense(c, e, b) != nil {
			c.Bool(sparse)
		}
	default:
		c.Error(call.ErrFormat("ERR Unknown PFDEBUG subcommand '" + call.CString(word) + "'"))
	}
}

// toDense makes the HyperLogLog b at e dense and returns it, or nil if it has written an error.
func toDense(c *call.WriteCall, e *keyspace.Entry, b []byte) []byte {
	if hyperloglog.EncodingOf(b) == hyperloglog.Dense {
		return b
	}
	dense, err := hyperloglog.ToDense(b)
	if err != nil {
		c.Error(errHLLCorrupt)
		return nil
	}
	e.SetValue(keyspace.NewOwnedString(dense))
	c.Modified(c.Args[2])
	return dense
}
