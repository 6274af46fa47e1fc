package regions

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
)

// SORT, GEORADIUS and GEORADIUSBYMEMBER without STORE, and BITFIELD with only GET, are reads that
// have the flags of writes. A cross-shard read may run in a shard's log, and there a secondary
// region refuses commands with those flags. So they run as their _RO variants. Accepting them in
// the log would change the effect of entries, and so would not help below a new feature level.

// useReadOnlyForms replaces such commands among ops until the returned function is called.
func useReadOnlyForms(ops []fsm.Op) (undo func()) {
	var undos []func()
	for i := range ops {
		op := &ops[i]
		if op.Tx != nil {
			undos = append(undos, useReadOnlyForms(op.Tx))
		}
		if op.Cmd == nil || op.Writes() || op.Cmd.Access() != command.AccessWrites {
			continue
		}
		if form := fsm.CommandOf(op.Cmd.Name + "_RO"); form != nil {
			cmd, args, sent := op.Cmd, op.Args, op.Sent
			undos = append(undos, func() { op.Cmd, op.Args, op.Sent = cmd, args, sent })
			op.Cmd, op.Args, op.Sent = form, slices.Concat([][]byte{[]byte(form.Name)}, args[1:]), nil
		}
	}
	if undos == nil {
		return func() {}
	}
	return func() {
		for _, undo := range undos {
			undo()
		}
	}
}
