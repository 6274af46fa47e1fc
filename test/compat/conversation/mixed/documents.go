package mixed

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/test/wire"
)

// documents checks everything that the server derives from writes: indexes, time series queries,
// captures, messages and invalidations. It is safe for concurrent use.
//
// Each write raises the version of a few hashes in database 0 by one, so the versions of a document
// are 1, 2, 3 and so on, whichever writes were lost. A query must return a version that is no lower
// than any that was known before it began. A capture or a subscriber must get each version once.
type documents struct {
	features Features
	report   func(*Finding)

	mu        sync.Mutex
	least     versions // The highest that a client has seen.
	possible  versions // The number of writes that were sent.
	finishers []func() // Of the listeners that are still connected.
}

// documentKeys has two documents for each shard.
var documentKeys = [...]string{"doc:{a}0", "doc:{a}1", "doc:{b}0", "doc:{b}1", "doc:{c}0", "doc:{c}1", "doc:{d}0", "doc:{d}1"}

// versions has a number for each of documentKeys.
type versions [len(documentKeys)]int

const (
	documentChannel = "versions"
	documentStream  = "changes"
	seriesPrefix    = "series:"
)

// updateBody gets the documents and then their series as keys. It returns the new versions.
const updateBody = `local out, count = {}, #KEYS / 2
for i = 1, count do
  local n = redis.call('HINCRBY', KEYS[i], 'n', 1)
  redis.call('HSET', KEYS[i], 'body', 'word ' .. ARGV[1], 'v', string.format('%03dA%03dA', n % 1000, n * 7 % 1000))
  redis.call('TS.ADD', KEYS[count + i], n, n, 'LABELS', 'kind', 'doc')
  redis.call('PUBLISH', '` + documentChannel + `', KEYS[i] .. ' ' .. n .. ' ' .. ARGV[1])
  out[i] = n
end
return out`

var documentSetup = [][]string{
	strings.Fields("FT.CREATE docs ON HASH PREFIX 1 doc: SCHEMA n NUMERIC SORTABLE body TEXT v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"),
	{"CHANGES", "CREATE", documentStream, "PREFIX", "doc:", "VALUES", "1mb"},
}

// queries return all documents, each as its key followed by its version. See parseVersions.
var queries = []string{
	"FT.SEARCH docs * RETURN 1 n",
	"FT.SEARCH docs word WITHSCORES RETURN 1 n",
	"FT.SEARCH docs @n:[1,+inf] SORTBY n",
	"FT.SEARCH docs *=>[KNN,100,@v,$q] PARAMS 2 q AAAAAAAA RETURN 1 n DIALECT 2",
	"FT.AGGREGATE docs * LOAD 2 @__key @n",
	"FT.AGGREGATE docs * LOAD 2 @__key @n GROUPBY 1 @__key REDUCE SUM 1 @n AS n",
	"FT.AGGREGATE docs * LOAD 2 @__key @n WITHCURSOR COUNT 3",
	"MULTI; FT.SEARCH docs * RETURN 1 n; EXEC",
	"TS.MGET FILTER kind=doc",
	"TS.MREVRANGE - + COUNT 1 FILTER kind=doc",
}

func documentIndex(key string) int {
	for i, k := range documentKeys {
		if k == key {
			return i
		}
	}
	return -1
}

// bounds returns the versions that a read which begins now must reach, and those that no read which
// has ended can exceed.
func (d *documents) bounds() (least, possible versions) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.least, d.possible
}

