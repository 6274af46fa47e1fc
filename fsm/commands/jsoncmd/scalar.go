package jsoncmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/jsonpath"
)

// toggle implements JSON.TOGGLE key path. Reply: the new values as 0 or 1, or as JSON text for a
// legacy path.
func toggle(c *call.WriteCall) {
	r, ok := operation{event: "json.toggle", kind: jsondoc.Bool}.apply(c, 2, func(_ *editor, m jsonpath.Match) (v, result jsondoc.Value) {
		v = jsondoc.NewBool(!m.Value.Bool())
		return v, v
	})
	switch {
	case !ok:
	case r.legacy:
		r.reply(&c.ReadCall, replyText)
	default:
		r.reply(&c.ReadCall, func(c *call.ReadCall, v jsondoc.Value) { c.Bool(v.Bool()) })
	}
}

// strAppend implements JSON.STRAPPEND key [path] value. Reply: the new lengths in bytes.
func strAppend(c *call.WriteCall) {
	if !atMost(&c.ReadCall, 4) {
		return
	}
	tail, ok := kindArg(&c.ReadCall, len(c.Args)-1, jsondoc.String)
	if !ok {
		return
	}
	pathAt := 2
	if len(c.Args) == 3 {
		pathAt = len(c.Args) // The path is omitted.
	}
	operation{"json.strappend", jsondoc.String, tail.Size()}.run(c, pathAt, func(e *editor, m jsonpath.Match) (v, result jsondoc.Value) {
		if !e.Spend(int64(m.Value.Size() / copiedBytesPerStep)) {
			return v, result
		}
		v = m.Value.Concat(tail)
		return v, jsondoc.NewInt(int64(v.StrLen()))
	})
}
