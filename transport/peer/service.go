package peer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/monotonic"
	"github.com/quorate/quorate/store/fault"
)

// Handler serves a request of the node from (by its own account). req belongs to
// the handler; the response must not change after it was returned. ctx ends when
// the caller has given up, at the caller's deadline, with the connection, and when
// the response is about to be queued.
type Handler func(ctx context.Context, from string, req []byte) ([]byte, error)

// InlineHandler serves a request on the goroutine that reads the connection: it
// must take microseconds and never block. It appends the response to dst and
// returns it; req is only valid until it returns.
type InlineHandler func(from string, req, dst []byte) []byte

type service struct {
	handler Handler
	inline  InlineHandler
	kind    func(req []byte) byte // See Classify. It may be nil.
}

// class identifies calls that share the limit maxRunning. With one limit for all, the calls that
// wait for a lock could keep out the one that releases it.
type class struct{ service, kind byte }

// Handle registers the handler of a service; each call runs in a goroutine of its
// own, at most 512 at a time for each connection and service. Calls to a service
// that is not registered are refused, so register before others call.
func (m *Mux) Handle(id byte, h Handler) { m.services[id].Store(&service{handler: h}) }

// Classify gives each kind of a service's requests its own limit of running calls. Call it after
// Handle. kind must not block, and must accept any request.
func (m *Mux) Classify(id byte, kind func(req []byte) byte) {
	m.services[id].Store(&service{handler: m.services[id].Load().handler, kind: kind})
}

// HandleInline registers a handler that runs where the request is read, for
// questions answered from memory, such as "what is your term". Calls on one
// connection run one after the other.
func (m *Mux) HandleInline(id byte, h InlineHandler) { m.services[id].Store(&service{inline: h}) }

// Call calls a service of the node nodeID at addr and returns its response.
// nodeID "" accepts any node. Without a deadline in ctx, RPCTimeout applies.
//
// An error that is an ErrNotDelivered means that the handler did not run; after
// a *RemoteError that is none, it ran and returned that error; after any other
// error it may have run or still run.
func (m *Mux) Call(ctx context.Context, nodeID, addr string, id byte, req []byte) ([]byte, error) {
	limit := m.opts.RPCTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = time.Until(deadline)
	}
	if err := ctx.Err(); err != nil || limit <= 0 {
		return nil, notDelivered(errors.Join(err, ErrTimeout))
	}
	var start time.Time
	l := m.linkFor(m.opts.Resolve(nodeID, addr), len(req))
	connected := l.conn.Load() != nil
	if !connected {
		start = time.Now()
	}
	c, err := l.connected(nodeID, limit, nil, ctx.Done())
	if err != nil {
		return nil, err
	}
	if !connected {
		limit -= time.Since(start)
	}
	q := request{kind: kindService, service: id, limitMs: limitMs(limit), body: req}
	k := m.newCall(max(limit, time.Millisecond))
	if err := c.send(k, &q); err != nil {
		m.release(k)
		return nil, err
	}
	body, err := m.wait(k, ctx.Done())
	if errors.Is(err, errCancelled) {
		err = fmt.Errorf("peer: call to %s: %w", addr, ctx.Err())
	}
	return body, err
}

// Go calls a service like Call, but returns at once. done is called once with the
// outcome, usually on the goroutine that reads the connection: it must not block.
// It may be called before Go returns. limit 0 means RPCTimeout. The network's round trip is added to it.
func (m *Mux) Go(nodeID, addr string, id byte, req []byte, limit time.Duration, done func([]byte, error)) {
	if limit <= 0 {
		limit = m.opts.RPCTimeout
	}
	m.start(nodeID, addr, id, req, asyncCall(limit, done))
}

// GoTransfer is like Go, with a timeout like that of TransferContext.
func (m *Mux) GoTransfer(nodeID, addr string, id byte, req []byte, timeout time.Duration, done func([]byte, error)) {
	k := asyncCall(timeout, done)
	k.transfer = true
	m.start(nodeID, addr, id, req, k)
}

// asyncCall does not use the pool, because only a caller that waits knows when a call is free again.
func asyncCall(limit time.Duration, done func([]byte, error)) *call {
	k := newCall()
	k.limit, k.async = limit, done
	return k
}

func (m *Mux) start(nodeID, addr string, id byte, req []byte, k *call) {
	limit, done := k.limit, k.async
	l := m.linkFor(m.opts.Resolve(nodeID, addr), len(req))
	if c := l.conn.Load(); c != nil {
		c.start(nodeID, id, req, k)
		return
	}
	begun := m.spawn(func() {
		c, err := l.get(limit, nil, nil)
		if err != nil {
			done(nil, err)
			return
		}
		c.start(nodeID, id, req, k)
	})
	if !begun {
		done(nil, notDelivered(ErrClosed))
	}
}

// start sends an asynchronous call.
func (c *outgoing) start(nodeID string, id byte, req []byte, k *call) {
	k.limit += c.distance()
	limit, done := k.limit, k.async
	if err := c.is(nodeID); err != nil {
		done(nil, err)
		return
	}
	if k.transfer {
		limit = longestTransfer
	}
	q := request{kind: kindService, service: id, limitMs: limitMs(limit), body: req}
	if err := c.send(k, &q); err != nil {
		done(nil, err)
	}
}

