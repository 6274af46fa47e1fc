package types

import (
	"bytes"
	"errors"
	"sync"
	"testing"

	"github.com/quorate/quorate/fsm"
)

// checkRequirements checks that a Redis replica is protected from each registered type, in files,
// commands, scripts and payloads.
func checkRequirements(t *testing.T, v *value) {
	want := func(where string, got ...fsm.Requirement) {
		t.Helper()
		if len(got) != 1 || got[0].Key != v.key || got[0].FieldExpiry ||
			(got[0].Module != "") != (v.typ.Portable || v.typ.Redis != nil) {
			t.Errorf("%s requires %+v", where, got)
		}
	}
	m, refusal := v.machine(t), errors.New("refused")
	file := fsm.File{Admit: func(r fsm.Requirement) error {
		want("the file", r)
		return refusal
	}}
	snapshot := m.BeginFile(file)
	defer snapshot.Release()

	m.Record(true, 0)
	run(t, m, v.changes(v.key, 1))
	want("a change", m.TakeEffects().Required...)
	must(t, m, script(v.key, v.changes(v.key, 2), v.sibling("counter"))...)
	want("a script", m.TakeEffects().Required...)
	must(t, m, "restore", v.key, "0", string(must(t, m, "DUMP", v.key).Str), "REPLACE")
	want("RESTORE", m.TakeEffects().Required...)

	must(t, m, "DEL", v.key) // The snapshot still has the value.
	var out bytes.Buffer
	err := fsm.WriteFile(&out, file, []fsm.SnapshotPart{{Snapshot: snapshot, Lock: new(sync.Mutex)}})
	if !errors.Is(err, refusal) || out.Len() > 0 {
		t.Errorf("WriteFile wrote %d bytes and returned %v", out.Len(), err)
	}
}
