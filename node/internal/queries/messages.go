package queries

import (
	"errors"
	"math"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/search/request"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// This file defines the wire format of search commands such as FT.SEARCH. The client's node sends a
// question to each shard's primary, and merges the answers. An answer lists the hash slots that it
// covers, because a concurrent slot migration could otherwise omit or duplicate keys unnoticed.

var errMalformed = errors.New("malformed search message")

// A Kind is what a shard is asked to do. The values are part of the wire format.
type Kind byte

// The kinds of questions. Each comment describes the body of the answer.
const (
	Search    Kind = 's' // A part for pipeline.Merger.
	Aggregate Kind = 'a' // Likewise.
	Hybrid    Kind = 'h' // Likewise.
	info      Kind = 'i' // search.Info as JSON.
	tagValues Kind = 't' // A list of strings.
	deleteAll Kind = 'd' // For FT.DROPINDEX DD. One byte if documents may be left.
)

// A question is the request of core.SvcQuery, after the number of the shard.
type question struct {
	store.IndexRef
	kind     Kind
	waitMs   int // How long the shard may wait for the index to become readable.
	settings request.Settings
	args     []string

	// Some scores depend on all documents of the index, including those in other shards. Such a
	// query takes two rounds. The first sets wantsStatistics, and gets each shard's
	// search.Statistics instead of rows. The second sends their sum in statistics.
	wantsStatistics bool
	statistics      []byte
}

func (q *question) numbers() []*int {
	s := &q.settings
	return []*int{&q.DB, &q.waitMs, &s.Dialect, &s.MinPrefix, &s.MaxExpansions, &s.MaxResults}
}

func (q *question) append(dst []byte) []byte {
	for _, n := range q.numbers() {
		dst = wire.AppendNumbers(dst, uint64(*n))
	}
	dst = wire.AppendBytes(wire.AppendNumbers(append(dst, byte(q.kind)), q.Fingerprint, q.settings.Seed), q.Name)
	return wire.AppendBytes(wire.AppendBool(wire.AppendStrings(dst, q.args), q.wantsStatistics), q.statistics)
}

func readQuestion(r *wire.Reader) *question {
	q := &question{}
	for _, n := range q.numbers() {
		*n = int(min(r.Number(), math.MaxInt32))
	}
	q.kind, q.Fingerprint, q.settings.Seed, q.Name = Kind(r.Byte()), r.Number(), r.Number(), string(r.Bytes())
	q.args, q.wantsStatistics, q.statistics = r.Strings(), r.Bool(), r.Bytes()
	return q
}

// An answer starts with one of these bytes.
const (
	answered   = '+' // The served slots and the body follow.
	refused    = '-' // The error reply follows.
	otherIndex = '?' // The shard has another definition of the index, or none.
	building   = 'b' // The shard is still building the index.
)

// appendServed starts a successful answer. served is nil for all slots, which is encoded as a flag
// alone. Otherwise, the bitmap of the slots follows, in run-length encoding.
func appendServed(served *fsm.SlotSet) []byte {
	b := wire.AppendBool([]byte{answered}, served == nil)
	if served == nil {
		return b
	}
	var runs []byte // Each is a count of equal 64-bit words, and their value.
	for i, n := 0, uint64(1); i < len(served); i, n = i+1, n+1 {
		if i+1 == len(served) || served[i+1] != served[i] {
			runs, n = wire.AppendNumbers(runs, n, served[i]), 0
		}
	}
	return append(b, runs...)
}

// coverage decodes the answers of shards, and adds up their slots.
type coverage struct{ shardrpc.Coverage }

var allSlots = func() (all fsm.SlotSet) {
	all.Add(0, hashslot.Count-1)
	return all
}()

// read returns the body of an answer or its error, and notes its slots.
func (c *coverage) read(answer []byte) ([]byte, error) {
	r := wire.Reader{Rest: answer}
	switch r.Byte() {
	case answered:
	case refused:
		return nil, errors.New(string(r.Rest))
	case otherIndex:
		return nil, transient{store.ErrOtherIndex}
	case building:
		return nil, transient{store.ErrIndexBuilding}
	default:
		r.Fail()
	}
	served := allSlots
	for i, all := 0, r.Bool(); !all && i < len(served) && !r.Bad; {
		for n, word := r.Number(), r.Number(); n > 0 && i < len(served); i, n = i+1, n-1 {
			served[i] = word
		}
	}
	if c.Add(&served); r.Bad {
		return nil, transient{errMalformed}
	}
	return r.Rest, nil
}
