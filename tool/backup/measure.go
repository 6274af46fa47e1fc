package backup

import (
	"context"
	"errors"
	"maps"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file works out what a backup (the source) requires of the target server, so that a restore
// can be refused at the start instead of failing halfway. An item is one key to restore. It is
// normally sent as the payload of one RESTORE, but a large value is sent in pieces: a sequence of
// commands that build it. A class groups the values that need the same support from the server.

// needs describes what the source's keys require of the server. A restore collects it in a first
// pass over the source, before it changes anything.
type needs struct {
	memory [hashslot.Count]int64 // The estimated bytes for each slot's keys.
	// persistent is the part of memory for keys without a TTL. It omits the source's last key,
	// because a server accepts the write that takes it over its limit, unless that key is large.
	persistent [hashslot.Count]int64
	lastSlot   uint16
	lastBytes  int64 // what persistent omits
	// largest is, for each slot, the memory of the largest key that is sent in pieces.
	largest [hashslot.Count]int64
	// compared is set once the keys were looked up on the server. additional is set if the sizes
	// then cover only keys that the server lacks, and the restore frees no memory.
	compared, additional bool

	large map[keyspace.Kind]bool
	// rebuilds has one example, by name, of each command that builds a large value.
	rebuilds map[string][]string
	// samples has a payload of each class in the source, or nil if all its values are large.
	samples map[valueClass][]byte
	// oversized has the keys that need an argument above the server's proto-max-bulk-len.
	oversized obstacles
	// indexes is the memory that the server's existing indexes need for the keys.
	indexes int64
}

func newNeeds() needs {
	return needs{large: map[keyspace.Kind]bool{}, rebuilds: map[string][]string{}, samples: map[valueClass][]byte{}}
}

// measure is the visitor for the first reading of the source.
func (r *restoring) measure(rec *rdb.Record, size int64) error {
	r.hidden.note(rec)
	db, wanted := target(r.top, rec.DB, r.o.DB)
	if !wanted || rec.Kind != rdb.KeyValue && rec.Kind != rdb.UnsupportedKey {
		return nil
	}
	r.done.Keys++
	if r.unmovable.Note(rec); rec.Kind != rdb.KeyValue {
		return nil
	}
	r.captures.noteKey(db, rec.Key)
	if r.dropsProducers(&rec.Value) {
		r.withoutProducers.Add(rec.DB, rec.Key, "streams")
	}
	it := r.itemFor(rec, db, size)
	if !it.expired() {
		r.rules.check(rec, r.top, r.show)
		r.captures.noteWrite(it)
	}
	r.addNeeds(it)
	return nil
}

// items returns the keys to restore. Each use of the result reads the source.
func (r *restoring) items(ctx context.Context) itemSource {
	return func(add func(*item) error) error {
		_, err := r.s.read(ctx, r.show, func(rec *rdb.Record, size int64) error {
			if db, wanted := target(r.top, rec.DB, r.o.DB); wanted && rec.Kind == rdb.KeyValue {
				if it := r.itemFor(rec, db, size); r.done.omitted.of(it) == "" {
					return add(it)
				}
			}
			return nil
		})
		return err
	}
}

// itemFor adapts a key to the server, and decides whether it is sent in pieces.
func (r *restoring) itemFor(rec *rdb.Record, db int, size int64) *item {
	it := itemOf(rec, db, size)
	if r.dropsProducers(&it.value) {
		it.value.Stream().ForgetProducers()
	} else if producersOf(&it.value) != nil || it.value.Kind() == keyspace.KindObject {
		it.size = max(size, int64(it.value.MemUsage())) // Its payload is not compressed.
	}
	it.onRedis = !r.server.quorate
	it.large = it.size >= r.o.LargeFrom && r.server.rebuilds(&it.value)
	return it
}

// dropsProducers reports whether v has deduplication state that commands cannot bring along.
func (r *restoring) dropsProducers(v *keyspace.Value) bool {
	const messageBytes = 64 // An upper bound in a payload.
	p := producersOf(v)
	return p != nil && (!r.server.quorate || r.server.level < rules.StreamConsumers || int64(p.Len())*messageBytes > r.maxBulk)
}

// addNeeds adds what the server needs for one key.
func (r *restoring) addNeeds(it *item) {
	n, class := &r.needs, classOf(&it.value)
	if !it.expired() {
		n.addMemory(it)
	}
	fits := true
	if it.large {
		fits = r.notePieces(&it.value)
	} else if it.size >= r.o.LargeFrom {
		fits = int64(len(r.server.payload(it))) <= r.maxBulk
	}
	if !fits {
		n.oversized.add(it, "that exceeds the server's proto-max-bulk-len")
	}
	if class.name != "" && n.samples[class] == nil {
		if n.samples[class] = nil; fits && !it.large {
			n.samples[class] = r.server.payload(it)
		}
	}
}

// rebuildKey stands for the key in the examples of needs.rebuilds.
const rebuildKey = "\x00key"

// notePieces collects the commands that build v, so that mayBuild can try them. It reports whether
// the server accepts the size of their arguments.
func (r *restoring) notePieces(v *keyspace.Value) (fits bool) {
	examples := map[string][]string{}
	err := pieces([]byte(rebuildKey), v, func(p piece) error {
		for _, command := range p.commands {
			name := string(command[0])
			first := examples[name] == nil
			for _, arg := range command {
				if int64(len(arg)) > r.maxBulk {
					return errors.ErrUnsupported
				} else if first {
					examples[name] = append(examples[name], string(arg))
				}
			}
		}
		return nil
	})
	r.needs.large[v.Kind()] = true
	maps.Copy(r.needs.rebuilds, examples)
	// SETRANGE applies the limit to the whole string.
	return err == nil && (v.Kind() != keyspace.KindString || int64(v.StrLen()) <= r.maxBulk)
}
