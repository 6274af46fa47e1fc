package capture

// This file describes gaps in a change capture (CHANGES CREATE), a stream that reports changed
// keys. If changes may be missing, readers get a reset entry with a Reason. If a shard may have
// lost recorded changes (items), all shards also enter a new Epoch. Otherwise, the shard that
// appends the items to the stream in order would wait forever for the missing ones.

// Reason says why changes may be missing from a stream. The values are stored.
type Reason uint8

// docs/changes.md explains each reason.
const (
	Created Reason = iota
	Trimmed
	UnknownID
	Flush
	Oversize
	Load
	Slots
	Region
	Recovery
	Overflow
)

const reasonBits = 4

var reasonNames = [1 << reasonBits]string{
	"created", "trimmed", "unknown-id", "flush", "oversize", "load", "slots", "region", "recovery", "overflow",
}

// String returns the event field of a reset.
func (r Reason) String() string { return reasonNames[int(r)%len(reasonNames)] }

// Epoch identifies a period in which no item was lost. The first is zero, and later ones are higher.
type Epoch uint64

// Next returns a later epoch. It includes the time, in Unix milliseconds, so that it normally also
// exceeds the epochs that a shard has lost, for example in a recovery from an outdated replica.
func (e Epoch) Next(now int64, why Reason) Epoch {
	return max(e>>reasonBits+1, Epoch(now))<<reasonBits | Epoch(why)
}

// Reason returns why the epoch began.
func (e Epoch) Reason() Reason { return Reason(e & (1<<reasonBits - 1)) }
