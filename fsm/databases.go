package fsm

import (
	"fmt"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file replicates the number of databases.
//
// Each node has its own setting, but MOVE, COPY, SWAPDB and scripts must accept the same database
// indexes on every replica and in every replay. If the primary's setting differs from the
// replicated number, it therefore starts an entry with
//
//	#databases <number>
//
// Before the first such line, as in logs of earlier releases, each node uses its own setting, or 1
// in cluster mode. Lowering the number deletes no keys. They reappear when it is raised again.

// MostDatabases is the maximum number of databases. Nodes accept any index below it from each
// other, regardless of their own setting.
const MostDatabases = keyspace.MostDatabases

// IsDatabase reports whether n is a valid database for a key that shards exchange. That includes
// the hidden metadata database.
func IsDatabase(n int) bool { return n >= 0 && n < MostDatabases || n == keyspace.Aside }

// Databases tracks the number of databases that commands may use.
type Databases struct {
	own   int // Options.Databases
	early int // Applies until a number is logged. It is 1 in cluster mode.
	said  int // The last logged number, or 0.
}

// number returns the number of databases for logged commands.
func (d *Databases) number() int {
	if d.said > 0 {
		return d.said
	}
	return d.early
}

// Say returns the operations that log this node's setting, or nil if it is already logged. They
// must come first in the entry.
func (d *Databases) Say() []Op {
	if d.said == d.own {
		return nil
	}
	return []Op{internalOp("#databases", strconv.Itoa(d.own))}
}

// Hidden returns the highest index of a non-empty database that this node's clients cannot select,
// or -1. A new primary uses it to warn that a lowered setting has put keys out of reach.
func (d *Databases) Hidden(ks *keyspace.Keyspace) int {
	for i := ks.Databases() - 1; i >= d.own; i-- {
		if ks.DB(i).Len() > 0 {
			return i
		}
	}
	return -1
}

// databases implements #databases number.
func databases(c *frame) {
	if n, err := parseDatabases(string(c.Args[1])); err == nil {
		c.m.Databases.said = n
	}
}

func parseDatabases(text string) (int, error) {
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil || n == 0 || n > keyspace.MostDatabases {
		return 0, fmt.Errorf("%w: %.80q databases", ErrSnapshot, text)
	}
	return int(n), nil
}
