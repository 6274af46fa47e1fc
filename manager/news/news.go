// Package news notifies browsers and programs of changes, as a stream of server-sent events.
// Polling would either be late or mostly find nothing.
//
// Readers have no queues. Each [Stream] compares the current state with what it last sent, and
// sends the difference. A slow reader thus skips intermediate states, and neither accumulates
// memory nor delays others. Every update reflects the reader's current permissions.
package news

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/manager/state"
)

const (
	most     = 200              // readers of one manager
	lookEach = 2 * time.Second  // at how machines are; whether the state has changed is seen at once
	peekEach = time.Second / 4  // whether it has
	aliveAt  = 10 * time.Second // something is written after so long without news, so that both ends know of each other
)

// writesIn is how long a reader may take nothing until he counts as gone.
var writesIn = 10 * time.Second

// Source is what a reader is told of.
type Source struct {
	// Revision is different when the state is. It is asked often, and has to be quick.
	Revision func() int64
	// Look returns how things are by the names of events. An error ends the stream, and is told.
	Look func(ctx context.Context) (map[string]any, error)
	// Ending is closed when the manager ends; nil: never.
	Ending <-chan struct{}
}

// Streams are those of a manager. The zero value has none. Safe for concurrent use.
type Streams struct{ open atomic.Int64 }

// Stream is an answer that goes on.
type Stream func(http.ResponseWriter, *http.Request)

// Open returns the answer for one more reader, or why he can't have any.
func (s *Streams) Open(from Source) (Stream, error) {
	if s.open.Load() >= most {
		return nil, &state.Problem{Code: "busy", Text: fmt.Sprintf("too many event streams are open (%d): poll instead, or connect to another machine", most), Busy: true}
	}
	return func(w http.ResponseWriter, r *http.Request) {
		s.open.Add(1)
		defer s.open.Add(-1)
		w.Header().Set("Content-Type", "text/event-stream")
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Accel-Buffering", "no") // of a proxy, which would wait for more
		(&reader{to: w, control: http.NewResponseController(w), last: map[string][]byte{}}).follow(r.Context(), from)
	}, nil
}

// reader is who gets events.
type reader struct {
	to      http.ResponseWriter
	control *http.ResponseController
	last    map[string][]byte // of each event what was written
	wrote   time.Time
}

// follow writes what is new until the reader, the manager or the reader's rights are gone.
func (o *reader) follow(ctx context.Context, from Source) {
	_ = o.control.SetReadDeadline(time.Time{}) // the server limits requests, and this one goes on
	peek := time.NewTicker(peekEach)
	defer peek.Stop()
	revision, looked := int64(-1), time.Time{}
	for {
		if now := from.Revision(); now != revision || time.Since(looked) >= lookEach {
			all, err := from.Look(ctx)
			if err != nil {
				_ = o.write(event("end", []byte(quoted(err.Error()))))
				return
			}
			revision, looked = now, time.Now()
			if o.write(o.changed(all)) != nil {
				return
			}
		}
		select {
		case <-peek.C:
		case <-ctx.Done():
			return
		case <-from.Ending:
			return
		}
	}
}

// changed returns the events that are different from the last ones.
func (o *reader) changed(all map[string]any) []byte {
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(all)) {
		b, err := json.Marshal(all[name])
		if err != nil || bytes.Equal(b, o.last[name]) {
			continue
		}
		o.last[name] = b
		text = append(text, event(name, b)...)
	}
	return text
}

// write sends text, or a sign of life if there has been none for a while.
func (o *reader) write(text []byte) error {
	if len(text) == 0 {
		if time.Since(o.wrote) < aliveAt {
			return nil
		}
		text = []byte(":\n\n")
	}
	o.wrote = time.Now()
	_ = o.control.SetWriteDeadline(time.Now().Add(writesIn))       // where that can't be the server has its own
	defer func() { _ = o.control.SetWriteDeadline(time.Time{}) }() // HTTP/2 would end the answer then though nobody writes
	if _, err := o.to.Write(text); err != nil {
		return err
	}
	return o.control.Flush()
}

// event writes one. JSON has no line breaks.
func event(name string, data []byte) []byte {
	return fmt.Appendf(nil, "event: %s\ndata: %s\n\n", name, data)
}

func quoted(text string) string {
	b, _ := json.Marshal(text) // a text can always be written
	return string(b)
}
