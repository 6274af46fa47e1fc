package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/slots/hashslot"
)

// What would stop a restore in the middle is looked for before anything is deleted or
// written: databases that the server doesn't have, commands and keys that the user may not
// use, memory. Commands are tried in a form that changes nothing.

// needs is what the check of a source has found about what is to be restored.
type needs struct {
	memory [hashslot.Count]int64 // about what the keys of each slot will take
	// persistent is the part of memory for keys without a TTL. It omits the source's last key,
	// because a server accepts the write that takes it over its limit, unless that key is large.
	persistent [hashslot.Count]int64
	lastSlot   uint16
	lastBytes  int64 // what persistent omits
	// largest is, for each slot, the memory of the largest key that is sent in pieces.
	largest [hashslot.Count]int64
	// unbuildable are the large keys that no commands can recreate, without their values.
	unbuildable []*item
	large       map[keyspace.Kind]bool
	// rebuilds has one example, by name, of each command that builds a large object.
	rebuilds map[string][]string
	// objects has, by type name, the payload of the first object that is sent with RESTORE.
	objects map[string][]byte
}

// measure is a visitor that adds a key's needs.
func (r *restoring) measure(rec *rdb.Record, size int64) error {
	if rec.Kind != rdb.KeyValue {
		return nil
	}
	db, wanted := target(r.top, rec.DB, r.o.DB)
	if !wanted {
		return nil
	}
	r.done.Keys++
	r.captures.noteKey(db, rec.Key)
	if size >= r.o.LargeFrom && !buildable(&rec.Value) {
		r.needs.unbuildable = append(r.needs.unbuildable, &item{key: bytes.Clone(rec.Key), slot: int(hashslot.Of(rec.Key)), db: db})
	}
	if rec.ExpireAt != 0 && rec.ExpireAt <= time.Now().UnixMilli() {
		return nil
	}
	r.rules.check(rec, r.top, r.show)
	r.needs.addMemory(rec, size >= r.o.LargeFrom)
	if size >= r.o.LargeFrom {
		r.needs.large[rec.Value.Kind()] = true
		r.noteRebuild(&rec.Value)
	} else if t := rec.Value.ObjectType(); t != nil && r.needs.objects[t.Name] == nil {
		r.needs.objects[t.Name] = rdb.AppendDump(nil, &rec.Value)
	} else if rec.Value.NextFieldExpiry() != 0 && r.needs.objects[expiringHash] == nil {
		r.needs.objects[expiringHash] = rdb.AppendDump(nil, &rec.Value)
	}
	return nil
}

// expiringHash is the name in needs.objects of a hash whose payload only some servers can read.
const expiringHash = "hash with expiring fields"

// rebuildKey stands for the key in the examples of needs.rebuilds.
const rebuildKey = "\x00key"

// noteRebuild collects the commands that v needs beyond builders, so that mayBuild can try them.
func (r *restoring) noteRebuild(v *keyspace.Value) {
	if v.NextFieldExpiry() != 0 {
		r.needs.rebuilds["HPEXPIREAT"] = []string{"HPEXPIREAT", rebuildKey, "1", "FIELDS", "1", "x"}
	}
	if v.Kind() != keyspace.KindObject {
		return
	}
	for command := range v.ObjectType().Rebuild([]byte(rebuildKey), v.Object()) {
		if name := string(command[0]); r.needs.rebuilds[name] == nil {
			for _, arg := range command {
				r.needs.rebuilds[name] = append(r.needs.rebuilds[name], string(arg))
			}
		}
	}
}

// prepare returns what would stop the restore.
func (r *restoring) prepare(ctx context.Context) error {
	err := r.checkUnbuildable(ctx)
	if err == nil {
		err = r.planCaptures(ctx)
	}
	if err == nil {
		err = r.planIndexes(ctx)
	}
	if err == nil {
		err = r.top.everywhere(ctx, func() {}, r.ready)
	}
	if err == nil && r.done.Contents.Keys > 0 {
		err = r.mayWrite(ctx)
	}
	if err == nil {
		err = r.acceptsObjects(ctx)
	}
	if err == nil {
		err = r.checkRegion(ctx)
	}
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	return nil
}

