package transport

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm"
)

// A Redis or Valkey server that replicates from Quorate gets an RDB file and then a stream of
// commands, but may lack some of Quorate's value types. The replica must never get what it does not
// understand. It replaces its data before it finds that it cannot load a file, and it discards
// unknown commands while its offset advances. Such a replica gets an error instead of the file, or
// is disconnected before the command.
//
// Quorate 0.6.0 and 0.7.0 send exactly the handshake of Valkey 9.0.0. Refusing both would break
// those followers, and trusting both would destroy Valkey's data. They differ in two later steps:
// only Quorate skips quorateOnlyLine before a file, and only Quorate acknowledges offset 0 after it.

const (
	// capaQuorate is the capability that Quorate announces after release 0.7.0.
	capaQuorate = "quorate"
	// sharedVersion is the REPLCONF version of both Quorate and one release of Valkey.
	sharedVersion = "9.0.0"
	// quorateOnlyLine is a keepalive for Quorate. For Valkey, it is a protocol error that ends the
	// transfer before any data changes.
	quorateOnlyLine = "\r\r\n"
	// quorateOnlyDelay precedes that line, because Valkey retries at once after the error.
	quorateOnlyDelay = time.Second
)

// abilities is what a replica understands beyond Redis 7.0.
type abilities struct {
	fieldExpiry  bool
	modules      []string
	allTypes     bool // Every registered type and every command.
	maybeQuorate bool // It has announced sharedVersion.
}

// check returns an unreadableError unless the replica meets the requirement.
func (a abilities) check(r fsm.Requirement) error {
	met := a.allTypes || r.Module != "" && slices.Contains(a.modules, strings.ToLower(r.Module))
	if r.FieldExpiry {
		met = a.fieldExpiry
	}
	if met {
		return nil
	}
	return unreadableError(r)
}

// unreadableError is a requirement that a replica does not meet.
type unreadableError fsm.Requirement

// Error implements error.
func (e unreadableError) Error() string {
	switch {
	case e.FieldExpiry:
		return fmt.Sprintf("key %.200q has an expiring field, which servers before Redis 7.4 and "+
			"Valkey 9.0 do not support. For Redis 7.4, set quorate-rdb-format redis-7.4", e.Key)
	case e.InFiles:
		return fmt.Sprintf("key %.200q uses %s, which Redis cannot apply. The replica needs a full "+
			"synchronization", e.Key, e.What)
	case e.Module != "":
		return fmt.Sprintf("key %.200q uses %s, which needs a module. If the replica has it, set "+
			"quorate-replica-modules %s on Quorate", e.Key, e.What, e.Module)
	}
	return fmt.Sprintf("key %.200q uses %s, which Quorate cannot replicate to Redis or Valkey. "+
		"Delete such keys first, or use quorate backup and quorate restore, which lists them and "+
		"can skip them", e.Key, e.What)
}

// admitFile implements fsm.File.Admit for a replica. If the replica may be Quorate, the file is
// written anyway, and feeds.begin reports the unmet requirement.
func (f *feeds) admitFile(c *feed, r fsm.Requirement) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	err := c.can.check(r)
	if err != nil && c.can.maybeQuorate {
		c.unmet = err
		return nil
	}
	return err
}

// admitEffectsLocked disconnects a replica that cannot apply effects. A replica that still waits
// for its file stays connected, so that it gets the reason as the reply.
func (c *feed) admitEffectsLocked(required []fsm.Requirement) {
	for i := 0; i < len(required) && c.unmet == nil; i++ {
		if c.unmet = c.can.check(required[i]); c.unmet != nil && c.online {
			c.s.srv.log.Warn("disconnecting a replica that cannot apply a write",
				"client", c.s.addr, "reason", c.unmet)
			c.s.kill()
		}
	}
}