// write updates documents through one node until ctx ends.
func (d *documents) write(ctx context.Context, s *Server, node int, pause time.Duration, largest int) {
	s.client(ctx, node, pause, func(c *wire.Conn) []wire.Reply {
		chosen := rand.Perm(len(documentKeys))[:1+rand.N(2)]
		if d.features.OneSlot && len(chosen) > 1 {
			chosen[1] = chosen[0] ^ 1 // It has the same tag.
		}
		args := []string{"EVAL", updateBody, strconv.Itoa(2 * len(chosen))}
		for _, prefix := range []string{"", seriesPrefix} {
			for _, i := range chosen {
				args = append(args, prefix+documentKeys[i])
			}
		}
		d.mu.Lock()
		for _, i := range chosen {
			d.possible[i]++
		}
		d.mu.Unlock()
		replies, err := exchange(c, [][]string{append(args, strings.Repeat("x", rand.N(min(largest, 3000))))})
		if s.failed("a write of documents", replies, err, d.report) {
			return replies
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		for k, i := range chosen {
			d.least[i] = max(d.least[i], number(replies[0].Elems[k]))
		}
		return replies
	})
}

// query runs queries at one node until ctx ends.
func (d *documents) query(ctx context.Context, s *Server, node int, pause time.Duration) {
	s.client(ctx, node, pause, func(c *wire.Conn) []wire.Reply { return d.queryOnce(s, c, queries[rand.N(len(queries))]) })
}

// queryOnce checks one of queries. It returns nil if the connection is broken.
func (d *documents) queryOnce(s *Server, c *wire.Conn, query string) []wire.Reply {
	var commands [][]string
	for command := range strings.SplitSeq(query, "; ") {
		args := strings.Fields(command)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], ",", " ")
		}
		commands = append(commands, args)
	}
	least, _ := d.bounds()
	var words []string
	for {
		replies, err := exchange(c, commands)
		if s.failed(query, replies, err, d.report) {
			if err != nil {
				return nil
			}
			return replies
		}
		last := replies[len(replies)-1]
		if last.Kind == '*' && len(commands) > 1 && last.Elems[0].IsError() {
			last = last.Elems[0]
		}
		if s.failed(query, []wire.Reply{last}, nil, d.report) {
			return replies
		}
		if words = appendLeaves(words, last); !strings.Contains(query, "WITHCURSOR") || number(last.Elems[1]) == 0 {
			got, err := parseVersions(words)
			if err != nil {
				d.report(&Finding{Kind: "a query returns a document twice", Subject: query, Detail: err.Error()})
			}
			d.observe(query, got, least)
			return replies
		}
		commands = [][]string{{"FT.CURSOR", "READ", "docs", string(last.Elems[1].Str)}}
	}
}

// observe checks the result of a read that began when the versions least were known.
func (d *documents) observe(subject string, got, least versions) {
	_, possible := d.bounds()
	for i, n := range got {
		if n < least[i] || n > possible[i] {
			d.report(&Finding{Kind: "a document has a stale or impossible version", Subject: subject,
				Detail: fmt.Sprintf("%s has version %d, expected %d to %d", documentKeys[i], n, least[i], possible[i])})
		}
	}
}

func appendLeaves(words []string, r wire.Reply) []string {
	if !r.IsAggregate() {
		return append(words, string(r.Str))
	}
	for _, e := range r.Elems {
		words = appendLeaves(words, e)
	}
	return words
}

// parseVersions finds the version after each key. That of a document follows the word "n", and that
// of a series is its timestamp.
func parseVersions(words []string) (got versions, err error) {
	current := -1
	for at, word := range words[:max(len(words)-1, 0)] {
		key, series := strings.CutPrefix(word, seriesPrefix)
		if i := documentIndex(key); i >= 0 {
			if current = i; got[i] != 0 {
				err = fmt.Errorf("%s is repeated in %.500q", key, words)
			}
		}
		if current >= 0 && (series || word == "n") {
			got[current], _ = strconv.Atoi(words[at+1]) // Zero is reported as stale.
		}
	}
	return got, err
}

// number returns the integer in a reply, or 0.
func number(r wire.Reply) int {
	n, _ := strconv.Atoi(string(r.Str))
	return n
}

// finish runs each check once more, on a server that must be healthy.
func (d *documents) finish(s *Server) {
	var final versions
	for i, key := range documentKeys {
		r, err := s.Ask(s.addr(0), 0, "HGET", key, "n")
		if err != nil {
			d.report(&Finding{Kind: "data cannot be read", Subject: key, Detail: err.Error()})
			return
		}
		final[i] = number(r)
	}
	least, _ := d.bounds()
	d.observe("HGET", final, least)
	d.least, d.possible = final, final
	c, err := s.Dial(s.addr(0))
	if err != nil {
		d.report(&Finding{Kind: "data cannot be read", Detail: err.Error()})
		return
	}
	defer c.Close()
	for _, query := range queries {
		d.queryOnce(s, c, query)
	}
	(&captureReader{documents: d, id: "0"}).read(s)
	for _, finish := range d.finishers {
		finish()
	}
}