// checkUnbuildable returns an error if the restore would have to write a key that it cannot build.
func (r *restoring) checkUnbuildable(ctx context.Context) error {
	for _, it := range r.needs.unbuildable {
		if !r.o.Flush && !r.o.Replace { // An existing key is skipped.
			if exists, err := r.top.exists(ctx, it); err != nil {
				return err
			} else if exists {
				continue
			}
		}
		return unbuildableError(it.key, it.db)
	}
	return nil
}

// exists reports whether the server has a key.
func (t *topology) exists(ctx context.Context, it *item) (found bool, err error) {
	d := &delivery{top: t}
	d.commands = func(it *item) [][][]byte { return [][][]byte{{[]byte("EXISTS"), it.key}} }
	d.take = func(_ context.Context, _ *conn, _ *item, answers []answer) (bool, error) {
		found = answers[0].Int != 0
		return answers[0].err == nil, answers[0].err
	}
	ctx = d.start(ctx)
	err = d.finish(ctx, d.add(ctx, it))
	return found, err
}

// ready looks at one server. The connection can't be used for anything else afterwards.
func (r *restoring) ready(c *conn) error {
	for _, db := range r.done.Contents.Databases {
		if db, wanted := target(r.top, db, r.o.DB); wanted {
			if err := c.enter(db); err != nil {
				return err
			}
		}
	}
	user, err := r.userOf(c)
	if err != nil {
		return err
	}
	var commands [][]string
	if r.o.Flush { // which no server takes with two arguments
		commands = append(commands, []string{"FLUSHALL", "no", "no"}, []string{"FUNCTION", "FLUSH", "no"})
	}
	if len(r.done.Contents.Libraries) > 0 {
		commands = append(commands, []string{"FUNCTION", "LIST"}, []string{"FUNCTION", "LOAD", "REPLACE", "no"})
	}
	for _, command := range commands {
		if err := c.allows(user, command); err != nil {
			return err
		}
	}
	if err := r.enoughMemory(c); err != nil {
		return err
	}
	if err := r.checkLibraries(c); err != nil {
		return err
	}
	return r.mayBuild(c)
}

// userOf returns as whom the tool comes. At the operator's socket that is no user, whatever the default one may do.
func (r *restoring) userOf(c *conn) (string, error) {
	if !isSocket(r.o.To.Addr) || r.o.To.User != "" {
		return cmp.Or(r.o.To.User, defaultUser), nil
	}
	me, err := c.do("ACL", "WHOAMI")
	if isRefusal(err) { // who may not ask isn't the operator
		return defaultUser, nil
	}
	return string(me.Text), err
}

// allows returns an error if the user may not run a command, which has no effect, or arguments that it refuses.
func (c *conn) allows(user string, command []string) error {
	r, err := c.do(append([]string{"ACL", "DRYRUN", user}, command...)...)
	if err == nil && string(r.Text) != "OK" {
		return refusal{c.addr, "NOPERM " + string(r.Text)}
	}
	if !isRefusal(err) {
		return err
	}
	// Not everybody may ask, and not every server has the answer.
	_, err = c.do(command...)
	var refused refusal
	if errors.As(err, &refused) && refused.code() == "ERR" && !strings.HasPrefix(refused.text, "ERR unknown") {
		return nil // it is about the arguments
	}
	return err
}

// builders are the commands that build a large value under the key @: see pieces.
var builders = map[keyspace.Kind]string{
	keyspace.KindString: "SETRANGE @ 0 x",
	keyspace.KindList:   "RPUSH @ x, LLEN @",
	keyspace.KindSet:    "SADD @ x",
	keyspace.KindHash:   "HSET @ x x",
	keyspace.KindZSet:   "ZADD @ 1 x",
	keyspace.KindStream: "XADD @ 1-1 x x, XLEN @, XSETID @ 1-1 ENTRIESADDED 1 MAXDELETEDID 0-0, XGROUP DESTROY @ x, " +
		"XGROUP CREATE @ x 0 ENTRIESREAD 0, XGROUP CREATECONSUMER @ x x, XCLAIM @ x x 0 1-1 JUSTID",
}

