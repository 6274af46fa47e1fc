package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/knob"
)

// incoming is an accepted connection. Its reader answers heartbeats and inline
// services itself and passes everything else on without waiting.
type incoming struct {
	outbox // its mu also guards the fields below the line

	m      *Mux
	node   string // who dialled, by its own account
	proof  proof  // that it has given
	ctx    context.Context
	cancel context.CancelFunc

	answering chan struct{} // held by the handler whose large response is queued next

	running  map[uint64]context.CancelFunc // calls that a goroutine works on
	classes  map[class]int                 // their numbers
	seenBeat uint64                        // beats at the last tick
	stuck    int                           // ticks within one write
	reads    uint64                        // how often all that had come was read
	seenRead uint64                        // reads at the last tick
	silent   int                           // ticks without a byte from the other end

	expired int // see Mux.expired; owned by the monitor

	// Owned by the reader.
	cluster string // the dialling end's, as last received
	in      interner
	signs   signatures
	scratch []byte                     // response of an inline handler
	beat    raft.AppendEntriesRequest  // every AppendEntries is decoded into it
	beaten  raft.AppendEntriesResponse // to a heartbeat
}

const (
	maxRunning = 512 // service calls of one connection and class that run at a time

	// lingerLimit is how long a refused connection is drained, so that the refusal
	// is not overtaken by a reset.
	lingerLimit = time.Second
)

// serve is the goroutine of an accepted connection.
func (m *Mux) serve(raw net.Conn) {
	conn, v, err := m.receive(raw)
	defer func() { m.drop(conn) }()
	if err != nil {
		return
	}
	switch v.code {
	case purposeSnapshot:
		m.serveSnapshot(conn, v.hello)
		return
	case purposeStream:
		m.serveStream(conn, v)
		return
	}

	s := &incoming{
		m: m, node: v.node, proof: v.proof, cluster: v.cluster,
		running: map[uint64]context.CancelFunc{},
		classes: map[class]int{},
	}
	s.init(conn, m.opts.MaxFrame+16<<20)
	s.answering, s.wrote = make(chan struct{}, 1), make(chan struct{}, 1)
	s.ctx, s.cancel = context.WithCancel(m.ctx)
	defer s.cancel()
	// Owned by this connection; stops with its context, unblocked by drop.
	if !m.spawn(func() { s.writer(s.ctx.Done()) }) {
		return
	}
	m.mu.Lock()
	m.incoming[s] = struct{}{}
	m.mu.Unlock()
	m.nodeUp(s.node)
	err = s.read()
	m.mu.Lock()
	delete(m.incoming, s)
	m.mu.Unlock()
	if errors.Is(err, ErrProtocol) {
		m.log.Error("closing connection of peer", "node", s.node, "error", err)
	}
	conn.Close()
	m.nodeDown(s.node)
}

// receive finds out who has connected. Until it returns, the connection is a stranger's: see strangers.
func (m *Mux) receive(raw net.Conn) (net.Conn, visitor, error) {
	late := atomic.Bool{}
	timer := time.AfterFunc(m.opts.DialTimeout, func() { late.Store(true); raw.Close() })
	defer timer.Stop()
	conn, v, err := m.identify(raw)
	if err != nil { // let the reason arrive, but not beyond the timer
		_, _ = io.CopyN(io.Discard, conn, maxField)
	}
	crowded := !m.strangers.remove(raw)
	switch {
	case err == nil && crowded, err == nil && !timer.Stop():
		err = net.ErrClosed
	case err == nil && !m.retrack(raw, conn):
		return raw, v, ErrClosed
	case err == nil:
		return conn, v, nil
	}
	if m.ctx.Err() != nil {
		return raw, v, err
	}
	why := err
	if crowded {
		why = errors.New("too many connections are still unauthenticated")
	} else if late.Load() {
		why = errors.New("it did not authenticate in time")
	}
	m.refusals.note("peer refused", raw.RemoteAddr(), v.node, why)
	return raw, v, err
}

// identify is receive without the limits.
func (m *Mux) identify(raw net.Conn) (net.Conn, visitor, error) {
	p := proof{near: OnThisMachine(raw)}
	first := make([]byte, 1)
	if _, err := io.ReadFull(raw, first); err != nil {
		return raw, visitor{}, cutShort(err)
	}
	begun := &firstByte{Conn: raw, first: first}
	if first[0] != recordHandshake {
		v, err := m.welcome(raw, begun, p, nil, nil)
		return raw, v, err
	}
	if own, _ := m.certificate(); own == nil {
		no := hello{code: statusRefused, node: *m.nodeID.Load(), last: errNoCertificate.Error()}
		_, err := raw.Write(no.append(nil))
		return raw, visitor{}, errors.Join(errNoCertificate, err)
	}
	conn, binding, flaw, err := m.secure(m.ctx, begun, false)
	if err != nil {
		return raw, visitor{}, err
	}
	p.secure = flaw == nil
	v, err := m.welcome(conn, conn, p, binding, flaw)
	return conn, v, err
}

// linger waits until the other end has closed, but not for long.
func linger(conn net.Conn) {
	timer := time.AfterFunc(lingerLimit, func() { conn.Close() })
	defer timer.Stop()
	_, _ = io.Copy(io.Discard, conn) // whatever ends it: the connection is done with
}

