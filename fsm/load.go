package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// Successor returns a machine that can take m's place with other data: it has
// m's index, time, slots, thresholds, script cache and catalog, and with data m's keys and
// functions, too, and what is known about the accesses to them. It needs m alone.
func (m *Machine) Successor(o Options, data bool) (*Machine, error) {
	var own bytes.Buffer
	if data {
		s := m.BeginUsedSnapshot()
		defer s.Release()
		if _, err := s.WriteTo(&own, alone{}); err != nil {
			return nil, err
		}
		return Restore(&own, o)
	}
	out := rdb.NewWriter(&own)
	_, err := out.Write(m.stateHead())
	if err == nil {
		err = out.Finish()
	}
	if err != nil {
		return nil, err
	}
	next, err := Restore(&own, o)
	if err == nil {
		captureStreams{m.Captures()}.copyTo(next)
	}
	return next, err
}

// alone is the lock for a caller that has kept everybody out already.
type alone struct{}

func (alone) Lock()   {}
func (alone) Unlock() {}

// FilesOmit is the warning about the state that files in Redis's formats do not contain.
const FilesOmit = "RDB and append-only files omit captures, leases, attached keys, fencing tokens and " +
	"ONCE replies; append-only files have the deduplication state of streams only as of their base"

// Loaded counts the keys of a file that was loaded, those that were left out
// because they had expired, and the bytes of the file.
type Loaded struct {
	Keys, Expired, Bytes int64
	Modules              rdb.Modules // whose auxiliary data was skipped
	SkippedIndexes       int         // search indexes of the file that the server does not have
	SkippedCaptures      int         // likewise for captures
	FromNode             bool        // a Quorate node has saved the file, as opposed to a tool or another server
	EarlierHash          bool        // see earlier_hash.go
}

// CheckValueLevel returns an error if the key in a record needs a higher feature level. Zero allows all.
func CheckValueLevel(rec *rdb.Record, level rules.Level) error {
	switch t := rec.Value.ObjectType(); {
	case level == 0:
	case rec.Value.NextFieldExpiry() != 0 && !level.Has(rules.FieldExpiry):
		what := fmt.Sprintf("key %.80q, a hash whose fields expire,", rec.Key)
		return &rules.NeededError{What: what, Level: rules.FieldExpiry, Now: level}
	case t != nil && !level.Has(rules.Level(rec.Value.Level())):
		what := fmt.Sprintf("key %.80q, of type %s,", rec.Key, t.Name)
		return &rules.NeededError{What: what, Level: rules.Level(rec.Value.Level()), Now: level}
	}
	return nil
}

// Load adds the keys and functions of an RDB file, whoever has written it, to a
// machine that nobody uses yet, and makes now (Unix ms) its time; of the options only those about loading count. What else a file of our own says is ignored: it is
// about another machine. So are keys in slots that the group doesn't serve and,
// as in Redis, those that have expired by now. With merge the file's
// keys and functions take the place of those that are there; else there must be none
// of the same name. After an error the machine is good for nothing.
// For search indexes and captures, see catalogKeeper.load.
func (m *Machine) Load(r io.Reader, now int64, merge bool, o Options) (Loaded, error) {
	return m.LoadSupported(r, now, merge, o, nil)
}

// LoadSupported is like Load. If unsupported is not nil, it lists there the keys whose values it
// cannot load, and continues.
func (m *Machine) LoadSupported(r io.Reader, now int64, merge bool, o Options, unsupported *rdb.Unmovable) (n Loaded, err error) {
	m.now = max(m.now, now)
	m.Scripting.raiseLevel(o.Level) // what the file has is kept as servers of that level keep it
	m.setClock()
	l := o.Loaded
	d := rdb.NewDecoder(r)
	d.Limits, d.Tail, d.Borrow, d.Lenient = &m.ks.Limits, o.Tail, true, true
	d.Skip = unsupported != nil
	records, done := o.records(d)
	defer done()
	var definitions catalog.Catalog
	for {
		rec, err := records.Next()
		switch {
		case errors.Is(err, io.EOF):
			m.endReserving()
			n.SkippedIndexes, n.SkippedCaptures = catalogKeeper{m}.load(definitions, &o)
			if m.captures.inUse() || len(m.catalog.Indexes) > 0 {
				m.Captures().loaded()
			}
			n.Bytes = d.Offset()
			return n, nil
		case errors.Is(err, rdb.ErrEmptyKey):
			continue // an old bug of Redis; it ignores such keys as well
		case err != nil:
			return n, fmt.Errorf("load: %w", err)
		}
		switch rec.Kind {
		case rdb.SizeHint:
			if !merge {
				m.reserveFor(&rec)
			}
		case rdb.ModuleAux:
			n.Modules.Note(&rec)
		case rdb.AuxField:
			l.aux(rec.Name, rec.Text)
			if h, ok := staging.HiddenIn(&rec); ok && m.level.Has(rules.Leases) {
				hiddenKeys{m}.restore(h)
			}
			n.noteHash(&rec)
			n.FromNode = n.FromNode || string(rec.Name) == AuxNode
			if err := collectDefinition(&definitions, &rec); err != nil {
				return n, fmt.Errorf("%w: %w", ErrSnapshot, err)
			}
		case rdb.FunctionLibrary:
			if _, err := m.libraries.load(m, string(rec.Text), fileLoad(o.Level, merge)); err != nil {
				return n, fmt.Errorf("%w: a function library: %w", ErrSnapshot, err)
			}
		case rdb.UnsupportedKey:
			if rec.ExpireAt != 0 && rec.ExpireAt <= now {
				n.Expired++
			} else {
				unsupported.Note(&rec)
			}
		case rdb.KeyValue:
			slot := hashslot.Of(rec.Key)
			if !m.serves(int(slot)) {
				continue
			}
			if err := CheckValueLevel(&rec, o.Level); err != nil {
				return n, err
			}
			if rec.ExpireAt != 0 && rec.ExpireAt <= now {
				n.Expired++
				continue
			}
			if err := m.selectable(rec.DB); err != nil {
				return n, err
			}
			if m.catalog.ByName(rec.DB, string(rec.Key)) != nil {
				return n, fmt.Errorf("key %.80q has the name of a capture: drop the capture first", rec.Key)
			}
			if merge {
				m.ks.Delete(rec.DB, slot, rec.Key)
			}
			if rec.Value.Kind() == keyspace.KindStream && !m.level.Has(rules.StreamConsumers) {
				rec.Value.Stream().Forget() // what other replicas may not be able to keep
			}
			if err := m.restoreKey(&rec); err != nil {
				return n, err
			}
			n.Keys++
			l.key()
		}
	}
}

// AllowSkipping applies the directive quorate-skip-unsupported, whose value is skip. Unless the list
// is empty, it returns it as an error or logs it as a warning.
func AllowSkipping(unsupported *rdb.Unmovable, skip bool, warn func(message string, pairs ...any)) error {
	switch err := unsupported.Err(); {
	case err == nil:
	case skip:
		warn("skipping " + err.Error())
	default:
		return fmt.Errorf("%w. To import everything else, set quorate-skip-unsupported yes", err)
	}
	return nil
}

// CheckFunctions returns an error if Load would refuse function libraries with this code.
func CheckFunctions(codes []string) error {
	m := New(Options{Databases: 1})
	for _, code := range codes {
		if _, err := m.libraries.load(m, code, fileLoad(0, false)); err != nil {
			return fmt.Errorf("a function library can't be loaded: %w", err)
		}
	}
	return nil
}
