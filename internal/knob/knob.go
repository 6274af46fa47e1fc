// Package knob lets tests lower internal limits, so that small inputs take the paths of large ones.
//
// A build with the tag "hooks" reads the variable QUORATE_KNOBS once, at startup. In an ordinary
// build, [Knob.Of] returns its argument, which the compiler folds into a constant.
//
// The limits could instead be options that each constructor passes down. But they would then be part
// of exported types, and nothing would keep a value equal on all nodes and across restarts. The
// environment does, and each production value stays next to the comment that explains it.
package knob

import (
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"
)

// Env is the variable that holds the settings, as a list of name=value separated by commas.
const Env = "QUORATE_KNOBS"

// Knob identifies a size, count or interval at which the code takes another path. Intervals are set
// in milliseconds.
type Knob uint8

// The knobs. To find what one controls, search for its name.
const (
	LargeData Knob = iota
	BatchOps
	BatchBytes
	BatchReply
	FlushAt
	WritePiece
	InputChunk
	LargeReplies
	Unmetered
	LargeString
	KeptOutput
	CopiedPushes
	LargeAllocation
	FrozenValue
	OnceReply
	InputBuffer
	KeptBuffer
	KeptArguments
	RunOn
	ManyKeys
	ParsedOps
	ReadSteps
	AnnotationItems

	EntryBytes
	EntriesInFlight
	BytesInFlight
	EntriesPerRequest
	OverlapBytes
	BeginBytes
	GatheredEntry
	WakeBytes
	GuardedBytes
	LogCache
	SnapshotBytes
	SnapshotBatch
	TrailingEntries
	SegmentBytes
	LastEntries
	ExpirePerEntry
	WitnessPart
	ExpireEvery
	SaveGraphs
	ServePerEntry
	AwaitedKeys
	FewEntries
	CachedEntries
	Crowd
	LockMarks
	SavedVectors

	AppendBatch
	LargeRequest
	BulkFrame
	DirectBytes
	SnapshotChunk
	ReplyPiece
	FreeTurns
	DeliveryBatch
	SocketPiece
	AnswerBacklog
	WaitingAppends
	SpreadBatch
	UnsentChanges
	RecentChanges
	Notification
	SlowCall
	DryRunBytes
	ScriptBatch
	WaitingRequests
	BeatsPerFrame
	InlineBytes
	ForwardedBatches
	KnownScripts
	KeyPatterns
	ProbeEvery

	TransferPiece
	LargeValue
	TogetherBytes
	WriteBackBytes
	MigrationChunk
	HandoverKeys
	PurgeKeys
	RegionAnswer
	RegionStage
	HeldEvents
	PartsFrom
	ValuePart
	SmallCopy
	HandoverBytes
	HotBytes
	RegionHeld
	CaptureBatch
	CaptureDelivery
	EarlyDelivery
	CursorPage
	OldLock
	WriteBackAgain
	ReviewWaiters
	TogetherKeys
	MigrationKeys
	CopyRounds
	Recoveries
	TogetherMembers
	ExportPart
	CaptureBacklog
	WrittenKeys
	RegionWriters
	ProcessMemory
	WriteBackBacklog
	SlabWaste
	StaggeredBytes
	ApplyBacklog

	count
)

// Range is the name of a knob, and the bounds within which tests set it.
type Range struct {
	Name        string
	Least, Most int
}

