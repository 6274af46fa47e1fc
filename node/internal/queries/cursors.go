package queries

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/transport/peer"
)

// This file implements FT.AGGREGATE WITHCURSOR and FT.CURSOR, with which a client reads the result
// of a search in pages.
//
// A cursor is a finished result in the memory of the node that ran the query. Keeping the query open in
// the shards would need less memory at first, but would retain old versions of documents for as long as
// a client likes. The ID names the node, so that any other one can forward a read.
//
// The node that keeps the cursor checks the user's permissions at each use, against the key
// prefixes that the index had. The index name in FT.CURSOR cannot decide this: the client chooses
// it, and an alias can move.

// These limits apply to each node.
const (
	MaxCursors   = 1024
	maxPageBytes = 64 << 20
)

// maxCursorBytes returns the most memory for the rows of all cursors of the node.
func maxCursorBytes() int { return int(min(headroom.Capacity()/4, math.MaxInt)) }

// nodeBits and randomBits add up to 53, so that an ID is exact in JavaScript.
const nodeBits, randomBits = 18, 35

func nodeTag(id string) uint64 { return xxhash.Sum64String(id) >> (64 - nodeBits) }

// ErrNoCursor means that a cursor is exhausted, deleted, expired or another user's.
var ErrNoCursor = errors.New("Cursor not found")

// cursorDenied starts the reply to a user who has lost access. The key patterns follow it.
const cursorDenied = "NOPERM User does not have the required permissions to use the cursor: " +
	"it must be able to run FT.AGGREGATE on the keys "

// A Page is one reply of a cursor.
type Page struct {
	Total  int64
	Rows   [][]expr.Value // Names and values, alternating.
	Cursor uint64         // Zero after the last page.
}

type cursor struct {
	user, index string
	withCount   bool // WITHCOUNT: even an empty page reports the total.
	prefixes    []string
	recheck     func(prefixes []string) (exists, allowed bool) // See Result.Recheck.
	total       int64
	rows        []byte // Each is an encoded list, after its length.
	count       int
	bytes       int
	idle        time.Duration
	expiry      *time.Timer
}

type cursors struct {
	mu    sync.Mutex
	open  map[uint64]*cursor
	bytes int
}

// FirstPage returns the reply to FT.AGGREGATE. With WITHCURSOR, it keeps the other rows for the user.
func (q *Queries) FirstPage(r *Result, user, index string, maxIdle time.Duration) (p Page, err error) {
	n := min(cmp.Or(r.CursorCount, len(r.Rows)), len(r.Rows))
	for _, row := range r.Rows[:n] {
		p.Rows = append(p.Rows, r.Plan.Fields(row))
	}
	// As in Redis, a full page is never the last one.
	if p.Total = r.Total; r.CursorCount == 0 || n < r.CursorCount {
		return p, nil
	}
	c := &cursor{user: user, index: index, total: r.Total, count: r.CursorCount, withCount: r.WithCount}
	c.prefixes, c.recheck = r.prefixes, r.Recheck
	var encoded []byte
	for i, most := n, maxCursorBytes(); i < len(r.Rows) && len(c.rows) <= most; i++ {
		encoded = expr.ListOf(r.Plan.Fields(r.Rows[i])...).Append(encoded[:0])
		if size := len(c.rows) + len(encoded); size > cap(c.rows) && size > headroom.Asking/4 && !headroom.Fits(int64(size+size/4)) {
			return p, errNoMemory
		}
		c.rows = wire.AppendBytes(c.rows, encoded)
	}
	c.bytes, c.idle = cap(c.rows), min(cmp.Or(time.Duration(r.CursorIdleMs)*time.Millisecond, maxIdle), maxIdle)
	p.Cursor, err = q.cursors.add(c, nodeTag(q.n.ID()))
	return p, err
}

func (cs *cursors) add(c *cursor, node uint64) (id uint64, err error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if len(cs.open) == MaxCursors || cs.bytes+c.bytes > maxCursorBytes() {
		return 0, fmt.Errorf("Too many cursors: a node can keep %d, with %d MiB of rows. Finish or delete some, or load fewer fields",
			MaxCursors, maxCursorBytes()>>20)
	}
	if cs.open == nil {
		cs.open = map[uint64]*cursor{}
	}
	for id == 0 || cs.open[id] != nil {
		id = node<<randomBits | rand.Uint64N(1<<randomBits)
	}
	cs.open[id], cs.bytes = c, cs.bytes+c.bytes
	c.expiry = time.AfterFunc(c.idle, func() { cs.read(CursorRead{ID: id, User: c.user, Delete: true}) })
	return id, nil
}

