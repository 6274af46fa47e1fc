package transport

import "github.com/quorate/quorate/fsm"

// MIGRATE talks to another server, so it cannot be part of a transaction's log entry. Like server
// commands, it runs after the data commands. This file finds the transactions whose result that
// order would change, such as MIGRATE COPY followed by DEL, so that EXEC can refuse them.
//
// Running the transaction in several parts would keep the order, but lose its atomicity.

const errUsedAfterMigrate = "EXECABORT Transaction discarded because a command uses a key after MIGRATE. " +
	"Put MIGRATE last, or send the commands without MULTI"

// usesMigratedKeys reports whether a data command follows a MIGRATE, and may write one of its keys
// or read one that it deletes. It considers the keys that a command names. One for all keys, such
// as DBSIZE or FLUSHDB, counts in any database.
func (s *Session) usesMigratedKeys(tx *transaction) (uses bool) {
	type dbKey struct {
		db  int
		key string
	}
	var deleted map[dbKey]bool // For each migrated key, whether it leaves this server.
	db, anyDeleted := s.db, false
	for i := 0; i < len(tx.queue) && !uses; i++ {
		q := &tx.queue[i]
		data := q.node.Item.Data
		if c := q.node.Item.Conn; c != nil && c.InShard != nil {
			data = fsm.CommandOf(c.Name) // See queryInShard.
		}
		switch {
		case data == nil && q.node.Spec.Name == "MIGRATE":
			o, problem := parseMigrate(q.args)
			if problem != "" {
				continue
			}
			if deleted == nil {
				deleted = map[dbKey]bool{}
			}
			anyDeleted = anyDeleted || !o.copies
			for _, at := range o.keys {
				key := dbKey{db, string(q.args[at])}
				deleted[key] = deleted[key] || !o.copies
			}
		case data == nil:
			db = s.tx.dbAfter(q, db)
		case deleted == nil:
		case data.Reach == fsm.ChangesAll, data.Reach == fsm.SeesAll && anyDeleted:
			return true
		default:
			op := fsm.Op{Cmd: data.For(q.args), Args: q.args, DB: db}
			op.Uses(func(db int, key []byte, use fsm.Use) {
				gone, migrated := deleted[dbKey{db, string(key)}]
				uses = uses || gone || migrated && use.Writes
			})
		}
	}
	return uses
}
