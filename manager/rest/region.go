package rest

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/url"

	"github.com/quorate/quorate/manager/state"
)

// A database can be replicated between clusters, and its copy in each is a region. A secondary
// region names an existing one as its source.
//
// This file handles the fields that make a database a region. In Redis Enterprise, replica_sources
// holds the source's URI with its administrator's password. Here that password is the regions'
// shared secret. The URI in a response omits it, and a request without it keeps the stored secret.

type source struct {
	URI string `json:"uri"`
}

// unnamedRegion is the default name of a secondary region. Requests written for Redis Enterprise
// include no region name.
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
	// Do not return err, which would contain the secret.
	case err != nil || u.Scheme != "redis" && u.Scheme != "rediss" || u.Port() == "":
		return errors.New("the URI must have the form redis://admin:SECRET@HOST:PORT")
	}
	w.Region.Of, w.sourceTLS = u.Host, u.Scheme == "rediss"
	if secret, has := u.User.Password(); has {
		w.Region.Secret = secret
	}
	return nil
}

// region validates the region settings, and fills in a default name or a generated secret.
func (w *draft) region() error {
	switch r := &w.Region; {
	case w.sourceTLS && !w.TLS:
		return state.Invalid("invalid_param", "replica_sources: rediss:// requires tls_mode enabled, because either all regions of a database use TLS or none does")
	case r.Name == "" && r.Of != "":
		r.Name = unnamedRegion
	case r.Name != "" && r.Of == "" && r.Secret == "":
		r.Secret = rand.Text()
	}
	// A region refuses unauthenticated writes if the primary region has a password. Open lifts that,
	// but only if the owner has explicitly asked for no password, in this request or an earlier one.
	// Setting a password withdraws it.
	w.Region.Open = w.Region.Name != "" && len(w.Passwords) == 0 && (w.noPassword || w.Region.Open)
	return nil
}

func sources(w *state.Wanted) []source {
	if w.Region.Of == "" {
		return []source{}
	}
	return []source{{"redis://admin@" + w.Region.Of}}
}
