package fsm

import (
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// hiddenKeys accesses strings in the hidden metadata database (keyspace.Aside), which clients cannot
// select. Leases keep their fencing tokens and the marks of attached keys there, and change captures
// their definitions and positions. Stored as keys, this metadata follows its slot through rollback,
// snapshots, slot migration and replication between regions.
type hiddenKeys struct{ m *Machine }

// get returns a value, which is valid until the keyspace changes, or nil.
func (h hiddenKeys) get(name []byte) []byte {
	e := h.m.ks.DB(keyspace.Aside).Find(hashslot.Of(name), name)
	if e == nil || e.Kind() != keyspace.KindString {
		return nil
	}
	return e.Str(nil)
}

// set stores a value, or deletes the key if value is nil. It reports the change to the savepoint, to
// the digest by which replicas are compared, to a running migration and to other regions.
func (h hiddenKeys) set(name, value []byte) {
	m, slot := h.m, hashslot.Of(name)
	if m.savepoint != nil {
		m.savepoint.keys.Save(m.ks, keyspace.Aside, slot, name)
	}
	m.ks.Delete(keyspace.Aside, slot, name)
	if value != nil {
		m.ks.AddString(keyspace.Aside, slot, name, value)
	}
	m.mix(name)
	m.Transfer.copyAgain(keyspace.Aside, name)
	// said means that the command writes its own mutation records, but those omit hidden keys.
	said := m.region.said
	m.region.said = false
	Region(h).noteAside(name)
	m.region.said = said
}