// read serves frames until the connection breaks. Answers are flushed when no
// further request is at hand.
func (s *incoming) read() error {
	fr := newFrameReader(s.conn, readBuffer, s.m.opts.MaxFrame)
	fr.src.advanced = s.requestAdvanced
	for {
		f, err := fr.next()
		if err != nil {
			return err
		}
		if err := s.handle(f); err != nil {
			return err
		}
		if s.cluster != "" {
			fr.step = trustedStep
		}
		if !fr.more() {
			s.mu.Lock()
			s.reads++
			s.flushLocked(len(s.bulk) == 0)
			s.mu.Unlock()
		}
	}
}

// handle serves one frame. An error is a broken protocol and ends the connection.
func (s *incoming) handle(f frame) error {
	switch f.kind {
	case kindGroup:
		return s.handleRaft(f)
	case kindService:
		return s.handleService(f)
	case kindCancel:
		if s.cancelCall(f.id); f.id == 0 {
			s.m.noticeArrived(&s.outbox, f.body)
		}
		return nil
	case kindPing:
		s.answer(f.id, nil, false)
		return nil
	case kindHello:
		theirs := string(f.body)
		if theirs != "" && !validName(theirs) {
			return fmt.Errorf("%w: malformed cluster id", ErrProtocol)
		}
		ours := s.m.cluster()
		if clustersDiffer(ours, theirs) {
			s.refuse(f.id, fmt.Errorf("%w: ours %q, theirs %q", ErrCluster, ours, theirs))
			return nil
		}
		s.cluster = theirs
		s.answer(f.id, []byte(ours), false)
		return nil
	}
	return fmt.Errorf("%w: frame kind %d from the dialling end", ErrProtocol, f.kind)
}

// cancelCall ends the context of a running call.
func (s *incoming) cancelCall(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if cancel := s.running[id]; cancel != nil {
		cancel()
	}
}

// answer queues a successful answer; body must not change any more. The reader
// flushes by itself, everybody else passes flush.
func (s *incoming) answer(id uint64, body []byte, flush bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.roomLocked(len(body)) {
		return
	}
	if len(body) < knob.BulkFrame.Of(bulkSize) {
		start := len(s.small)
		s.small = beginFrame(s.small, kindOK, id)
		s.small = append(s.small, body...)
		endFrame(s.small, start, 0)
		s.queued += len(s.small) - start
	} else {
		head := beginFrame(make([]byte, 0, headerLen), kindOK, id)
		endFrame(head, 0, len(body))
		s.addBulkLocked(bulkFrame{pieces: appendPieces(net.Buffers{head}, body), size: headerLen + len(body)})
	}
	if flush {
		s.gatherLocked()
		s.flushLocked(true)
	}
}

// answerRaft queues the answer to a Raft RPC.
func (s *incoming) answerRaft(id uint64, r raft.RPCResponse, flush bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.roomLocked(0) {
		return
	}
	start := len(s.small)
	switch {
	case r.Error != nil:
		s.small = appendErrorFrame(s.small, id, codeHandler, r.Error.Error())
	case !isResponse(r.Response):
		s.small = appendErrorFrame(s.small, id, codeHandler, fmt.Sprintf("peer: Raft answered with %T", r.Response))
	default:
		s.small = beginFrame(s.small, kindOK, id)
		s.small = appendResponse(s.small, r.Response)
		endFrame(s.small, start, 0)
	}
	s.queued += len(s.small) - start
	if flush {
		s.flushLocked(true)
	}
}

// answerError queues an error; the reader flushes by itself.
func (s *incoming) answerError(id uint64, code byte, err error, flush bool, known ...byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.roomLocked(0) {
		return
	}
	start := len(s.small)
	s.small = appendErrorFrame(s.small, id, code, err.Error(), known...)
	s.queued += len(s.small) - start
	if flush {
		s.flushLocked(true)
	}
}

// refuse answers, on behalf of the reader, that the request reached no handler.
func (s *incoming) refuse(id uint64, err error) { s.answerError(id, codeRefused, err, false) }

// roomLocked says whether an answer may be queued. An end that sends requests and
// does not read the answers loses its connection.
func (s *incoming) roomLocked(size int) bool {
	if s.broken {
		return false
	}
	if err := s.overflowLocked(size); err != nil {
		s.m.log.Warn("closing connection of peer", "node", s.node, "error", err)
		s.broken = true
		s.conn.Close()
		return false
	}
	return true
}

// tick is called by the monitor and breaks a connection whose writes are stuck. It reports whether something has come since the last.
func (s *incoming) tick() (came bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.silent++; s.reads != s.seenRead {
		s.seenRead, s.silent, came = s.reads, 0, true
	}
	if !s.writing || s.beats != s.seenBeat || came && s.advance.within(s.m.opts.StallTimeout) {
		s.seenBeat, s.stuck = s.beats, 0
		return came
	}
	if s.stuck++; s.stuck >= monitorTicks {
		s.conn.Close()
	}
	return came
}

// giveUp breaks a connection from a node that has been silent on others too: a machine without power closes none.
func (s *incoming) giveUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.silent > monitorTicks/2 {
		s.conn.Close()
	}
}