// is checks that the other end is the node meant.
func (c *outgoing) is(nodeID string) error {
	if nodeID != "" && nodeID != c.node {
		return notDelivered(fmt.Errorf("%w: %s is %s, want %s", ErrIdentity, c.link.addr, c.node, nodeID))
	}
	return nil
}

// connected returns the connection to the node meant; see get.
func (l *link) connected(nodeID string, limit time.Duration, stop, cancel <-chan struct{}) (*outgoing, error) {
	c, err := l.get(limit, stop, cancel)
	if err != nil {
		// The node may be running behind a firewall. Few reports suffice, and it may not be reading them.
		if !errors.Is(err, context.Canceled) && monotonic.Since(l.reported.Load()) >= time.Second {
			l.reported.Store(monotonic.Now())
			l.m.reportStuck(nodeID)
		}
		return nil, err
	}
	return c, c.is(nodeID)
}

// limitMs rounds up, so that 0 keeps meaning none.
func limitMs(d time.Duration) uint32 {
	return uint32(min((d+time.Millisecond-1)/time.Millisecond, math.MaxUint32))
}

// handleService serves a kindService frame.
func (s *incoming) handleService(f frame) error {
	if len(f.body) < 5 {
		return fmt.Errorf("%w: service frame of %d bytes", ErrProtocol, len(f.body))
	}
	id, limit, req := f.body[0], binary.BigEndian.Uint32(f.body[1:]), f.body[5:]
	svc := s.m.services[id].Load()
	switch {
	case svc == nil:
		s.refuse(f.id, fmt.Errorf("peer: no service %d", id))
	case svc.inline != nil:
		s.runInline(f.id, svc.inline, req)
	default:
		if !f.owned {
			req = append(make([]byte, 0, len(req)), req...)
		}
		c := class{service: id}
		if svc.kind != nil {
			c.kind = svc.kind(req)
		}
		s.run(f.id, c, svc.handler, req, limit)
	}
	return nil
}

// runInline runs a handler on the reader's goroutine, with a buffer of the reader.
func (s *incoming) runInline(id uint64, h InlineHandler, req []byte) {
	resp := h(s.node, req, s.scratch[:0])
	if len(resp) >= knob.BulkFrame.Of(bulkSize) {
		s.scratch = nil // answer keeps referring to it
	} else {
		s.scratch = resp
	}
	s.answer(id, resp, false)
}

// untimed is from what limit on, in milliseconds, a handler gets no timer: the other end says when it gives up.
const untimed = 3600_000

// run starts a handler on a worker. The connection's end cancels it, and it reports through the answer.
func (s *incoming) run(id uint64, c class, h Handler, req []byte, limit uint32) {
	var ctx context.Context
	var cancel context.CancelFunc
	if limit > 0 && limit < untimed {
		ctx, cancel = context.WithTimeout(s.ctx, time.Duration(limit)*time.Millisecond)
	} else {
		ctx, cancel = context.WithCancel(s.ctx)
	}
	s.mu.Lock()
	_, twice := s.running[id]
	full := s.classes[c] >= maxRunning
	if !twice && !full {
		s.running[id] = cancel
		s.classes[c]++
	}
	s.mu.Unlock()
	if twice || full {
		cancel()
		s.refuse(id, errBusy)
		return
	}
	cluster := s.cluster // Only the reader may access the field.
	job := func() {
		resp, err := h(ctx, s.node, req)
		fault.Panic(fault.PeerRequest, req)
		if err == nil && len(resp) >= knob.BulkFrame.Of(bulkSize) {
			if err = s.awaitRoom(ctx); err == nil {
				defer func() { <-s.answering }()
			}
		}
		cancel()
		s.mu.Lock()
		delete(s.running, id)
		s.classes[c]--
		s.mu.Unlock()
		switch {
		case err != nil && s.m.understandsCodes(s.node, cluster):
			s.answerError(id, codeHandler, err, true, codesOf(err)...)
		case err != nil:
			s.answerError(id, codeHandler, err, true)
		case len(resp) > s.m.opts.MaxFrame-headerLen:
			s.answerError(id, codeHandler, ErrTooLarge, true)
		default:
			s.answer(id, resp, true)
		}
	}
	if !s.m.workers.run(job, s.m.spawn) {
		cancel()
	}
}

// answerBacklog is the number of queued bytes above which a large response waits.
const answerBacklog = 4 << 20

// awaitRoom waits until a large response may be queued, so that a burst of them does not overflow
// the outbox and close the connection. If it succeeds, the caller must receive from answering.
func (s *incoming) awaitRoom(ctx context.Context) error {
	select {
	case s.answering <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	for s.backlog() > knob.AnswerBacklog.Of(answerBacklog) {
		select {
		case <-s.wrote:
		case <-ctx.Done():
			<-s.answering
			return ctx.Err()
		}
	}
	return nil
}

// errBusy refuses a request because too many are waiting.
var errBusy = errors.New("peer: busy")
