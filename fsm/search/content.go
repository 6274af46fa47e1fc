package search

import (
	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/jsonpath"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/fsm/search/meter"
	"github.com/quorate/quorate/fsm/search/schema"
)

// This file reads the values of indexed keys, both to index them and to return their fields from a
// search query. A location is a hash field or a JSON path. To pause is to release the shard's lock
// during a query, which lets writes change the keyspace.

// content reads a hash or a JSON document. A hash is valid only until the keyspace changes, so its user
// must not pause. JSON is immutable.
type content struct {
	hash   *keyspace.Hash // Nil for JSON.
	root   jsondoc.Value
	budget *jsonpath.Budget // For all paths. The user of JSON must set it.
	now    int64            // Hash fields that have expired by this time are hidden.
}

// contentOf returns false if a value does not have the type that the schema indexes.
func contentOf(s *schema.Schema, v *keyspace.Value, now int64) (content, bool) {
	if !s.JSON && v.Kind() == keyspace.KindHash {
		return content{hash: v.Hash(), now: now}, true
	}
	if s.JSON && v.Kind() == keyspace.KindObject {
		if holder, ok := v.Object().(jsondoc.Holder); ok {
			return content{root: holder.Root()}, true
		}
	}
	return content{}, false
}

func (c *content) expired(at int64) bool { return at != 0 && at <= c.now }

// nextExpiry returns the earliest future expiry of a field, or zero. alive is false if all fields have
// expired.
func (c *content) nextExpiry() (next int64, alive bool) {
	if c.hash == nil {
		return 0, true
	}
	if first := c.hash.NextExpiry(); !c.expired(first) {
		return first, true
	}
	c.hash.EachTimed(func(_, _ []byte, at int64) bool {
		if !c.expired(at) {
			next, alive = earlier(next, at), true
		}
		return true
	})
	return next, alive
}

// earlier returns the earlier of two expiry times, where zero means never.
func earlier(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// hashField returns a copy of a field of a hash.
func (c *content) hashField(name string) (string, bool) {
	var scratch listpack.Scratch
	value, ok := c.hash.Get([]byte(name), &scratch)
	if !ok || c.hash.Volatile() > 0 && c.expired(c.hash.ExpireAt([]byte(name))) {
		return "", false
	}
	return string(value), true
}

// load returns the first value at a location. If all is set, it returns the text of a JSON array of all
// values instead.
func (c *content) load(l schema.Location, all bool) (v expr.Value, err error) {
	if c.hash != nil {
		if s, ok := c.hashField(l.Identifier); ok {
			v = expr.Str(s)
		}
		return v, nil
	}
	if l.Path == nil {
		return v, nil
	}
	matches, err := l.Path.AppendValues(nil, c.root, c.budget)
	switch {
	case len(matches) == 0 || err != nil:
		return v, err
	case all:
		return arrayOf(matches...)
	}
	switch first := matches[0]; first.Kind() {
	case jsondoc.Null:
		return expr.Value{Kind: expr.Null}, nil
	case jsondoc.Bool:
		return expr.Bool(first.Bool()), nil
	case jsondoc.Int, jsondoc.Float:
		return expr.Value{Kind: expr.Number, Num: first.Float(), Str: string(first.AppendText(nil))}, nil
	case jsondoc.String:
		return expr.Str(first.Str()), nil
	default:
		return expr.Str(string(first.AppendText(nil))), nil
	}
}

func arrayOf(values ...jsondoc.Value) (expr.Value, error) {
	size := 1
	for _, v := range values {
		if size += v.Size() + 1; size > meter.MaxBytes {
			return expr.Value{}, meter.ErrMemory
		}
	}
	text := make([]byte, 0, size)
	for _, v := range values {
		text = v.AppendText(append(text, ','))
	}
	text[0] = '['
	return expr.Str(string(append(text, ']'))), nil
}

// whole returns a list of all names and values, except hidden ones. For all, see load.
func (c *content) whole(s *schema.Schema, all bool) (expr.Value, error) {
	switch {
	case c.hash == nil && all:
		v, err := arrayOf(c.root)
		return expr.ListOf(expr.Str("$"), v), err
	case c.hash == nil:
		return expr.ListOf(expr.Str("$"), expr.Str(string(c.root.AppendText(nil)))), nil
	case c.hash.MemUsage() > meter.MaxBytes:
		return expr.Value{}, meter.ErrMemory
	}
	items := make([]expr.Value, 0, 2*c.hash.Len())
	c.hash.EachTimed(func(name, value []byte, at int64) bool {
		if !c.expired(at) && !s.Hides(string(name)) {
			items = append(items, expr.Str(string(name)), expr.Str(string(value)))
		}
		return true
	})
	return expr.ListOf(items...), nil
}
