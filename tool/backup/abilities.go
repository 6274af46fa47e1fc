package backup

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
)

// This file determines which values a server can hold, and in which encoding. The target of a
// restore may be Redis, Valkey or an older Quorate, so the tool must find unsupported values before
// it changes any data. For Quorate, support depends on the feature level, the version of behavior
// that the cluster has enabled. An object is a value outside Redis's six core types, such as a JSON
// document, for which Redis needs a module.

// A valueClass groups the values that a server either all accepts or all refuses. The zero class
// has the values that every server accepts.
type valueClass struct {
	name     string
	level    rules.Level // The feature level that Quorate needs.
	module   string      // The module that Redis needs.
	portable bool        // Redis can read the value if it has the module.
}

// expiringHash is the class of hashes for which Redis and Valkey have different payloads.
var expiringHash = valueClass{name: "hash with expiring fields", level: rules.FieldExpiry}

// classOf returns the class of a value.
func classOf(v *keyspace.Value) (c valueClass) {
	if t := v.ObjectType(); t != nil {
		c.name, c.level = t.Name, rules.Level(v.Level())
		c.module, c.portable = v.RedisModule()
	} else if v.NextFieldExpiry() != 0 {
		c = expiringHash
	}
	return c
}

// abilities is what a server reveals about the values that it can hold.
type abilities struct {
	quorate     bool
	level       rules.Level // Of Quorate. It is the newest if the user may not ask.
	modules     []string    // Of another server.
	fieldExpiry bool        // Another server has hashes with expiring fields.
	form        rdb.Form    // The format of such hashes.
}

// abilities asks the server. It needs no permission, and sends no writes.
func (t *topology) abilities(ctx context.Context) (a abilities, err error) {
	err = t.anywhere(ctx, func(c *conn) (lost error) {
		ask := func(args ...string) (r reply, known bool) {
			r, err := c.do(args...)
			if err != nil && (!isRefusal(err) || isPassing(err)) {
				lost = err
			}
			return r, !refusedWith(err, "ERR unknown command")
		}
		info, _ := ask("INFO", "server", "quorate")
		a = abilities{level: rules.Newest, quorate: strings.Contains(string(info.Text), "quorate_version:")}
		if len(info.Text) == 0 {
			_, a.quorate = ask("REGIONS", "HELP")
		}
		for line := range strings.Lines(string(info.Text)) {
			if text, ok := strings.CutPrefix(strings.TrimSpace(line), "feature_level:"); ok {
				if level, _ := strconv.Atoi(text); level > 0 { // A node that is starting has none.
					a.level = rules.Level(level)
				}
			}
		}
		if a.quorate {
			return lost
		}
		hello, _ := ask("HELLO")
		for _, module := range hello.Field("modules").Elems {
			a.modules = append(a.modules, string(module.Field("name").Text))
		}
		if string(hello.Field("server").Text) == "redis" && !strings.Contains(string(info.Text), "valkey_version:") {
			a.form = rdb.ForRedis
		}
		_, a.fieldExpiry = ask("HPTTL")
		return lost
	})
	return a, err
}

// holds reports whether the server should accept the values of a class.
func (a abilities) holds(c valueClass) bool {
	switch {
	case a.quorate:
		return a.level >= c.level
	case c == expiringHash:
		return a.fieldExpiry
	}
	return c.module == "" || c.portable && slices.Contains(a.modules, c.module)
}

// describe names a class that the server refuses, with the feature level if that is the reason.
func (a abilities) describe(c valueClass) string {
	if a.quorate && a.level < c.level {
		return fmt.Sprintf("%s, which needs feature level %d", c.name, c.level)
	}
	return c.name
}

// rebuilds reports whether the server has the commands that build v in pieces. Those for objects
// other than JSON documents are Quorate's own.
func (a abilities) rebuilds(v *keyspace.Value) bool {
	module, _ := v.RedisModule()
	return a.quorate || module == "" || module == "ReJSON"
}

// payload returns the argument of RESTORE for a key. Quorate gets objects in its own layouts,
// which it also reads below feature level 8. A stream that remembers its idempotent producers needs
// the form that keeps them, whatever the target.
func (a abilities) payload(it *item) []byte {
	if producersOf(&it.value) != nil {
		return rdb.AppendWholeDump(nil, &it.value)
	}
	return rdb.AppendDumpAs(nil, &it.value, rdb.Payload{Form: a.form, Modules: !a.quorate, Key: it.key})
}

// producersOf returns the deduplication state of a stream, or nil.
func producersOf(v *keyspace.Value) *keyspace.StreamProducers {
	if v.Kind() != keyspace.KindStream {
		return nil
	}
	return v.Stream().Producers()
}
