package queries

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/search"
	"github.com/quorate/quorate/fsm/search/pipeline"
	"github.com/quorate/quorate/fsm/search/request"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// This file is a shard's side of search commands such as FT.SEARCH. The client's node sends the
// same request, called a question, to the primary of every shard (round.go). Each answers from its
// own part of the index, and lists the slots that it served, so that the node can detect missing or
// duplicated slots.

const (
	maxAnswerBytes = 240 << 20 // Just below the largest frame between nodes.
	deleteBatch    = 1000
)

// refuse returns an answer that makes the client's command fail with the given error reply.
func refuse(reply string) ([]byte, error) { return append([]byte{refused}, reply...), nil }

// serveQuery implements core.SvcQuery. The first byte of an answer tells whether the shard has
// answered, has refused, has another definition of the index, or is still building it. serveQuery
// returns an error if another attempt may succeed.
func (q *Queries) serveQuery(ctx context.Context, _ string, body []byte) ([]byte, error) {
	r := &wire.Reader{Rest: body}
	shard, asked := uint32(r.Number()), readQuestion(r)
	if r.Bad {
		return nil, errMalformed
	}
	g, err := q.leaders.LedGroup(shard)
	if err != nil {
		return nil, err
	}
	var memory reservation
	defer memory.release()
	answer, err := shardQuery{question: asked, g: g, memory: &memory}.answer(ctx)
	switch _, final := errors.AsType[store.QueryError](err); {
	case errors.Is(err, store.ErrOtherIndex):
		return []byte{otherIndex}, nil
	case errors.Is(err, store.ErrIndexBuilding):
		return []byte{building}, nil
	case errors.Is(err, store.ErrNoMemory):
		return refuse(errNoMemory.Error())
	case final:
		return refuse(err.Error())
	case len(answer) > maxAnswerBytes:
		return refuse("The result of one shard is larger than 240 MiB: add a LIMIT, or load fewer fields")
	}
	return answer, err
}

// shardQuery is a question together with the shard that must answer it.
type shardQuery struct {
	*question
	g      *store.Group
	memory *reservation
	// suffices, if set, reports whether an index that is still being built can already answer.
	suffices func(*search.Index) bool
}

// read calls run with a reader of the index, and returns the start of the answer, which lists the
// served slots.
func (s shardQuery) read(ctx context.Context, run func(*search.Reader)) ([]byte, error) {
	wait := time.Duration(s.waitMs) * time.Millisecond
	served, err := s.g.Search.Read(ctx, store.IndexRead{
		IndexRef: s.IndexRef, Wait: wait, Incomplete: s.kind == info, Suffices: s.suffices,
		Run: func(r *search.Reader) {
			r.LimitMemory(s.memory.add)
			run(r)
		},
	})
	return appendServed(served), err
}

func (s shardQuery) answer(ctx context.Context) ([]byte, error) {
	switch x, err := s.g.Search.Find(s.IndexRef); {
	case err != nil:
		return nil, err
	case s.kind == Search || s.kind == Aggregate || s.kind == Hybrid:
		return s.rows(ctx, x.QuerySchema())
	case s.kind == tagValues && len(s.args) == 1:
		return s.tags(ctx, x.Schema.Field(s.args[0]))
	// An index with SKIPINITIALSCAN also contains older keys here, which Redis would not have
	// indexed and so would not delete.
	case s.kind == deleteAll && x.Schema.SkipInitialScan: // A node of release 0.7.0 may ask.
		return refuse(errSkippedKeys.Error())
	case s.kind == deleteAll:
		return s.delete(ctx)
	case s.kind == info:
		var found search.Info
		answer, err := s.read(ctx, func(r *search.Reader) { found = r.Info() })
		body, _ := json.Marshal(found) // Numbers and strings cannot fail.
		return append(answer, body...), err
	}
	return nil, errMalformed
}

func (q *question) parse(s *schema.Schema) (*request.Request, error) {
	switch q.kind {
	case Aggregate:
		return request.Aggregate(s, q.args, q.settings)
	case Hybrid:
		return request.Hybrid(s, q.args, q.settings)
	default:
		return request.Search(s, q.args, q.settings)
	}
}

// rows answers FT.SEARCH, FT.AGGREGATE and FT.HYBRID with this shard's part of the result.
//
// Some scores depend on statistics of the whole index, such as the number of documents that contain
// a word. With several shards, the client's node therefore first asks each for its statistics
// (wantsStatistics), and then repeats the question with their sum.
func (s shardQuery) rows(ctx context.Context, of *schema.Schema) ([]byte, error) {
	req, err := s.parse(of)
	if err != nil {
		return refuse(err.Error())
	}
	s.suffices = func(x *search.Index) bool { return x.CanAnswer(req) }
	var stats search.Statistics
	if s.wantsStatistics {
		answer, err := s.read(ctx, func(r *search.Reader) { stats = r.Statistics(req) })
		return stats.Append(answer), err
	}
	stats.Add(s.statistics)
	var rows pipeline.Part
	answer, err := s.read(ctx, func(r *search.Reader) { rows = r.Run(req, stats) })
	if err != nil {
		return nil, err
	}
	return rows.Append(slices.Grow(answer, int(s.memory.asked))), nil
}

// tags answers FT.TAGVALS with the values of a tag field in this shard.
func (s shardQuery) tags(ctx context.Context, f *schema.Field) ([]byte, error) {
	switch {
	case f == nil:
		return refuse("No such field")
	case f.Type != schema.Tag:
		return refuse("Not a tag field")
	}
	s.suffices = func(x *search.Index) bool { return !x.Lacks(f) }
	var tags []string
	answer, err := s.read(ctx, func(r *search.Reader) { tags = r.TagValues(f) })
	return wire.AppendStrings(answer, tags), err
}

// delete deletes one batch of documents for FT.DROPINDEX DD, as a client's DEL commands would. The
// answer has an extra byte if documents may be left, and the client's node then asks again.
func (s shardQuery) delete(ctx context.Context) ([]byte, error) {
	var keys []string
	answer, err := s.read(ctx, func(r *search.Reader) { keys = r.Keys(deleteBatch) })
	if err != nil || len(keys) == 0 {
		return answer, err
	}
	u, del := &fsm.Unit{Reply: &resp.Writer{Proto: 2}}, fsm.CommandOf("DEL")
	for _, key := range keys {
		args := [][]byte{[]byte("DEL"), []byte(key)}
		u.Ops = append(u.Ops, fsm.Op{Cmd: del, Args: args, DB: s.DB, Slot: int(hashslot.Of(args[1]))})
	}
	if err := s.g.Do(u); err != nil {
		return nil, err
	}
	more := len(keys) == deleteBatch || len(u.Attempted()) < len(keys)
	for i, reply := range u.Replies(0) {
		switch {
		case u.Ops[i].Result.Retryable():
			return nil, errMigrating
		case reply[0] == '-':
			return refuse(string(bytes.TrimSpace(reply[1:])))
		}
	}
	if more {
		answer = append(answer, 1)
	}
	return answer, nil
}
