package fsm

import (
	"fmt"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
)

// How many databases clients have is a matter of a node's configuration. What MOVE, COPY, SWAPDB and scripts do with the number of
// one must not depend on whose replica runs them, nor on the configuration that a later start has. So the leader says how many there are
// wherever the log has said something else, as a line
//
//	#databases <number>
//
// in front of an entry's commands, and it is part of the state from then on. Before the first one, in the log of earlier releases, each
// node goes by its own configuration, and there is one in cluster mode. Keys of databases beyond the number stay where they are: they are back when it is high enough again.

// MostDatabases is how many there can be. Nodes take from each other what has to do with any of them.
const MostDatabases = keyspace.MostDatabases

// IsDatabase reports whether keys that groups lend each other can be in a database: also in the one that clients don't see.
func IsDatabase(n int) bool { return n >= 0 && n < MostDatabases || n == keyspace.Aside }

// Databases is how many databases commands go by.
type Databases struct {
	own   int // Options.Databases
	early int // until a leader has said it: in cluster mode there was one
	said  int // 0: by none yet
}

// number returns how many databases the commands of an entry find.
func (d *Databases) number() int {
	if d.said > 0 {
		return d.said
	}
	return d.early
}

// Say returns the steps that must come first in an entry to have its commands find as many databases as this node's configuration has.
func (d *Databases) Say() []Op {
	if d.said == d.own {
		return nil
	}
	return []Op{internalOp("#databases", strconv.Itoa(d.own))}
}

// Hidden returns the highest number of a database that has keys and that clients of this node can't select, or -1.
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
