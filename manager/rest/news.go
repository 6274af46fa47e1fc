package rest

import (
	"context"
	"net/http"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/console"
	"github.com/quorate/quorate/manager/news"
	"github.com/quorate/quorate/manager/route"
)

// told are routes whose answers are events, too, when they have changed.
var told = map[string]string{"health": "GET /v4/cluster/health", "actions": "GET /v2/actions"}

// news adds the stream of events. Who somebody is, and what he may see, is found out again each time.
func (a *api) news() {
	streams := &news.Streams{}
	a.handle("GET /v1/events", access.OwnAccount, func(r *request) (any, error) {
		return streams.Open(news.Source{
			Revision: func() int64 { return a.m.State().Revision }, Ending: ending(r.Context()),
			Look: func(ctx context.Context) (map[string]any, error) { return a.look(r.WithContext(ctx)) },
		})
	})
}

// look returns how things are for who has sent a request.
func (a *api) look(r *http.Request) (map[string]any, error) {
	s := a.m.WithLocalAlerts(a.m.State())
	r = r.WithContext(context.WithValue(r.Context(), answering{}, nil)) // its answer has begun, and can't renew a session any more
	who, err := a.login(s, r)
	if err != nil {
		return nil, err
	}
	all := map[string]any{"state": map[string]any{"revision": s.Revision, "console": console.Version()}}
	if !who.SeesAll() {
		s = s.Only(who.Sees)
	}
	for name, pattern := range told {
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

// endingKey is that of a server's end in the contexts of its requests.
type endingKey struct{}

// ending is closed when the server is to end that has got a request. The request's own context goes on then, so that others are answered.
func ending(ctx context.Context) <-chan struct{} {
	if end, ok := ctx.Value(endingKey{}).(context.Context); ok {
		return end.Done()
	}
	return nil
}