// mayBuild puts the commands for large values into a transaction that ends with the connection.
func (r *restoring) mayBuild(c *conn) error {
	if len(r.needs.large) == 0 {
		return nil
	}
	if _, err := c.transaction(); err != nil {
		return err
	}
	commands := "EXISTS @, PEXPIRE @ 1, PERSIST @, PEXPIREAT @ 1, RENAME @ @, RENAMENX @ @, UNLINK @"
	for kind := range r.needs.large {
		if kind != keyspace.KindObject {
			commands += ", " + builders[kind]
		}
	}
	key := string(asideOf(r.top.slotOf(c.addr)))
	if _, err := c.do("MULTI"); err != nil {
		return err
	}
	for _, example := range r.needs.rebuilds {
		command := slices.Clone(example)
		for i, arg := range command {
			if arg == rebuildKey {
				command[i] = key
			}
		}
		if _, err := c.do(command...); err != nil {
			return err
		}
	}
	for command := range strings.SplitSeq(commands, ", ") {
		if _, err := c.do(strings.Fields(strings.ReplaceAll(command, "@", key))...); err != nil {
			return err
		}
	}
	return nil
}

// mayWrite tries whether each server takes keys. Who may write the empty key may write any, as only the pattern
// * matches it; for others all keys are tried.
func (r *restoring) mayWrite(ctx context.Context) error {
	value := keyspace.NewString([]byte("x"))
	payload := rdb.AppendDump(nil, &value)
	err := r.try(ctx, payload, func(add func(*item) error) error {
		err := add(&item{slot: int(hashslot.Of(nil))})
		for _, at := range r.top.servers() {
			if slot := r.top.slotOf(at); err == nil {
				err = add(&item{key: asideOf(slot), slot: slot})
			}
		}
		return err
	})
	var no refusal
	switch {
	case !errors.As(err, &no):
		return err
	case no.code() != "NOPERM":
		return no // the key has no part in it
	}
	r.show.begin("permissions", r.s.size)
	return r.try(ctx, payload, func(add func(*item) error) error {
		_, err := r.s.read(ctx, r.show, func(rec *rdb.Record, _ int64) error {
			if rec.Kind != rdb.KeyValue {
				return nil
			}
			db, wanted := target(r.top, rec.DB, r.o.DB)
			if !wanted {
				return nil
			}
			return add(&item{key: bytes.Clone(rec.Key), slot: int(hashslot.Of(rec.Key)), db: db, size: int64(len(rec.Key))})
		})
		return err
	})
}

// acceptsObjects returns an error if the server refuses a type of object. It may not know the type,
// be below its feature level, or be an active-active database that cannot merge it.
func (r *restoring) acceptsObjects(ctx context.Context) error {
	for name, payload := range r.needs.objects {
		// The key must be missing, or RESTORE would not read the payload.
		slot := r.top.slotOf(r.top.servers()[0])
		err := r.try(ctx, payload, func(add func(*item) error) error {
			return add(&item{key: asideOf(slot), slot: slot})
		})
		var no refusal
		switch {
		case err == nil:
		case !errors.As(err, &no):
			return err
		case no.code() != "NOPERM": // The user may be limited to the backup's own keys.
			return fmt.Errorf("the server does not accept values of type %s: %w", name, no)
		}
	}
	return nil
}

// try sends a RESTORE for keys that does nothing: the value has expired, and a key that exists stays.
func (r *restoring) try(ctx context.Context, payload []byte, keys func(add func(*item) error) error) error {
	d := &delivery{top: r.top}
	d.commands = func(it *item) [][][]byte {
		commands := [][][]byte{{[]byte("RESTORE"), it.key, []byte("1"), payload, []byte("ABSTTL")}}
		if r.o.Compare {
			commands = append(commands, compareCommands(it)...)
		}
		return commands
	}
	d.take = func(_ context.Context, _ *conn, _ *item, answers []answer) (done bool, err error) {
		for _, a := range answers {
			var no refusal
			if a.err != nil && !(errors.As(a.err, &no) && no.code() == "BUSYKEY") {
				return false, a.err
			}
		}
		return true, nil
	}
	ctx = d.start(ctx)
	return d.finish(ctx, keys(func(it *item) error { return d.add(ctx, it) }))
}
