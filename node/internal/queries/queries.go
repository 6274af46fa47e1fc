package queries

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// This file finds the index definition and the shards for a search command (FT.*). Every shard
// indexes its own keys, so the client's node asks all of them. It caches the parsed definitions
// from the catalog, whose authoritative copy is called the master. Requests carry a definition's
// fingerprint, so that a shard can detect an outdated one.

// Catalog is the replicated store of definitions. Package captures implements and documents it.
type Catalog interface {
	Master(context.Context) (_ catalog.Catalog, refusal string, _ error)
	Spread(context.Context)
	EditIndexes(context.Context, func(all []catalog.Index, repeated bool) ([]catalog.Index, error)) error
}

// Queries is a node's part in search. It is safe for concurrent use.
type Queries struct {
	// These count the commands that have read an index through this node.
	Total, Failed, TimedOut atomic.Int64

	n       core.MapWriter
	leaders *core.Leaders
	catalog Catalog
	editing chan struct{} // Keeps this node's changes from competing with each other.

	known   atomic.Pointer[definitions]
	layout  atomic.Pointer[layout]
	cursors cursors
}

// New returns a node's Queries, and registers the handlers for requests from other nodes.
func New(n core.MapWriter, leaders *core.Leaders, c Catalog) *Queries {
	q := &Queries{n: n, leaders: leaders, catalog: c, editing: make(chan struct{}, 1)}
	q.known.Store(&definitions{})
	leaders.AddService(core.SvcQuery, q.serveQuery)
	leaders.AddService(core.SvcPauseWrites, q.servePause)
	leaders.AddService(core.SvcCursor, q.serveCursor)
	return q
}

// ErrNoIndex means that no index has the given name or alias. Each command has its own reply for it.
var ErrNoIndex = errors.New("no such index")

// An Index is a parsed definition.
type Index struct {
	catalog.Index
	Schema      *schema.Schema
	Uses        [4]atomic.Int64 // The queries through this node, for each dialect.
	fingerprint uint64
}

func parseIndex(def catalog.Index) (*Index, error) {
	s, err := schema.Parse(def.Args)
	return &Index{Index: def, Schema: s.WithSynonyms(def.Synonyms), fingerprint: def.Fingerprint()}, err
}

// definitions is one version of the catalog, whose indexes are parsed on demand.
type definitions struct {
	catalog.Catalog
	parsed []atomic.Pointer[Index]
}

func (d *definitions) find(db int, name string) (*Index, error) {
	i := catalog.FindIndex(d.Indexes, db, name)
	if i < 0 {
		return nil, ErrNoIndex
	}
	if x := d.parsed[i].Load(); x != nil {
		return x, nil
	}
	x, err := parseIndex(d.Indexes[i])
	if err == nil {
		d.parsed[i].Store(x)
	}
	return x, err
}

// successor keeps the parsed indexes that are unchanged in another version.
func (d *definitions) successor(c catalog.Catalog) *definitions {
	next := &definitions{c, make([]atomic.Pointer[Index], len(c.Indexes))}
	for i := range d.parsed {
		if x := d.parsed[i].Load(); x != nil {
			j := slices.IndexFunc(c.Indexes, withID(x.ID))
			if j >= 0 && x.fingerprint == c.Indexes[j].Fingerprint() && slices.Equal(x.Aliases, c.Indexes[j].Aliases) {
				next.parsed[j].Store(x)
			}
		}
	}
	return next
}

// refresh returns the current definitions.
func (q *Queries) refresh(ctx context.Context) (*definitions, error) {
	master, _, err := q.catalog.Master(ctx)
	d := q.known.Load()
	if err == nil && !master.SameContent(d.Catalog) {
		d = d.successor(master)
		q.known.Store(d)
	}
	return d, err
}

// A Target names the index of a command.
type Target struct {
	DB   int
	Name string
	// Authorize returns an error unless the client may use an index with this schema.
	Authorize func(*schema.Schema) error
	// Isolated means that the command is in a transaction (MULTI) that has paused other clients'
	// writes. It then fails instead of waiting for an index to be built.
	Isolated bool
}

func (t Target) in(d *definitions) (*Index, error) {
	x, err := d.find(t.DB, t.Name)
	if err == nil {
		err = t.Authorize(x.Schema)
	}
	return x, err
}

// Describe returns the current definition of an index.
func (q *Queries) Describe(ctx context.Context, t Target) (*Index, error) {
	d, err := q.refresh(ctx)
	if err != nil {
		return nil, err
	}
	return t.in(d)
}

// List returns the current definitions of all databases. The caller must not change them.
func (q *Queries) List(ctx context.Context) ([]catalog.Index, error) {
	d, err := q.refresh(ctx)
	return d.Indexes, err
}

// layout caches the shards to which a slot map assigns slots.
type layout struct {
	of     *slots.Map
	shards []uint32 // Ascending. Zero stands for unassigned slots.
}

// shards returns the shards that have slots. Others may be unavailable without affecting queries.
func (q *Queries) shards() ([]uint32, error) {
	m := q.n.Map()
	if !q.n.ClusterMode() && !m.Sharded() {
		return []uint32{core.PlainGroup}, nil
	}
	l := q.layout.Load()
	if l == nil || l.of != m {
		l = &layout{m, slices.Clone(slices.Compact(slices.Sorted(slices.Values(m.Slots[:]))))}
		q.layout.Store(l)
	}
	if l.shards[0] == 0 {
		return nil, errors.New("CLUSTERDOWN a query needs all hash slots to be assigned")
	}
	return l.shards, nil
}
