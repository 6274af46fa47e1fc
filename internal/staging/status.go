package staging

// This file defines what a shard reports about an atomic restore. Each shard first stores a stream
// with its new data. Then all shards delete their old data together, and load their streams. The
// reports show the progress, and whether the new data will fit into memory.

// Phase is how far a restore has come in one shard.
type Phase string

// These are the phases, in order.
const (
	Absent    Phase = ""          // The shard does not know the restore, or has discarded it.
	Receiving Phase = "receiving" // The stream has not ended.
	Staged    Phase = "staged"    // The whole stream is stored and checked.
	Loading   Phase = "loading"   // The old data is gone.
	Done      Phase = "done"
)

// Committed reports whether the restore has been decided.
func (p Phase) Committed() bool { return p == Loading || p == Done }

// Counts is what became of the keys that a shard has loaded.
type Counts struct {
	Keys     int64 `json:"keys"`     // They exist.
	Expired  int64 `json:"expired"`  // They had expired.
	Rejected int64 `json:"rejected"` // They were duplicates, or their parts did not form a value.
}

// Status describes a restore in one shard. Sizes are in bytes.
type Status struct {
	Shard uint32      `json:"shard"`
	Slots [][2]uint16 `json:"slots"` // The first and last slot of each range.
	Phase Phase       `json:"phase"`
	Counts

	Size   int64 `json:"size"`   // Of the stream so far.
	Loaded int64 `json:"loaded"` // The position up to which it is loaded.

	Memory    int64 `json:"memory"`    // What the new data needs.
	Largest   int64 `json:"largest"`   // What its largest key needs.
	Evictable bool  `json:"evictable"` // The primary's policy could evict some of it.
	Streams   int64 `json:"streams"`   // What the streams of captures take now.

	// These describe the primary's node.
	MaxMemory int64 `json:"maxmemory"` // Zero means no limit.
	Capacity  int64 `json:"capacity"`  // How much data its process can hold.
}
