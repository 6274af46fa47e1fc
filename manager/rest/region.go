package rest

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/url"

	"github.com/quorate/quorate/manager/state"
)

// The fields by which a database becomes a region. Redis Enterprise names the source of a copy by a URI with the password of its administrator: here that
// is the secret of the regions. It is never shown, and a URI that comes back without it changes nothing.

type source struct {
	URI string `json:"uri"`
}

// unnamedRegion is the name of a copy whose request has none, as those for Redis Enterprise haven't.
const unnamedRegion = "replica"

func readSources(w *draft, text json.RawMessage) error {
	var all []source
	if err := json.Unmarshal(text, &all); err != nil {
		return errors.New("expected a list such as [{\"uri\": \"redis://admin:SECRET@HOST:PORT\"}]")
	}
	if len(all) == 0 {
		w.Region.Of = ""
		return nil
	}
	u, err := url.Parse(all[0].URI)
	switch {
	case len(all) > 1:
		return errors.New("specify only one source: the database discovers the other regions automatically")
	case err != nil || u.Scheme != "redis" && u.Scheme != "rediss" || u.Port() == "": // err has the secret in it
		return errors.New("the URI must have the form redis://admin:SECRET@HOST:PORT")
	}
	w.Region.Of, w.sourceTLS = u.Host, u.Scheme == "rediss"
	if secret, has := u.User.Password(); has {
		w.Region.Secret = secret
	}
	return nil
}

// region completes what was said about it.
func (w *draft) region() error {
	switch r := &w.Region; {
	case w.sourceTLS && !w.TLS:
		return state.Invalid("invalid_param", "replica_sources: rediss:// requires tls_mode enabled, because either all regions of a database use TLS or none does")
	case r.Name == "" && r.Of != "":
		r.Name = unnamedRegion
	case r.Name != "" && r.Of == "" && r.Secret == "":
		r.Secret = rand.Text()
	}
	w.Region.Open = w.Region.Name != "" && len(w.Passwords) == 0 && (w.noPassword || w.Region.Open)
	return nil
}

func sources(w *state.Wanted) []source {
	if w.Region.Of == "" {
		return []source{}
	}
	return []source{{"redis://admin@" + w.Region.Of}}
}
