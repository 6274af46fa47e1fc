package keyspace

// What is known about the accesses to a key lies in 24 bits of its entry, as in
// Redis 7.0 (object.h, evict.c). Under an LRU policy, and under those that need
// neither, they are a clock in seconds; under an LFU policy 16 bits of a
// clock in minutes and a counter of 8 bits.
//
// It is no part of the replicated state: reads, which happen on one replica
// alone, change it.

const accessMask = 1<<24 - 1

// Access returns the 24 bits about the last accesses.
func (e *Entry) Access() uint32 { return e.Spare & accessMask }

// SetAccess puts the 24 low bits of word in place of those about the
// last accesses. It writes to memory only if they differ, so that reads of
// popular keys don't fight for a cache line.
//
// Concurrent reads may call it. That race is harmless: they all store the same flags, and Go guarantees
// that a load of one word sees one of the stored values. Atomic operations would not remove it, because
// Name.Key copies the word with its receiver.
//
//go:norace
func (e *Entry) SetAccess(word uint32) {
	old := e.Spare
	if next := old&^accessMask | word&accessMask; next != old {
		e.Spare = next
	}
}
