package fsm

import (
	"strconv"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/internal/indexedit"
	"github.com/quorate/quorate/internal/wire"
)

// Changes to the definitions of search indexes and captures are logged as binary messages. This
// file lets an operator see them as commands, such as FT.DROPINDEX or CHANGES CREATE.
//
// SetIndexes carries only the resulting list, which does not show what was dropped. The equivalent
// commands therefore follow it, for "quorate log dump". No release reads them when it applies the
// message, so they need no feature level.

// Describing appends to a result of SetIndexes the commands that lead from old to next. It omits
// the remaining commands once it has added catalog.MaxIndexBytes.
func (msg CaptureMessage) Describing(old, next []catalog.Index) CaptureMessage {
	limit := len(msg) + catalog.MaxIndexBytes
	for _, e := range indexedit.Diff(old, next) {
		if len(msg) < limit {
			msg = wire.AppendStrings(wire.AppendNumbers(msg, uint64(e.DB)), e.Args)
		}
	}
	return msg
}

// Commands returns the client commands that the message stands for, as far as it records them.
// Each starts with "#db=N" if it is not for database 0.
func (msg CaptureMessage) Commands() (commands [][]string) {
	r := &wire.Reader{Rest: msg}
	add := func(db uint64, args ...string) {
		if db != 0 {
			args = append([]string{"#db=" + strconv.FormatUint(db, 10)}, args...)
		}
		commands = append(commands, args)
	}
	switch r.Byte() {
	case indexesMessage:
		for catalog.Read(r); len(r.Rest) > 0 && !r.Bad; {
			add(r.Number(), r.Strings()...)
		}
	case addMessage:
		def := catalog.ReadCapture(r)
		args := []string{"CHANGES", "CREATE", def.Name}
		for _, prefix := range def.Prefixes {
			args = append(args, "PREFIX", prefix)
		}
		add(uint64(def.DB), append(args, "VALUES", strconv.FormatInt(def.Values, 10), "KEEP", strconv.FormatInt(def.Keep, 10))...)
	case dropMessage:
		add(0, "CHANGES", "DROP", "#id="+strconv.FormatUint(r.Number(), 10))
	}
	if r.Bad {
		return nil
	}
	return commands
}
