package transport

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
)

// MIGRATE talks to another server, so it cannot be part of a transaction's log entry. Like server
// commands, it runs after the data commands. This file finds the transactions whose result that
// order would change, such as MIGRATE COPY followed by DEL, so that EXEC can refuse them.
//
// Running the transaction in several parts would keep the order, but lose its atomicity.

const errUsedAfterMigrate = "EXECABORT Transaction discarded because a command uses a key after MIGRATE. " +
	"Put MIGRATE last, or send the commands without MULTI"

// usesMigratedKeys reports whether a data command follows a MIGRATE, and may write one of its keys
// or read one that it deletes. It compares the declared key names, whatever their database.
func (t *transaction) usesMigratedKeys() bool {
	var deleted map[string]bool // For each migrated key, whether it leaves this server.
	anyDeleted := false
	for i := range t.queue {
		q := &t.queue[i]
		switch data := q.node.Item.Data; {
		case data == nil && q.node.Spec.Name == "MIGRATE":
			o, problem := parseMigrate(q.args)
			if problem != "" {
				continue
			}
			if deleted == nil {
				deleted = map[string]bool{}
			}
			anyDeleted = anyDeleted || !o.copies
			for _, at := range o.keys {
				key := string(q.args[at])
				deleted[key] = deleted[key] || !o.copies
			}
		case data == nil, deleted == nil:
		case data.Reach == fsm.ChangesAll, data.Reach == fsm.SeesAll && anyDeleted:
			return true
		default:
			keys, _ := q.node.Spec.AppendKeys(nil, q.args)
			for _, at := range keys {
				gone, migrated := deleted[string(q.args[at])]
				if gone || migrated && q.node.Spec.Access() >= command.AccessMayWrite {
					return true
				}
			}
		}
	}
	return false
}
