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

// A group whose state machine has met a command that panics is thrown away and
// built again from its snapshot and log without that command. The command is
// written down first, so that a restart leaves it out too.

// poisonFile is the list of what is left out in a group's directory.
func (rp *Repair) poisonFile(group uint32) string {
	return filepath.Join(rp.replicas.DirOf(group), datadir.PoisonFile)
}

func (rp *Repair) LoadPoison(group uint32) ([]fsm.Poison, error) {
	return datadir.ReadPoison(rp.poisonFile(group))
}

// HandlePanic rebuilds a group without the step that panicked.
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

// leaveOut writes down what this node's replica of a group leaves out when it is opened for the next time.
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
