package travel

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/compat/conversation/mixed"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/wire"
)

// This file reads a server through client commands, because "quorate verify" cannot notice what a
// backup has omitted.

// aspect is a row of the table "What each format keeps" in docs/backup.md.
type aspect string

const (
	keys          aspect = "key"
	libraries     aspect = "library"
	deduplication aspect = "deduplication"
	settings      aspect = "XCFGSET" // A part of the deduplication state.
	indexes       aspect = "index"
	captures      aspect = "capture"
	replies       aspect = "ONCE"
	tokens        aspect = "token"
	leases        aspect = "lease"
)

const databases = 16 // A managed database cannot have more.

// contents has the items of each aspect by name.
type contents map[aspect]map[string]string

func (c contents) add(a aspect, name, value string) {
	if c[a] == nil {
		c[a] = map[string]string{}
	}
	c[a][name] = value
}

func (c contents) without(aspects ...aspect) contents {
	c = maps.Clone(c)
	for _, a := range aspects {
		delete(c, a)
	}
	return c
}

// mustEqual reports the first differences in each aspect.
func (c contents) mustEqual(t *testing.T, want contents) {
	t.Helper()
	for _, a := range []aspect{keys, libraries, deduplication, settings, indexes, captures, replies, leases} {
		names := slices.AppendSeq(slices.Collect(maps.Keys(c[a])), maps.Keys(want[a]))
		slices.Sort(names)
		names = slices.DeleteFunc(slices.Compact(names), func(n string) bool { return c[a][n] == want[a][n] })
		for _, name := range names[:min(len(names), 3)] {
			f := mixed.CompareData(c[a], map[string]string{name: want[a][name]})
			t.Errorf("%s %s, one of %d that differ: %s", a, name, len(names), f.Detail)
		}
	}
}

// contents reads a server that has the data of fill. It starts again after an error, or if a
// restore has replaced the data meanwhile.
func (s server) contents(t *testing.T) (c contents) {
	t.Helper()
	e2e.Eventually(t, "the server's contents can be read", func() error {
		conn, err := wire.Dial(t.Context(), s.addr, e2e.Timeout)
		if err != nil {
			return err
		}
		defer conn.Close()
		r := &reader{conn: conn, contents: contents{}}
		origin := flatten(r.ask("GET", originKey))
		r.readDefinitions()
		for db := databases - 1; db >= 0; db-- {
			r.readKeys(strconv.Itoa(db))
		}
		r.retryWrites()
		if c = r.contents; origin != flatten(r.ask("GET", originKey)) && r.err == nil {
			return e2e.ErrNotYet
		}
		return r.err
	})
	return c
}

// reader collects contents. After its first error, it sends nothing and returns empty replies.
type reader struct {
	contents
	conn *wire.Conn
	err  error
}

func (r *reader) pipeline(commands ...[]string) (all []wire.Reply) {
	if r.err == nil {
		all, r.err = mixed.Succeed(r.conn, commands...)
	}
	if r.err != nil {
		return make([]wire.Reply, len(commands))
	}
	return all
}

func (r *reader) ask(args ...string) wire.Reply { return r.pipeline(args)[0] }

func (r *reader) readDefinitions() {
	for _, l := range r.ask("FUNCTION", "LIST", "WITHCODE").Elems {
		r.add(libraries, fields(l, "library_name"), fields(l, "library_code"))
	}
	for _, c := range r.ask("CHANGES", "LIST").Elems {
		r.add(captures, fields(c, "db", "name"), fields(c, "prefixes", "values", "keep"))
	}
	for _, name := range r.ask("FT._LIST").Strings() {
		info := r.ask("FT.INFO", name)
		if r.err == nil && fields(info, "indexing") != "0" {
			r.err = fmt.Errorf("the index %s is being built", name)
		}
		r.add(indexes, name, fields(info, "index_definition", "attributes"))
		r.add(indexes, name+" synonyms", sorted(r.ask("FT.SYNDUMP", name), 2))
		r.add(indexes, name+" results", flatten(r.ask("FT.SEARCH", name+"-alias", "term", "NOCONTENT", "SORTBY", "n")))
	}
}

