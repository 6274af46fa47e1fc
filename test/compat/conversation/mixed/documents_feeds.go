package mixed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/test/wire"
)

// captureReader follows the capture of the documents.
type captureReader struct {
	*documents
	id   string // Of the last entry that it has read.
	seen versions
}

// follow reads the capture until ctx ends.
func (d *documents) follow(ctx context.Context, s *Server, pause time.Duration) {
	for r := (&captureReader{documents: d, id: "0"}); ctx.Err() == nil; time.Sleep(rand.N(2 * pause)) {
		r.read(s)
	}
}

// read checks that CHANGES HEAD covers all acknowledged writes, and that the stream has each once.
func (r *captureReader) read(s *Server) {
	least, _ := r.bounds()
	_, err := s.Ask(s.addr(rand.N(60)), 0, "CHANGES", "HEAD", documentStream)
	for more := true; more && err == nil; {
		var page wire.Reply
		page, err = s.Ask(s.addr(rand.N(60)), 0, "XRANGE", documentStream, "("+r.id, "+", "COUNT", strconv.Itoa(capturePage))
		r.take(page.Elems)
		more = len(page.Elems) == capturePage
	}
	if err == nil {
		r.observe("CHANGES HEAD", r.seen, least)
	} else if s.Healthy {
		r.report(&Finding{Kind: "unexpected error", Subject: "reading the capture", Detail: err.Error(), Context: s.topology()})
	}
}

const capturePage = 10

// take checks that each entry has the next version of its document.
func (r *captureReader) take(entries []wire.Reply) {
	for _, e := range entries {
		fields, words := map[string]string{}, appendLeaves(nil, e.Elems[1])
		for i := 0; i+1 < len(words); i += 2 {
			fields[words[i]] = words[i+1]
		}
		if r.id = string(e.Elems[0].Str); fields["event"] == "created" {
			continue
		}
		var value struct{ N string }
		i, err := documentIndex(fields["key"]), json.Unmarshal([]byte(fields["value"]), &value)
		if i < 0 || err != nil || value.N != strconv.Itoa(r.seen[i]+1) {
			r.report(&Finding{Kind: "a capture has a wrong entry", Detail: fmt.Sprintf("%.300q after the versions %v", words, r.seen)})
			continue
		}
		r.seen[i]++
	}
}

// listener is a connection that subscribes to the versions of the documents, and caches them with
// tracking. A node may drop its messages, but must then close the connection.
type listener struct {
	*documents
	server *Server
	conn   *wire.Conn

	from     versions // It must get all later versions.
	heard    versions
	received versions // The number of messages with a version after from.
	cached   versions // Zero if the document is not in the cache.
	disorder error    // A message was repeated, late or skipped.

	announced map[string]int // The last number of each series of announce.
}

// announce publishes numbered messages inside MULTI until ctx ends, as Celery announces results. It begins a
// new series after a transaction that may not have run.
func announce(ctx context.Context, s *Server, node int, pause time.Duration) {
	series, n := rand.Uint64(), 0
	s.client(ctx, node, pause, func(conn *wire.Conn) []wire.Reply {
		n++
		replies, err := exchange(conn, [][]string{{"MULTI"}, {"SET", tags[n%len(tags)] + "announced", "1"},
			{"PUBLISH", documentChannel, fmt.Sprintf("series-%x %d", series, n)}, {"EXEC"}})
		if err != nil || slices.ContainsFunc(replies, wire.Reply.IsError) {
			series, n, replies = rand.Uint64(), 0, nil
		}
		return replies
	})
}

