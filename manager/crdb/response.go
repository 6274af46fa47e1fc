package crdb

import (
	"fmt"
	"strconv"
	"time"
)

// This file formats the API responses for Active-Active databases, which accept writes in several
// clusters: a database (record), its instance in each cluster, and the tasks that change them.
// Responses never contain a password, the key that authenticates the managers to each other, or the
// secret with which the instances replicate.

// protocolVersion is a placeholder for Redis Enterprise's protocol and feature set versions.
// Servers negotiate their real versions themselves.
const protocolVersion = 1

func (c config) shown() config {
	all := config{}.with(c)
	delete(all, passwordField)
	return all
}

// shown formats an instance without its settings. The database ID is known only for instance own.
func (in *instance) shown(own, database int) map[string]any {
	all := map[string]any{"id": in.ID, "db_uid": "", "cluster": map[string]string{"name": in.Name, "url": "https://" + in.Address}}
	if in.ID == own {
		all["db_uid"] = strconv.Itoa(database)
	}
	return all
}

func (r *record) shown() map[string]any {
	var instances []any
	for _, in := range r.Instances {
		one := in.shown(r.Own, r.Database)
		one["compression"], one["db_config"] = in.Compression, in.Config.shown()
		instances = append(instances, one)
	}
	return map[string]any{
		"guid": r.GUID, "name": r.Name, "encryption": r.encrypted(), "causal_consistency": false, "default_db_config": r.Config.shown(), "instances": instances,
		"local_databases": []any{map[string]any{"id": r.Own, "bdb_uid": strconv.Itoa(r.Database)}},
		"modules":         []any{}, "protocol_version": protocolVersion, "featureset_version": protocolVersion,
	}
}

func (t *task) shown() map[string]any {
	all := map[string]any{"id": t.ID, "crdb_guid": t.GUID, "operation": t.Operation, "status": t.Status, "errors": append([]failure{}, t.Errors...)}
	for name, at := range map[string]time.Time{"started": t.Started, "ended": t.Ended} {
		if !at.IsZero() {
			all[name] = at.UTC().Format(time.RFC3339)
		}
	}
	if t.Machine != 0 {
		all["worker_name"] = fmt.Sprint("node:", t.Machine)
	}
	if t.Status == started {
		next := t.Steps[t.Done]
		all["progress"] = map[string]any{"worker": t.Waiting, "clusters": []any{map[string]any{"name": t.instance(next.At).Name, "progress": next.Do}}}
	}
	return all
}