// readKeys selects a database and reads it.
func (r *reader) readKeys(db string) {
	r.ask("SELECT", db)
	for _, key := range r.ask("KEYS", "*").Strings() {
		name := db + " " + key
		all := r.pipeline([]string{"TYPE", key}, []string{"PEXPIRETIME", key})
		switch kind := flatten(all[0]); {
		case strings.HasSuffix(key, ":lease"): // Leases and attached keys have such names.
			r.add(leases, name, kind)
		case r.contents[captures][name] == "":
			r.add(keys, name, kind+" "+flatten(all[1])+" "+r.value(kind, key))
			if kind == "stream" {
				r.add(settings, name, fields(r.ask("XINFO", "STREAM", key), "idmp-duration", "idmp-maxsize"))
			}
		}
	}
}

// omittedFields are those of XINFO STREAM that depend on the layout in memory or on the clock, or
// that describe the deduplication state.
var omittedFields = []string{"radix-tree-keys", "radix-tree-nodes", "seen-time", "active-time",
	"idmp-duration", "idmp-maxsize", "pids-tracked", "iids-tracked", "iids-added", "iids-duplicates"}

// value returns a text that does not depend on the value's encoding.
func (r *reader) value(kind, key string) string {
	switch kind {
	case "string":
		return flatten(r.ask("GET", key))
	case "list":
		return flatten(r.ask("LRANGE", key, "0", "-1"))
	case "set":
		return sorted(r.ask("SMEMBERS", key), 1)
	case "zset":
		return flatten(r.ask("ZRANGE", key, "0", "-1", "WITHSCORES"))
	case "hash":
		names := slices.Sorted(slices.Values(r.ask("HKEYS", key).Strings()))
		times := r.ask(append([]string{"HPEXPIRETIME", key, "FIELDS", strconv.Itoa(len(names))}, names...)...)
		return sorted(r.ask("HGETALL", key), 2) + flatten(times)
	case "stream":
		return flatten(r.ask("XINFO", "STREAM", key, "FULL", "COUNT", "0"), omittedFields...)
	}
	return flatten(r.ask("DUMP", key))
}

// retryWrites repeats writes of fill. They change nothing if the server remembers them.
func (r *reader) retryWrites() {
	for _, tag := range tags {
		if reply := r.ask(strings.Fields(onceWrite(tag))...); !reply.Null {
			r.add(replies, tag, flatten(reply))
		}
		r.add(deduplication, tag, flatten(r.ask(strings.Fields(idempotentWrite(tag))...)))
	}
}

// flatten returns a reply as text, without the named fields and their values.
func flatten(r wire.Reply, omit ...string) string {
	if !r.IsAggregate() {
		return string(r.Str)
	}
	var parts []string
	for i := 0; i < len(r.Elems); i++ {
		if part := flatten(r.Elems[i], omit...); slices.Contains(omit, part) {
			i++
		} else {
			parts = append(parts, part)
		}
	}
	return fmt.Sprint(parts)
}

// sorted is like flatten, for an unordered reply whose items have n elements each.
func sorted(r wire.Reply, n int) string {
	var items []string
	for item := range slices.Chunk(r.Elems, n) {
		items = append(items, flatten(wire.Reply{Kind: '*', Elems: item}))
	}
	slices.Sort(items)
	return fmt.Sprint(items)
}

// fields returns some values of a map, separated by spaces.
func fields(r wire.Reply, names ...string) string {
	values := make([]string, len(names))
	for pair := range slices.Chunk(r.Elems, 2) {
		if i := slices.Index(names, flatten(pair[0])); i >= 0 {
			values[i] = flatten(pair[1])
		}
	}
	return strings.Join(values, " ")
}