// CursorRead describes FT.CURSOR READ or DEL.
type CursorRead struct {
	ID     uint64
	User   string
	Count  int // Zero keeps the previous count.
	Delete bool
}

// use is read for a client, whose permissions it checks first. A denial leaves the cursor unchanged.
func (cs *cursors) use(req CursorRead) ([]byte, error) {
	cs.mu.Lock()
	c := cs.open[req.ID]
	cs.mu.Unlock()
	if c != nil && c.user == req.User && c.recheck != nil {
		switch exists, allowed := c.recheck(c.prefixes); {
		case !exists: // The request is from a new user with the same name.
			cs.read(CursorRead{ID: req.ID, User: c.user, Delete: true})
		case !allowed:
			return nil, errors.New(cursorDenied + strings.Join(c.prefixes, "* ") + "*")
		}
	}
	return cs.read(req), nil
}

// DeniedKeys returns the key patterns for ACL LOG, if an error of ReadCursor is a denial.
func (q *Queries) DeniedKeys(err error) (patterns string, denied bool) {
	if err == nil {
		return "", false
	}
	return strings.CutPrefix(err.Error(), cursorDenied)
}

// read advances a cursor and returns the page, or nil if the cursor does not exist. A page is the
// cursor's ID (zero after the last page), the total, and the rows, each after its length.
func (cs *cursors) read(req CursorRead) []byte {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c, next := cs.open[req.ID], req.ID
	if c == nil || c.user != req.User {
		return nil
	}
	if c.count = cmp.Or(req.Count, c.count); req.Delete {
		c.rows = nil
	}
	r, n := wire.Reader{Rest: c.rows}, 0
	for ; n < c.count && len(r.Rest) > 0 && len(c.rows)-len(r.Rest) < knob.CursorPage.Of(maxPageBytes); n++ {
		r.Bytes()
	}
	page := c.rows[:len(c.rows)-len(r.Rest)]
	if n == 0 && !c.withCount {
		c.total = 0
	}
	if c.rows = r.Rest; len(c.rows) > 0 || n == c.count {
		c.expiry.Reset(c.idle)
	} else {
		c.expiry.Stop()
		delete(cs.open, req.ID)
		cs.bytes, next = cs.bytes-c.bytes, 0
	}
	return append(wire.AppendNumbers(nil, next, uint64(c.total)), page...)
}

func (cs *cursors) count(index string) (all, ofIndex int) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.open {
		if c.index == index {
			ofIndex++
		}
	}
	return len(cs.open), ofIndex
}

// Cursors returns how many cursors this node keeps, and how many were opened with the given index name.
func (q *Queries) Cursors(index string) (all, ofIndex int) { return q.cursors.count(index) }

// ReadCursor returns the next page of a cursor on any node.
func (q *Queries) ReadCursor(ctx context.Context, req CursorRead) (p Page, err error) {
	page, err := q.cursors.use(req)
	if err != nil {
		return p, err
	}
	for id, node := range q.n.Map().Nodes {
		if len(page) > 0 || id == q.n.ID() || nodeTag(id) != req.ID>>randomBits {
			continue
		}
		body := wire.AppendBool(wire.AppendBytes(wire.AppendNumbers(nil, req.ID, uint64(req.Count)), req.User), req.Delete)
		if page, err = q.n.Mux.Call(ctx, id, node.PeerAddr(), core.SvcCursor, body); err != nil {
			if remote, ok := errors.AsType[*peer.RemoteError](err); ok && strings.HasPrefix(remote.Msg, cursorDenied) {
				return p, errors.New(remote.Msg)
			}
			// This is not TRYAGAIN, because another read could silently skip a page.
			return p, fmt.Errorf("Cursor not found: its node did not answer, so run the query again: %w", err)
		}
	}
	if len(page) == 0 {
		return p, ErrNoCursor
	}
	r := wire.Reader{Rest: page}
	for p.Cursor, p.Total = r.Number(), int64(r.Number()); len(r.Rest) > 0; {
		p.Rows = append(p.Rows, expr.ReadValue(&wire.Reader{Rest: r.Bytes()}).Items)
	}
	return p, nil
}

// serveCursor implements core.SvcCursor.
func (q *Queries) serveCursor(_ context.Context, _ string, body []byte) ([]byte, error) {
	r := wire.Reader{Rest: body}
	req := CursorRead{ID: r.Number(), Count: int(min(r.Number(), math.MaxInt32)), User: string(r.Bytes()), Delete: r.Bool()}
	if r.Bad {
		return nil, errMalformed
	}
	return q.cursors.use(req)
}
