package storage

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/checksum"
)

// If a command panics, the shard's state machine is discarded and rebuilt from its snapshot and log
// without that command. The command is recorded on disk first, so that a restart skips it too.

// poisonFile returns the path of a shard's list of skipped operations.
func (rp *Repair) poisonFile(group uint32) string {
	return filepath.Join(rp.replicas.DirOf(group), datadir.PoisonFile)
}

// LoadPoison returns the operations that a shard's local replica must skip.
func (rp *Repair) LoadPoison(group uint32) ([]fsm.Poison, error) {
	return datadir.ReadPoison(rp.poisonFile(group))
}

// HandlePanic rebuilds a shard without the operation that panicked.
func (rp *Repair) HandlePanic(group uint32, g *store.Group, e *fsm.PanicError) {
	rp.n.Log.Error("a command panicked: rebuilding the shard without it; please report this",
		"group", group, "error", e, "stack", string(e.Stack))
	panics.Note(e.Value)
	err := rp.leaveOut(group, e.Poison)
	if err == nil {
		err = rp.replicas.Reopen(g)
	}
	if err != nil {
		rp.n.Options.Fatal(fmt.Errorf("rebuild group %d: %w", group, err))
	}
}

// leaveOut adds to the list of operations that the local replica skips when it is next opened.
func (rp *Repair) leaveOut(group uint32, p fsm.Poison) error {
	list, err := rp.LoadPoison(group)
	if err != nil {
		return err
	}
	text, err := json.Marshal(append(list, p))
	if err != nil {
		return err
	}
	if err := os.MkdirAll(rp.replicas.DirOf(group), 0o700); err != nil {
		return err
	}
	return datadir.WriteFile(rp.poisonFile(group), checksum.AddJSON(text))
}