// listen keeps a listener at one node until ctx ends. The last one stays open for finish.
func (d *documents) listen(ctx context.Context, s *Server, node int, pause time.Duration) {
	for ; ctx.Err() == nil; time.Sleep(pause) {
		c, err := s.Dial(s.addr(node))
		if err != nil {
			continue
		}
		l := &listener{documents: d, server: s, conn: c, announced: map[string]int{}}
		_, err = Succeed(c, []string{"HELLO", "3"}, []string{"CLIENT", "TRACKING", "ON"})
		if err == nil {
			_, err = l.ask([]string{"SUBSCRIBE", documentChannel}, []string{"PING"})
		}
		_, l.from = d.bounds()
		for l.received = (versions{}); err == nil && ctx.Err() == nil; time.Sleep(rand.N(2 * pause)) {
			err = l.poll()
		}
		if err == nil {
			d.mu.Lock()
			d.finishers = append(d.finishers, l.finish)
			d.mu.Unlock()
			return
		}
		if c.Close(); s.Healthy {
			d.report(&Finding{Kind: "a listener is disconnected without a fault", Detail: err.Error()})
		}
	}
}

// poll reads a document into the cache. Without faults, the messages and invalidations of all
// acknowledged writes must arrive before the reply.
func (l *listener) poll() error {
	least, _ := l.bounds()
	i := rand.N(len(documentKeys))
	r, err := l.ask([]string{"HGET", documentKeys[i], "n"})
	if err != nil {
		return err
	}
	if missed := l.missed(least); missed != nil && l.server.Healthy {
		l.report(&Finding{Kind: "a reply overtakes a message or an invalidation", Detail: missed.Error()})
	}
	if !l.server.failed("HGET", []wire.Reply{r}, nil, l.report) {
		l.cached[i] = number(r)
	}
	return nil
}

// ask sends commands, and handles the pushed messages that precede the first reply.
func (l *listener) ask(commands ...[]string) (wire.Reply, error) {
	for _, args := range commands {
		l.conn.Send(args...)
	}
	err := l.conn.Flush()
	for err == nil {
		var r wire.Reply
		if r, err = l.conn.Receive(); err == nil && r.Kind != '>' {
			return r, nil
		} else if err == nil {
			l.handle(appendLeaves(nil, r))
		}
	}
	return wire.Reply{}, err
}

func (l *listener) handle(push []string) {
	switch push[0] {
	case "invalidate":
		for _, key := range push[1:] {
			if i := documentIndex(key); i >= 0 {
				l.cached[i] = 0
			} else {
				l.cached = versions{} // A null invalidates all keys.
			}
		}
	case "message":
		words := strings.Fields(push[2])
		i := documentIndex(words[0])
		n, _ := strconv.Atoi(words[1]) // Zero is reported below.
		if i < 0 {
			if last := l.announced[words[0]]; last > 0 && n != last+1 {
				l.disorder = fmt.Errorf("%s: message %d came after %d", words[0], n, last)
			}
			l.announced[words[0]] = n
			return
		}
		if n <= l.heard[i] && !l.server.Cluster {
			l.disorder = fmt.Errorf("%s: version %d came after %d", words[0], n, l.heard[i])
		}
		if l.heard[i] = max(l.heard[i], n); n > l.from[i] {
			l.received[i]++
		}
	}
}

// missed returns an error unless the listener has heard of all versions up to least, in order. Cluster
// mode promises no delivery.
func (l *listener) missed(least versions) error {
	for i, n := range least {
		switch {
		case l.server.Cluster:
		case l.disorder != nil:
			return l.disorder
		case l.received[i] < n-l.from[i]:
			return fmt.Errorf("%s: %d messages for the versions %d to %d", documentKeys[i], l.received[i], l.from[i]+1, n)
		case l.cached[i] > 0 && l.cached[i] < n:
			return fmt.Errorf("%s: version %d is still cached after %d", documentKeys[i], l.cached[i], n)
		}
	}
	return nil
}

// finish requires that the listener soon has all messages, or is disconnected.
func (l *listener) finish() {
	defer l.conn.Close()
	least, _ := l.bounds()
	for range 60 {
		if _, err := l.ask([]string{"PING"}); err != nil && !errors.Is(err, wire.ErrMalformed) || l.missed(least) == nil {
			return
		}
		time.Sleep(250 * time.Millisecond)
	}
	l.report(&Finding{Kind: "a listener has missed something, and stays connected", Detail: l.missed(least).Error()})
}
