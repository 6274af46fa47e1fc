package fsm

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// The feed is the sequence of commands ("effects") that Redis replicas and append-only files
// receive. This file translates the effects on types such as Bloom filters and time series, which
// Quorate encodes differently from Redis's modules.
//
// From rules.RedisModules on, the feed exports the effects on a type with a keyspace.RedisCodec in
// a form that Redis's module understands. Other regions have already received the original.
//
// If no commands express an effect, the feed sends the whole value. For a large value, that would
// stall the shard, so the original effect is exported as one that only Quorate understands. A Redis
// replica is then disconnected, and gets the value with its next full synchronization.
//
// A link is a key that a value names: one end of a compaction rule between two time series.

// The memory, in bytes, of the largest value that replaces an effect.
const (
	largestResent = 1 << 20
	largestBrief  = 8 << 10 // See KeepEffectsBrief.
)

// KeepEffectsBrief tells the feed whether its consumers lack Redis's modules. If so, only values up
// to largestBrief are sent whole in place of a write to a part of them. Call it after Record.
func (m *Machine) KeepEffectsBrief(brief bool) {
	if m.feed != nil {
		m.feed.brief = brief
	}
}

// translate exports an effect on such a type. If it returns false, it has exported nothing.
func (x exports) translate(f *feed, db int, args [][]byte) bool {
	cmd := table.find(args)
	if cmd == nil || len(args) < 2 || !x.m.level.Has(rules.RedisModules) {
		return false
	}
	switch nameOf(cmd) {
	case "RESTORE", "RESTORE-ASKING":
		return f.translateRestore(db, args)
	case "COPY": // Redis cannot copy probabilistic values.
		target := db
		if named := cmd.TargetDB(args); named >= 0 {
			target = named
		}
		e := x.convertible(target, args[2])
		if e != nil && !f.resend(target, e) {
			f.writeForQuorate(db, e, args)
		}
		return e != nil
	case "RENAME", "RENAMENX": // The preceding effects have removed the links from Redis's copy.
		e := x.convertible(db, args[2])
		if e == nil || e.RefuseMove(args[2]) == "" {
			return false
		}
		x.noteLinks(db, args[2], nil)
		f.append(db, args)
		// Restore the links by sending the whole value. If it is too large for that, the effects
		// that removed them have already disconnected the Redis replica.
		f.resend(db, e)
		return true
	}
	if cmd.Group != "module" {
		return false
	}
	e := x.convertible(db, args[1])
	if e == nil || !rules.ModuleNamed(e.ObjectType().Module).Provides(cmd.Name) {
		return false
	}
	t := e.ObjectType()
	commands := t.Redis.Effects(args, e)
	for _, command := range commands {
		f.required.addType(e.Key(), t, true)
		f.append(db, command)
	}
	if commands == nil && (f.brief && e.Object().MemUsage() > largestBrief || !f.resend(db, e)) {
		f.writeForQuorate(db, e, args)
	}
	return true
}

// convertible returns the entry of a key whose type has a keyspace.RedisCodec, or nil.
func (x exports) convertible(db int, key []byte) *keyspace.Entry {
	e := x.m.ks.DB(db).Find(hashslot.Of(key), key)
	if e == nil || e.ObjectType() == nil || e.ObjectType().Redis == nil {
		return nil
	}
	return e
}

// links returns the keys that the value of a key names, if effects are wanted.
func (x exports) links(db int, key []byte) [][]byte {
	if x.m.feed == nil {
		return nil
	}
	return linksOf(x.m.ks.DB(db).Find(hashslot.Of(key), key), key)
}

// noteLinks requires a full synchronization of Redis replicas if a key has a link into another
// shard that is not among the old ones. Each shard exports its own end of the rule, so the two
// arrive separately. If Redis uses the rule while it has only one end, it drops the link.
func (x exports) noteLinks(db int, key []byte, old [][]byte) {
	for _, other := range x.links(db, key) {
		isOld := slices.ContainsFunc(old, func(k []byte) bool { return bytes.Equal(k, other) })
		r, f := Requirement{InFiles: true, What: "a new rule between shards"}, x.m.feed
		if !isOld && !x.m.serves(int(hashslot.Of(other))) && !f.required.has(r) {
			r.Key = string(key)
			f.required = append(f.required, r)
		}
	}
}

// translateRestore exports RESTORE with its payload converted to the format of Redis's module. It
// returns false if the payload is invalid, or its type has no keyspace.RedisCodec.
func (f *feed) translateRestore(db int, args [][]byte) bool {
	if t := keyspace.ObjectTypeByID(rdb.DumpedModuleID(args[3])); t == nil || t.Redis == nil {
		return false
	}
	v, err := rdb.ParseDump(args[3], nil)
	if err != nil {
		return false
	}
	args = slices.Clone(args)
	args[3] = rdb.AppendDumpAs(nil, &v, rdb.Payload{Modules: true, Key: args[1]})
	f.write(db, args...)
	return true
}

// resend exports a whole value, if it is small and Redis can read it.
func (f *feed) resend(db int, e *keyspace.Entry) bool {
	if _, portable := e.RedisModule(); !portable || e.Object().MemUsage() > largestResent {
		return false
	}
	key := []byte(e.Key())
	f.write(db, []byte("RESTORE"), key, strconv.AppendInt(nil, e.ExpireAt(), 10),
		rdb.AppendDumpAs(nil, &e.Value, rdb.Payload{Modules: true, Key: key}), []byte("REPLACE"), []byte("ABSTTL"))
	return true
}

// writeForQuorate exports an effect unchanged, and records that Redis cannot apply it.
func (f *feed) writeForQuorate(db int, e *keyspace.Entry, args [][]byte) {
	_, portable := e.RedisModule()
	if r := (Requirement{InFiles: portable}); !f.required.has(r) {
		r.Key, r.What = strings.Clone(e.Key()), "the command "+strings.ToUpper(string(args[0]))
		f.required = append(f.required, r)
	}
	f.append(db, args)
}
