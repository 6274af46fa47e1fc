package lending

import (
	"context"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Values may be as large as keys can be, and a frame between nodes may not. What is longer than a piece travels in chunks: its receiver
// fetches an answer piece by piece, and its sender brings a request in the same way before it sends the number of it. Heartbeats
// share the connections, so pieces are shorter than frames could be.

const (
	pieceBytes   = 16 << 20
	maxChunked   = 1 << 30 // bytes of chunked messages that a node keeps for others
	chunkedLasts = 30 * time.Second
)

// chunkedMessages are those that are on their way between this node and others.
type chunkedMessages struct {
	mu    sync.Mutex
	next  uint64
	kept  map[chunkedMessage][]byte
	bytes int
}

// chunkedMessage names one.
type chunkedMessage struct {
	node    string
	request bool // that comes from there; else an answer that goes there
	number  uint64
}

func (p *chunkedMessages) number() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next++
	return p.next
}

// put keeps a chunked message, or so much of it as has come, with room for size bytes.
func (p *chunkedMessages) put(of chunkedMessage, b []byte, size int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bytes > 0 && p.bytes+size > maxChunked {
		return false
	}
	if p.kept == nil {
		p.kept = map[chunkedMessage][]byte{}
	}
	p.bytes += size
	p.kept[of] = b
	time.AfterFunc(chunkedLasts, func() { p.take(of) })
	return true
}

// take returns a chunked message and forgets it.
func (p *chunkedMessages) take(of chunkedMessage) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	b := p.kept[of]
	p.bytes -= cap(b)
	delete(p.kept, of)
	return b
}

// drop forgets the chunked messages of a node that is gone.
func (p *chunkedMessages) drop(node string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for of, b := range p.kept {
		if of.node == node {
			p.bytes -= cap(b)
			delete(p.kept, of)
		}
	}
}

// seal returns an answer to a node, or the first piece of it.
func (p *chunkedMessages) seal(to string, answer []byte) ([]byte, error) {
	if len(answer) <= knob.TransferPiece.Of(pieceBytes) {
		return append([]byte{answerWhole}, answer...), nil
	}
	number := p.number()
	answer = answer[:len(answer):len(answer)]
	if !p.put(chunkedMessage{node: to, number: number}, answer, len(answer)) {
		return nil, store.ErrOverloaded
	}
	head := appendNumber(appendNumber([]byte{answerChunked}, number), uint64(len(answer)))
	return append(head, answer[:knob.TransferPiece.Of(pieceBytes)]...), nil
}

// fetchChunks returns all of an answer that began with b.
func (l *Coordinator) fetchChunks(to *slots.Node, b []byte) (*reader, error) {
	r := reader{wire.Reader{Rest: b}}
	number, size := r.Number(), r.Number()
	if r.Bad || size > maxChunked || uint64(len(r.Rest)) > size {
		return nil, store.ErrUncertain
	}
	all := append(make([]byte, 0, size), r.Rest...)
	for uint64(len(all)) < size {
		piece, err := l.callPlain(to, svcChunk, appendNumber(appendNumber([]byte{chunkFetch}, number), uint64(len(all))))
		if err != nil || len(piece) == 0 || uint64(len(all)+len(piece)) > size {
			return nil, store.ErrUncertain
		}
		all = append(all, piece...)
	}
	return &reader{wire.Reader{Rest: all}}, nil
}

// Kinds of requests: whole, or the number of a chunked message that was brought before.
const (
	requestWhole byte = iota
	requestChunked
)

// wrap returns a request as it is sent. A long one is brought to the node beforehand.
func (l *Coordinator) wrap(to *slots.Node, req []byte) ([]byte, error) {
	if len(req) <= knob.TransferPiece.Of(pieceBytes) {
		return append([]byte{requestWhole}, req...), nil
	}
	number := l.chunked.number()
	for at := 0; at < len(req); at += knob.TransferPiece.Of(pieceBytes) {
		head := appendNumber(appendNumber([]byte{chunkBring}, number), uint64(len(req)))
		if _, err := l.callPlain(to, svcChunk, append(appendNumber(head, uint64(at)), req[at:min(at+knob.TransferPiece.Of(pieceBytes), len(req))]...)); err != nil {
			return nil, err
		}
	}
	return appendNumber([]byte{requestChunked}, number), nil
}

// open returns a request that wrap has made.
func (p *chunkedMessages) open(from string, req []byte) (*reader, error) {
	r := &reader{wire.Reader{Rest: req}}
	if r.Byte() == requestWhole {
		return r, nil
	}
	number := r.Number()
	if err := r.end(); err != nil {
		return nil, err
	}
	return &reader{wire.Reader{Rest: p.take(chunkedMessage{node: from, request: true, number: number})}}, nil
}

// What svcParcel does.
const (
	chunkFetch byte = iota // number, offset -> piece of an answer
	chunkBring             // number, size, offset, piece of a request -> nothing
)

func (l *Coordinator) serveChunk(_ context.Context, from string, r *reader) ([]byte, error) {
	p := &l.chunked
	if r.Byte() == chunkBring {
		number, size, at := r.Number(), r.Number(), r.Number()
		if r.Bad || size > maxChunked || at+uint64(len(r.Rest)) > size {
			return nil, errMalformed
		}
		return nil, p.add(chunkedMessage{node: from, request: true, number: number}, int(size), int(at), r.Rest)
	}
	of := chunkedMessage{node: from, number: r.Number()}
	at := r.Number()
	if err := r.end(); err != nil {
		return nil, err
	}
	p.mu.Lock()
	b := p.kept[of]
	p.mu.Unlock()
	if at >= uint64(len(b)) {
		return nil, errMalformed // it isn't kept any more
	}
	if b = b[at:]; len(b) <= knob.TransferPiece.Of(pieceBytes) {
		p.take(of)
		return b, nil
	}
	return b[:knob.TransferPiece.Of(pieceBytes)], nil
}

// add adds a piece to a request that another node brings.
func (p *chunkedMessages) add(of chunkedMessage, size, at int, piece []byte) error {
	if at == 0 && !p.put(of, make([]byte, 0, size), size) {
		return store.ErrOverloaded
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	b, there := p.kept[of]
	if !there || len(b) != at || cap(b)-at < len(piece) {
		return errMalformed
	}
	p.kept[of] = append(b, piece...)
	return nil
}

// callPlain sends a part of a chunked message.
func (l *Coordinator) callPlain(to *slots.Node, svc byte, req []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), callLimit)
	defer cancel()
	b, err := l.n.Mux().Call(ctx, to.ID, to.PeerAddr(), svc, req)
	if err != nil {
		return nil, callError(err)
	}
	return b, nil
}