// Ranges is indexed by Knob.
var Ranges = [count]Range{
	LargeData:       {"large-data", 64, 4096},
	BatchOps:        {"batch-ops", 1, 8},
	BatchBytes:      {"batch-bytes", 32, 4096},
	BatchReply:      {"batch-reply", 64, 4096},
	FlushAt:         {"flush-at", 16, 4096},
	WritePiece:      {"write-piece", 16, 1024},
	InputChunk:      {"input-chunk", 16, 1024},
	LargeReplies:    {"large-replies", 256, 8192},
	Unmetered:       {"unmetered", 16, 1024},
	LargeString:     {"large-string", 65, 256}, // See slab.Largest.
	KeptOutput:      {"kept-output", 64, 2048},
	CopiedPushes:    {"copied-pushes", 64, 2048},
	LargeAllocation: {"large-allocation", 64, 4096},
	FrozenValue:     {"frozen-value", 32, 1024},
	OnceReply:       {"once-reply", 16, 1024},
	InputBuffer:     {"input-buffer", 128, 4096},
	KeptBuffer:      {"kept-buffer", 32, 2048},
	KeptArguments:   {"kept-arguments", 2, 64},
	RunOn:           {"run-on", 16, 1024},
	ManyKeys:        {"many-keys", 1, 4},
	ParsedOps:       {"parsed-ops", 1, 4},
	ReadSteps:       {"read-steps", 1, 4},
	AnnotationItems: {"annotation-items", 1, 3},

	EntryBytes:        {"entry-bytes", 64, 4096},
	EntriesInFlight:   {"entries-in-flight", 1, 8},
	BytesInFlight:     {"bytes-in-flight", 128, 8192},
	EntriesPerRequest: {"entries-per-request", 1, 16},
	OverlapBytes:      {"overlap-bytes", 128, 4096},
	BeginBytes:        {"begin-bytes", 64, 2048},
	GatheredEntry:     {"gathered-entry", 64, 4096},
	WakeBytes:         {"wake-bytes", 64, 4096},
	GuardedBytes:      {"guarded-bytes", 64, 4096},
	LogCache:          {"log-cache", 256, 16384},
	SnapshotBytes:     {"snapshot-bytes", 2048, 65536},
	SnapshotBatch:     {"snapshot-batch", 64, 2048},
	TrailingEntries:   {"trailing-entries", 1, 16},
	SegmentBytes:      {"segment-bytes", 8192, 262144},
	LastEntries:       {"last-entries", 1024, 16384},
	ExpirePerEntry:    {"expire-per-entry", 1, 4},
	WitnessPart:       {"witness-part", 256, 8192},
	ExpireEvery:       {"expire-every", 1, 50},
	SaveGraphs:        {"save-graphs", 100, 4000},
	ServePerEntry:     {"serve-per-entry", 1, 4},
	AwaitedKeys:       {"awaited-keys", 1, 4},
	FewEntries:        {"few-entries", 1, 4},
	CachedEntries:     {"cached-entries", 1, 16},
	Crowd:             {"crowd", 3, 4},
	LockMarks:         {"lock-marks", 2, 16},
	SavedVectors:      {"saved-vectors", 1, 8},

	AppendBatch:      {"append-batch", 64, 4096},
	LargeRequest:     {"large-request", 256, 8192},
	BulkFrame:        {"bulk-frame", 128, 2048},
	DirectBytes:      {"direct-bytes", 32, 1024},
	SnapshotChunk:    {"snapshot-chunk", 128, 8192},
	ReplyPiece:       {"reply-piece", 32, 2048},
	FreeTurns:        {"free-turns", 1, 3},
	DeliveryBatch:    {"delivery-batch", 32, 1024},
	SocketPiece:      {"socket-piece", 64, 2048},
	AnswerBacklog:    {"answer-backlog", 128, 4096},
	WaitingAppends:   {"waiting-appends", 256, 8192},
	SpreadBatch:      {"spread-batch", 32, 1024},
	UnsentChanges:    {"unsent-changes", 32, 1024},
	RecentChanges:    {"recent-changes", 32, 1024},
	Notification:     {"notification", 64, 2048},
	SlowCall:         {"slow-call", 1, 32},
	DryRunBytes:      {"dry-run-bytes", 64, 4096},
	ScriptBatch:      {"script-batch", 2, 4},
	WaitingRequests:  {"waiting-requests", 2, 8},
	BeatsPerFrame:    {"beats-per-frame", 1, 3},
	InlineBytes:      {"inline-bytes", 32, 1024},
	ForwardedBatches: {"forwarded-batches", 4, 16},
	KnownScripts:     {"known-scripts", 1, 8},
	KeyPatterns:      {"key-patterns", 1, 4},
	ProbeEvery:       {"probe-every", 2, 8},

	TransferPiece:   {"transfer-piece", 64, 2048},
	LargeValue:      {"large-value", 64, 1024},
	TogetherBytes:   {"together-bytes", 64, 2048},
	WriteBackBytes:  {"write-back-bytes", 64, 2048},
	MigrationChunk:  {"migration-chunk", 64, 4096},
	HandoverKeys:    {"handover-keys", 1, 4},
	PurgeKeys:       {"purge-keys", 2, 32},
	RegionAnswer:    {"region-answer", 1024, 16384},
	RegionStage:     {"region-stage", 128, 4096},
	HeldEvents:      {"held-events", 64, 1024},
	PartsFrom:       {"parts-from", 64, 1024},
	ValuePart:       {"value-part", 32, 512},
	SmallCopy:       {"small-copy", 32, 1024},
	HandoverBytes:   {"handover-bytes", 64, 2048},
	HotBytes:        {"hot-bytes", 64, 2048},
	RegionHeld:      {"region-held", 128, 4096},
	CaptureBatch:    {"capture-batch", 64, 2048},
	CaptureDelivery: {"capture-delivery", 64, 2048},
	EarlyDelivery:   {"early-delivery", 64, 2048},
	CursorPage:      {"cursor-page", 32, 1024},
	OldLock:         {"old-lock", 2, 256},
	WriteBackAgain:  {"write-back-again", 10, 1000},
	ReviewWaiters:   {"review-waiters", 20, 1000},
	TogetherKeys:    {"together-keys", 2, 16},
	MigrationKeys:   {"migration-keys", 4, 64},
	CopyRounds:      {"copy-rounds", 1, 3},
	Recoveries:      {"recoveries", 1, 4},
	TogetherMembers: {"together-members", 2, 4},
	ExportPart:      {"export-part", 256, 8192},
	CaptureBacklog:  {"capture-backlog", 256, 8192},
	WrittenKeys:     {"written-keys", 1, 4},
	RegionWriters:   {"region-writers", 1, 4},
	ProcessMemory:   {"process-memory", 8192, 16384}, // In MiB. Commands are checked, and all of them fit.

	WriteBackBacklog: {"write-back-backlog", 512, 16384},
	SlabWaste:        {"slab-waste", 64, 1024},
	StaggeredBytes:   {"staggered-bytes", 1024, 65536},
	ApplyBacklog:     {"apply-backlog", 16, 4096},
}

