package fsm

import (
	"slices"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file applies backpressure to cross-shard transactions. The coordinating shard commits one,
// and keeps the new values of the other shards ("participants") as pending write-backs until they
// have arrived. An entry's allowance is the memory budget that the primary has logged with it.
//
// A participant cannot refuse a write-back, and each one is in memory several times on its way. Under a
// memory limit, the coordinating shard therefore rejects transactions with TxAgain while its pending
// write-backs to their participants are large. Their nodes retry them (node/lending/pacing.go).
//
// The primary could instead add up estimates before it logs the transactions, but it has none for scripts.

// backlogLimit returns how many bytes may be pending for an entry with the given allowance.
func backlogLimit(allowance int64) int64 { return knob.WriteBackBacklog.Of64(allowance / 16) }

// backlogged reports whether a transaction must wait because too much is pending for its
// participants. Each Loan holds the keys of one participant. m.backlog is the backlogLimit of the
// running entry.
func (l *KeyLoans) backlogged(loans []Loan) bool {
	return l.m.allowance > 0 && l.m.backlog < l.owedTo(func(shard uint32) bool {
		return slices.ContainsFunc(loans, func(loan Loan) bool { return loan.Group == shard })
	})
}

// outgrown reports whether the later transactions of a batch have added too much to its
// write-backs. Several transactions can run as a batch, on the same locked keys and with common
// write-backs (lending_batch.go). backlogged is checked only before the first, so outgrown is
// checked before each later one, which gets TxAgain if it is true.
func (l *KeyLoans) outgrown(b *runningTx) bool {
	return l.m.allowance > 0 && l.changedBytes(b)-b.firstBytes > l.m.backlog
}

// changedBytes returns the size of the participants' keys that b has changed so far.
func (l *KeyLoans) changedBytes(b *runningTx) (bytes int64) {
	for _, k := range b.order {
		if !k.changed {
			continue
		}
		if e := l.m.ks.DB(k.DB).Find(hashslot.Of(k.Key), k.Key); e != nil {
			bytes += int64(e.MemUsage())
		}
	}
	return bytes
}

// OwedBytes returns the size of the values in the shard's pending write-backs.
func (l *KeyLoans) OwedBytes() int64 { return l.owedTo(func(uint32) bool { return true }) }

// owedTo is OwedBytes for the participants that counts selects. A large value is in Aside instead
// of Value.
func (l *KeyLoans) owedTo(counts func(shard uint32) bool) (bytes int64) {
	for _, d := range l.writeBacks {
		if !counts(d.participant) {
			continue
		}
		for i := range d.changed {
			if bytes += int64(len(d.changed[i].Value)); d.changed[i].Aside != nil {
				bytes += int64(d.changed[i].Aside.MemUsage())
			}
		}
	}
	return bytes
}
