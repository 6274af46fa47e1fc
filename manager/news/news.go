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
	maxStreams        = 200              // per manager
	refreshInterval   = 2 * time.Second  // calls Look even if the revision is unchanged
	revisionInterval  = time.Second / 4  // polls Source.Revision
	keepAliveInterval = 10 * time.Second // lets both ends detect a dead connection
)

// writeTimeout is how long a write may block before the reader is disconnected.
var writeTimeout = 10 * time.Second

// Source provides the content of one stream.
type Source struct {
	// Revision changes whenever the cluster state does. It is polled often, so it must be cheap.
	Revision func() int64
	// Look returns the current value for each event name. An error is sent as the event "end", and
	// closes the stream.
	Look func(ctx context.Context) (map[string]any, error)
	// Ending is closed when the manager shuts down. It may be nil.
	Ending <-chan struct{}
}

// Streams limits the number of a manager's open streams. The zero value is ready to use. Safe for
// concurrent use.
type Streams struct{ open atomic.Int64 }

// Stream is an HTTP handler that sends server-sent events until the connection ends.
type Stream func(http.ResponseWriter, *http.Request)

// Open returns a stream for a new reader, or an error if too many are open.
func (s *Streams) Open(from Source) (Stream, error) {
	if s.open.Load() >= maxStreams {
		return nil, &state.Problem{Code: "busy", Text: fmt.Sprintf("too many event streams are open (%d): poll instead, or connect to another machine", maxStreams), Busy: true}
	}
	return func(w http.ResponseWriter, r *http.Request) {
		s.open.Add(1)
		defer s.open.Add(-1)
		w.Header().Set("Content-Type", "text/event-stream")
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Accel-Buffering", "no") // disables buffering in proxies such as nginx
		(&reader{to: w, control: http.NewResponseController(w), last: map[string][]byte{}}).follow(r.Context(), from)
	}, nil
}

// reader is the state of one client's stream.
type reader struct {
	to      http.ResponseWriter
	control *http.ResponseController
	last    map[string][]byte // the last data sent, by event name
	wrote   time.Time
}

// follow sends changes until the reader disconnects, the manager shuts down, or Look fails, as it
// does when the reader loses access.
func (o *reader) follow(ctx context.Context, from Source) {
	_ = o.control.SetReadDeadline(time.Time{}) // exempt the stream from the server's request timeout
	peek := time.NewTicker(revisionInterval)
	defer peek.Stop()
	revision, looked := int64(-1), time.Time{}
	for {
		if now := from.Revision(); now != revision || time.Since(looked) >= refreshInterval {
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

// changed encodes the events whose data has changed since they were last sent.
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

// write sends text. If text is empty, it sends a keep-alive comment when one is due.
func (o *reader) write(text []byte) error {
	if len(text) == 0 {
		if time.Since(o.wrote) < keepAliveInterval {
			return nil
		}
		text = []byte(":\n\n")
	}
	o.wrote = time.Now()
	// If deadlines are unsupported, the server's own timeout applies.
	_ = o.control.SetWriteDeadline(time.Now().Add(writeTimeout))
	// With HTTP/2, an expired deadline would end the stream even while it is idle.
	defer func() { _ = o.control.SetWriteDeadline(time.Time{}) }()
	if _, err := o.to.Write(text); err != nil {
		return err
	}
	return o.control.Flush()
}

// event formats a server-sent event. data is compact JSON, and so contains no line breaks.
func event(name string, data []byte) []byte {
	return fmt.Appendf(nil, "event: %s\ndata: %s\n\n", name, data)
}

func quoted(text string) string {
	b, _ := json.Marshal(text) // a string can always be encoded
	return string(b)
}
