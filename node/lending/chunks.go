package lending

import (
	"context"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// The messages of cross-shard transactions carry whole values, and can be too large for one frame
// between nodes. This file splits such requests and responses into chunks. The caller uploads a
// large request before the call, and fetches the rest of a large response after it. See package
// shardrpc.

const pieceBytes = shardrpc.PieceBytes

// seal frames a response: answerWhole, and then the response. If it is large, seal keeps it for
// fetching, and returns answerChunked, the message number, the total size and the first chunk.
func (l *Coordinator) seal(to string, answer []byte) ([]byte, error) {
	if len(answer) <= knob.TransferPiece.Of(pieceBytes) {
		return append([]byte{answerWhole}, answer...), nil
	}
	number, err := l.chunked.Keep(to, answer, func() {})
	if err != nil {
		return nil, err
	}
	head := appendNumber(appendNumber([]byte{answerChunked}, number), uint64(len(answer)))
	return append(head, answer[:knob.TransferPiece.Of(pieceBytes)]...), nil
}

// fetchChunks returns the complete response whose first chunk is b.
func (l *Coordinator) fetchChunks(to *slots.Node, b []byte) (*reader, error) {
	r := reader{wire.Reader{Rest: b}}
	number, size := r.Number(), r.Number()
	if r.Bad || size > shardrpc.MaxBytes {
		return nil, store.ErrUncertain
	}
	all, err := shardrpc.Fetch(r.Rest, size, func(offset uint64) ([]byte, error) {
		return l.callPlain(to, svcChunk, appendNumber(appendNumber([]byte{chunkFetch}, number), offset))
	})
	return &reader{wire.Reader{Rest: all}}, err
}

// The first byte of a request tells whether its body follows, or the number of an uploaded message.
const (
	requestWhole byte = iota
	requestChunked
)

// wrap frames a request. If it is large, wrap uploads it and returns a reference to it.
func (l *Coordinator) wrap(to *slots.Node, req []byte) ([]byte, error) {
	if len(req) <= knob.TransferPiece.Of(pieceBytes) {
		return append([]byte{requestWhole}, req...), nil
	}
	number := shardrpc.NewNumber()
	for at := 0; at < len(req); at += knob.TransferPiece.Of(pieceBytes) {
		head := appendNumber(appendNumber([]byte{chunkUpload}, number), uint64(len(req)))
		if _, err := l.callPlain(to, svcChunk, append(appendNumber(head, uint64(at)), req[at:min(at+knob.TransferPiece.Of(pieceBytes), len(req))]...)); err != nil {
			return nil, err
		}
	}
	return appendNumber([]byte{requestChunked}, number), nil
}

// open is the receiver's counterpart of wrap.
func (l *Coordinator) open(from string, req []byte) (*reader, error) {
	r := &reader{wire.Reader{Rest: req}}
	if r.Byte() == requestWhole {
		return r, nil
	}
	number := r.Number()
	if err := r.end(); err != nil {
		return nil, err
	}
	return &reader{wire.Reader{Rest: l.chunked.Take(from, number)}}, nil
}

// Request types of svcChunk.
const (
	chunkFetch  byte = iota // message number, offset -> chunk of a response
	chunkUpload             // message number, size, offset, chunk of a request -> nothing
)

func (l *Coordinator) serveChunk(_ context.Context, from string, r *reader) ([]byte, error) {
	if r.Byte() == chunkUpload {
		number, size, at := r.Number(), r.Number(), r.Number()
		if r.Bad {
			return nil, errMalformed
		}
		return nil, l.chunked.Receive(from, number, size, at, r.Rest)
	}
	number, at := r.Number(), r.Number()
	if err := r.end(); err != nil {
		return nil, err
	}
	return l.chunked.Piece(from, number, at, knob.TransferPiece.Of(pieceBytes))
}

// callPlain is like call, but frames neither the request nor the response.
func (l *Coordinator) callPlain(to *slots.Node, svc byte, req []byte) ([]byte, error) {
	ctx, cancel := shardrpc.PieceContext(l.n.Mux(), to.ID)
	defer cancel()
	b, err := l.n.Mux().Call(ctx, to.ID, to.PeerAddr(), svc, req)
	if err != nil {
		return nil, callError(err)
	}
	return b, nil
}
