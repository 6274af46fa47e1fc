package jsoncmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/jsonpath"
)

// This file implements the commands on arrays inside a JSON document. Each applies to the arrays
// that a path matches. Values are immutable, so a write gives operation (write.go) a function that
// returns the new array and the result for the reply. Work is charged in steps to a budget, which
// ends an expensive command at the same point on every replica.

// arrAppend implements JSON.ARRAPPEND key path value [value ...]. Reply: the new lengths.
func arrAppend(c *call.WriteCall) { insert(c, "json.arrappend", 3, func(n int) int { return n }) }

// arrInsert implements JSON.ARRINSERT key path index value [value ...]. Reply: the new lengths.
func arrInsert(c *call.WriteCall) {
	if index, ok := indexArg(&c.ReadCall, 3, 0); ok {
		insert(c, "json.arrinsert", 4, func(n int) int { return absolute(index, n) })
	}
}

// absolute converts an index that may count from the end of n elements.
func absolute(index, n int) int {
	if index < 0 {
		return index + n
	}
	return index
}

// insert adds the arguments from first on to each array, at a position that depends on its length.
func insert(c *call.WriteCall, event string, first int, position func(n int) int) {
	elements, size, depth := make([]jsondoc.Member, len(c.Args)-first), 0, 0
	for i := range elements {
		v, ok := valueArg(&c.ReadCall, first+i)
		if size += v.Size() + 1; !ok || size > jsondoc.MaxSize && failed(&c.ReadCall, jsondoc.ErrSize) {
			return
		}
		elements[i].Value, depth = v, max(depth, v.Depth())
	}
	operation{event, jsondoc.Array, size}.run(c, 2, func(e *editor, m jsonpath.Match) (v, result jsondoc.Value) {
		n := e.rewrite(m.Value)
		switch at := position(n); {
		case at < 0 || at > n:
			e.Fail(errIndex)
		case m.Depth+1+depth > jsondoc.MaxDepth:
			e.Fail(jsondoc.ErrDepth)
		case at == n:
			v = m.Value.Append(elements...)
		default:
			v = m.Value.Splice(at, at, elements...)
		}
		return v, jsondoc.NewInt(int64(n + len(elements)))
	})
}

// rewrite charges for changing an array, and returns its length.
func (e *editor) rewrite(array jsondoc.Value) int {
	e.Spend(memberSteps + int64(min(array.Size(), jsondoc.FlatSize)/4))
	return array.Len()
}

// arrPop implements JSON.ARRPOP key [path [index]]. Reply: the removed elements as JSON text, with
// null for an empty array. An index out of range stands for the nearest end.
func arrPop(c *call.WriteCall) {
	if refusesFormat(&c.ReadCall, 2) {
		return
	}
	index, ok := indexArg(&c.ReadCall, 3, -1)
	if !ok || !atMost(&c.ReadCall, 4) {
		return
	}
	r, ok := operation{event: "json.arrpop", kind: jsondoc.Array}.apply(c, 2, func(e *editor, m jsonpath.Match) (v, result jsondoc.Value) {
		n := e.rewrite(m.Value)
		if n == 0 {
			return v, result
		}
		at := min(max(absolute(index, n), 0), n-1)
		return m.Value.Splice(at, at+1), m.Value.At(at)
	})
	if ok {
		r.reply(&c.ReadCall, replyText)
	}
}

// arrTrim implements JSON.ARRTRIM key path start stop, where stop is inclusive. Reply: the new lengths.
func arrTrim(c *call.WriteCall) {
	start, stop, ok := rangeArgs(&c.ReadCall, 3)
	if !ok {
		return
	}
	operation{event: "json.arrtrim", kind: jsondoc.Array}.run(c, 2, func(e *editor, m jsonpath.Match) (v, result jsondoc.Value) {
		n := e.rewrite(m.Value)
		from, to := max(absolute(start, n), 0), min(max(absolute(stop, n), 0)+1, n)
		if from >= to {
			return jsondoc.Empty(jsondoc.Array), jsondoc.NewInt(0)
		}
		return m.Value.Splice(to, n).Splice(0, from), jsondoc.NewInt(int64(to - from))
	})
}

func rangeArgs(c *call.ReadCall, i int) (start, stop int, ok bool) {
	if start, ok = indexArg(c, i, 0); ok {
		stop, ok = indexArg(c, i+1, 0)
	}
	return start, stop, ok
}

// arrIndex implements JSON.ARRINDEX key path value [start [stop]], where stop is exclusive and 0 means
// the end. Reply: the positions, with -1 where the value is missing.
func arrIndex(c *call.ReadCall) {
	start, stop, ok := rangeArgs(c, 4)
	if !ok || !atMost(c, 6) {
		return
	}
	wanted, ok := valueArg(c, 3)
	if !ok {
		return
	}
	inspection{
		kind:  jsondoc.Array,
		noKey: func(c *call.ReadCall, _ bool) { failed(c, errNoKey) },
		measure: func(v jsondoc.Value, b *jsonpath.Budget) int {
			n := length(v, b)
			for at, m := range v.Members(max(min(absolute(start, n), n-1), 0)) {
				if stop != 0 && at >= absolute(stop, n) || !b.Visit(m) {
					break
				}
				if b.Equal(m.Value, wanted, true) {
					return at
				}
			}
			return -1
		},
	}.run(c, 1)
}