// values holds a value for each knob, or 0 for the production value.
type values [count]int

// parse reads the value of Env.
func parse(text string) (v values, err error) {
	for setting := range strings.FieldsFuncSeq(text, func(c rune) bool { return c == ',' }) {
		name, number, _ := strings.Cut(setting, "=")
		k := slices.IndexFunc(Ranges[:], func(r Range) bool { return r.Name == name })
		if k < 0 {
			return v, fmt.Errorf("%s: unknown knob %q", Env, name)
		}
		if v[k], err = strconv.Atoi(number); err != nil || v[k] < Ranges[k].Least {
			return v, fmt.Errorf("%s: invalid setting %q: expected a number of at least %d", Env, setting, Ranges[k].Least)
		}
	}
	return v, nil
}

// In reports whether the settings lower the knob.
func (k Knob) In(settings []string) bool {
	return slices.ContainsFunc(settings, func(s string) bool { return strings.HasPrefix(s, Ranges[k].Name+"=") })
}

// largestCount separates the ranges of counts from those of sizes.
const largestCount = 64

// Draw returns random settings for Env. A fifth of the results are empty. intN returns a random number
// below its argument.
//
// Lowered limits hide each other: a request with one entry is never split for its size. Sizes and
// counts are therefore lowered separately. Lowering all sizes and no count imitates large values.
func Draw(intN func(int) int) (settings []string) {
	if intN(5) == 0 {
		return nil
	}
	sizes, counts, extreme := []int{30, 60, 100, 100}[intN(4)], []int{0, 0, 40, 90}[intN(4)], intN(2) == 0
	for _, r := range Ranges {
		percent := sizes
		if r.Most <= largestCount {
			percent = counts
		}
		// Choosing the magnitude first makes small values as likely as large ones.
		magnitudes := bits.Len(uint(r.Most / r.Least))
		bound := r.Most >> intN(magnitudes)
		if extreme {
			bound = min(bound, r.Most>>intN(magnitudes), r.Most>>intN(magnitudes))
		}
		least := max(r.Least, bound/2)
		if value := least + intN(bound-least+1); intN(100) < percent {
			settings = append(settings, r.Name+"="+strconv.Itoa(value))
		}
	}
	return settings
}
