package rest

import (
	"context"
	"net/http"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/console"
	"github.com/quorate/quorate/manager/news"
	"github.com/quorate/quorate/manager/route"
)

// streamedRoutes maps event names to the routes whose responses are streamed when they change.
var streamedRoutes = map[string]string{"health": "GET /v4/cluster/health", "actions": "GET /v2/actions"}

// news adds the event stream, GET /v1/events. Every poll authenticates and authorizes the caller
// again, so that revoked access also affects open streams.
func (a *api) news() {
	streams := &news.Streams{}
	a.handle("GET /v1/events", access.OwnAccount, func(r *request) (any, error) {
		return streams.Open(news.Source{
			Revision: func() int64 { return a.m.State().Revision }, Ending: ending(r.Context()),
			Look: func(ctx context.Context) (map[string]any, error) { return a.streamSnapshot(r.WithContext(ctx)) },
		})
	})
}

// streamSnapshot returns the current data of each event that the caller may see.
func (a *api) streamSnapshot(r *http.Request) (map[string]any, error) {
	s := a.m.WithLocalAlerts(a.m.State())
	// The response headers have been sent, so the session cookie cannot be renewed.
	r = r.WithContext(context.WithValue(r.Context(), writerKey{}, nil))
	who, err := a.login(s, r)
	if err != nil {
		return nil, err
	}
	all := map[string]any{"state": map[string]any{"revision": s.Revision, "console": console.Version()}}
	if !who.SeesAll() {
		s = s.Only(who.Sees)
	}
	for name, pattern := range streamedRoutes {
		t := a.routes[pattern]
		if t.Permitted(who, "") != nil {
			continue
		}
		if all[name], err = t.Run(&route.Request{Request: r, Who: who, State: s}); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// endingKey is the key under which a request's context holds the HTTP server's context.
type endingKey struct{}

// ending returns a channel that is closed when the HTTP server starts to shut down. Streams need it
// because request contexts are not canceled then, so that ordinary requests can finish.
func ending(ctx context.Context) <-chan struct{} {
	if end, ok := ctx.Value(endingKey{}).(context.Context); ok {
		return end.Done()
	}
	return nil
}
