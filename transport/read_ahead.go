package transport

import (
	"errors"
	"os"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/monotonic"
)

// Many clients send a whole pipeline before they read a reply. If a session stopped reading while
// its output is blocked, both sides would wait for each other. A temporary goroutine therefore moves
// the input into the session's queue (input_queue.go) while the session waits in a write.
//
// Redis runs the commands instead, and buffers their replies. That lets a few bytes of input occupy
// any amount of memory, whereas queued input costs only what the client has sent.
//
// The queue grows in proportion to the time for which the output has been stalled. A client that
// does read, but more slowly than it sends, thus still gets back-pressure, and can stream any amount.

const (
	// readAheadDelay is the interval at which a stalled session's queue may grow by readAheadStep.
	readAheadDelay = 10 * time.Millisecond
	readAheadStep  = 2 << 20
)

// The states of a readAhead.
const (
	readAheadOff     int32 = iota // The session's goroutine owns the input.
	readAheadAllowed              // That goroutine is writing, and the reader may start.
	readAheadRunning              // The reader owns the input.
)

// readAhead lends a session's input to a reader goroutine while the session's own is writing.
type readAhead struct {
	state atomic.Int32
	timer *time.Timer   // Starts the reader; nil until it is first needed.
	armed bool          // The timer was set for the current write.
	ended chan struct{} // The reader's last action is to receive from it.
}

// allowReadAhead precedes a write of n bytes. The caller must not use the input or change the
// session's identity until it has called stopReadAhead.
func (in *input) allowReadAhead(n int) {
	a := &in.ahead
	a.state.Store(readAheadAllowed)
	// A small exchange rarely blocks and is not worth a timer. If it does block, the periodic check
	// in janitor.go starts the reader.
	if a.armed = in.much || n >= muchInput; !a.armed {
		return
	}
	if a.timer == nil {
		a.timer = time.AfterFunc(readAheadDelay, in.startReadAhead)
	} else {
		a.timer.Reset(readAheadDelay)
	}
}

// startReadAhead starts the reader if that is allowed. It is safe for concurrent use.
func (in *input) startReadAhead() {
	if in.ahead.state.CompareAndSwap(readAheadAllowed, readAheadRunning) {
		go in.runReadAhead() // Owned by the session. stopReadAhead stops it and waits for it.
	}
}

// stopReadAhead returns the input to the session's goroutine.
func (in *input) stopReadAhead() {
	a := &in.ahead
	if a.armed {
		a.timer.Stop()
	}
	if a.state.Swap(readAheadOff) == readAheadRunning {
		in.client.interrupt()
		a.ended <- struct{}{}
		in.client.interrupt() // The reader may have consumed an interruption that was meant for the session.
	}
}

// runReadAhead queues input until stopReadAhead is called.
func (in *input) runReadAhead() {
	began := monotonic.Now()
	for {
		// Clear the deadline before the check, so that a later interruption is not lost.
		in.client.conn.SetReadDeadline(time.Time{})
		if in.ahead.state.Load() != readAheadRunning {
			break
		}
		stalled := monotonic.Since(max(began, in.lastWrite.Load()))
		if in.queue.held.Load() >= int64(1+stalled/readAheadDelay)*readAheadStep {
			select {
			case <-in.ahead.ended:
				return
			case <-time.After(readAheadDelay):
			}
		} else if err := in.enqueue(); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			break // The session finds the end of the connection after it has run the queued commands.
		}
	}
	<-in.ahead.ended
}
