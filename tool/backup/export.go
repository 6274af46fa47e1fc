package backup

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
)

// This file checks a backup that is taken for loading into Redis. Some types of values need a
// module, a recent release or Quorate itself, and one such key makes the whole RDB file unloadable
// elsewhere. The check reads each shard's temporary file (its spool), and reports these keys as
// warnings.

// warnForRedis names the keys of a single-file backup that keep some or all Redis servers from
// loading it.
func (t *taking) warnForRedis(ctx context.Context) error {
	server, err := t.top.abilities(ctx)
	if err != nil {
		return err
	}
	var keys rdb.Unmovable
	t.show.begin("check", 0)
	for _, p := range t.parts {
		d := rdb.NewDecoder(io.TeeReader(io.NewSectionReader(p.spool, 0, p.Bytes), counted{t.show}))
		d.Newer, d.Skip = true, true
		for ctx.Err() == nil {
			rec, err := d.Next()
			if errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				return fmt.Errorf("shard %d: %w", p.Group, err)
			}
			if keys.Note(&rec); rec.Kind != rdb.KeyValue {
				continue
			}
			if c := classOf(&rec.Value); c.name != "" {
				if c.portable && !server.level.Has(rules.RedisModules) { // The server converts no values.
					c.portable = rec.Value.ObjectType().Portable
				}
				keys.Add(rec.DB, rec.Key, c.name+", which needs "+c.requirement(p.form))
			}
		}
	}
	for i := range keys.Types {
		t.show.warn("not every Redis server can load this file, because it has keys of type %v", &rdb.Unmovable{Types: keys.Types[i : i+1]})
	}
	return ctx.Err()
}

// requirement names the servers that can load the class from a file of the given format.
func (c valueClass) requirement(form rdb.Form) string {
	switch {
	case c == expiringHash && form == rdb.ForRedis:
		return "Redis 7.4 or later"
	case c == expiringHash:
		return "Valkey 9 or later"
	case c.portable:
		return "the module " + c.module
	}
	return "Quorate"
}
