package databases

import (
	"errors"
	"fmt"
	"net/http"
)

// awaitIdle waits until a database reports no requests, and no connections but the test's own.
func (w *world) awaitIdle(m *machine, name string, clients float64) {
	w.t.Helper()
	path := fmt.Sprintf("/v1/bdbs/stats/last/%d", w.instanceOn(m, name).UID)
	w.until(name+" is idle", func() error {
		var stats map[string]struct {
			Requests    float64 `json:"total_req"`
			Connections float64 `json:"conns"`
		}
		err := w.api.ask(w.ctx, m.address, http.MethodGet, path, nil, &stats)
		for _, one := range stats {
			if one.Requests == 0 && one.Connections == clients {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("its metrics are %+v", stats))
	})
}
