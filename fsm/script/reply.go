package script

import (
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/fsm/luavm/number"
	"github.com/quorate/quorate/resp"
)

// The fields of tables that stand for other replies than arrays.
var (
	keyOK        = luavm.Key("ok")
	keyDouble    = luavm.Key("double")
	keyBigNumber = luavm.Key("big_number")
	keyVerbatim  = luavm.Key("verbatim_string")
	keyFormat    = luavm.Key("format")
	keyString    = luavm.Key("string")
	keyMap       = luavm.Key("map")
	keySet       = luavm.Key("set")
)

// maxReplyDepth is the depth at which Redis's Lua stack is full.
const maxReplyDepth = 7997

// writeOutcome writes the result or the error of a run. name is the script's SHA1 or the function's
// name, and source the name of its chunk.
func (b *sandbox) writeOutcome(w *resp.Writer, failure *luavm.Error, name, source string) {
	if failure == nil {
		mark, count := w.Mark(), w.Errors
		if failure = luavm.Try(func() { b.write(w, b.state.Arg(1), 0) }); failure == nil {
			return
		}
		w.Buf, w.Errors = w.Buf[:mark], count
	}
	if failure.Abort != nil {
		w.Error(abortMessage(failure, name, source))
	} else {
		w.Error(strings.TrimRight(errorMessage(failure.Value, name), "\r\n"))
	}
}

func abortMessage(e *luavm.Error, name, source string) string {
	message := e.Where.Prefix() + e.Abort.Error()
	if errors.Is(e.Abort, luavm.ErrStopped) {
		message = "Script killed by user with SCRIPT KILL..."
	}
	if e.Where.Source != "" {
		source = fmt.Sprintf("%s:%d", e.Where.Source, e.Where.Line)
	}
	return fmt.Sprintf("ERR %s script: %s, on %s.", message, name, source)
}

func errorMessage(raised luavm.Value, name string) string {
	t := raised.Table()
	if t == nil { // the error handler has failed
		message, _ := raised.Text()
		return fmt.Sprintf("ERR Error running script %s, %.100s", name, message)
	}
	message, ok := t.Get(keyErr).Text()
	if message = luavm.CString(message); !ok {
		message = "ERR unknown error"
	}
	source, hasSource := t.Get(keySource).Text()
	if line, hasLine := t.Get(keyLine).Text(); hasSource && hasLine {
		message += fmt.Sprintf(" script: %s, on %s:%s.", name, source, line)
	}
	return message
}

// write converts a Lua value to a reply, by the rules in Redis's Lua API reference.
func (b *sandbox) write(w *resp.Writer, v luavm.Value, depth int) {
	b.state.Spend(1)
	switch kind := v.Kind(); {
	case depth > maxReplyDepth:
		w.Error("ERR reached lua stack limit")
	case kind == luavm.KindString:
		w.BulkString(b.charged(v))
	case kind == luavm.KindNumber:
		w.Int(number.Int64(v.Float()))
	case kind == luavm.KindTable:
		if t := v.Table(); t.IsList() || !b.writeTyped(w, t, depth) {
			b.writeArray(w, t, depth)
		}
	case kind == luavm.KindBool && b.proto == 3:
		w.Truth(v.Truthy())
	case kind == luavm.KindBool && v.Truthy():
		w.Int(1)
	default:
		w.Null()
	}
}

// charged returns a string that is about to be copied into the reply.
func (b *sandbox) charged(v luavm.Value) string {
	b.state.Allocate(int64(len(v.Str())))
	return v.Str()
}

var lineBreaks = strings.NewReplacer("\r", " ", "\n", " ")

// writeTyped writes a table that has one of the special fields, and otherwise reports false.
func (b *sandbox) writeTyped(w *resp.Writer, t *luavm.Table, depth int) bool {
	var format, text luavm.Value
	if verbatim := t.Get(keyVerbatim).Table(); verbatim != nil {
		format, text = verbatim.Get(keyFormat), verbatim.Get(keyString)
	}
	switch {
	case t.Get(keyErr).IsString():
		w.Error(strings.TrimRight(luavm.CString(b.charged(t.Get(keyErr))), "\r\n"))
	case t.Get(keyOK).IsString():
		w.Simple(lineBreaks.Replace(luavm.CString(b.charged(t.Get(keyOK)))))
	case t.Get(keyDouble).IsNumber():
		w.Double(resp.AppendDouble(nil, t.Get(keyDouble).Float()))
	case t.Get(keyBigNumber).IsString():
		w.BigNumber(lineBreaks.Replace(b.charged(t.Get(keyBigNumber))))
	case format.IsString() && text.IsString():
		w.Verbatim((luavm.CString(b.charged(format)) + "   ")[:3], b.charged(text))
	case t.Get(keyMap).Table() != nil:
		b.writePairs(w, t.Get(keyMap).Table(), depth, true)
	case t.Get(keySet).Table() != nil:
		b.writePairs(w, t.Get(keySet).Table(), depth, false)
	default:
		return false
	}
	return true
}

// writeArray writes the elements up to the first nil.
func (b *sandbox) writeArray(w *resp.Writer, t *luavm.Table, depth int) {
	n := 0
	for !t.GetInt(n + 1).IsNil() {
		n++
	}
	b.state.Allocate(int64(n) * elementBytes)
	w.Array(n)
	for i := range n {
		b.write(w, t.GetInt(i+1), depth+1)
	}
}

// elementBytes is charged for each element of a reply, which can repeat one table many times.
const elementBytes = 16

func (b *sandbox) writePairs(w *resp.Writer, t *luavm.Table, depth int, isMap bool) {
	n := 0
	var c luavm.Cursor
	for key, _ := t.Next(&c); !key.IsNil(); key, _ = t.Next(&c) {
		n++
	}
	if b.state.Allocate(int64(n) * elementBytes); isMap {
		w.Map(n)
	} else {
		w.Set(n)
	}
	c = 0
	for key, value := t.Next(&c); !key.IsNil(); key, value = t.Next(&c) {
		if b.write(w, key, depth+1); isMap {
			b.write(w, value, depth+1)
		}
	}
}
