package crdb

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/manager/trust"
	"github.com/quorate/quorate/regions/roster"
)

// An Active-Active database (CRDB) accepts writes in several clusters. Each has one "instance": a
// managed database that replicates with the others as a region. To create, change or delete the
// instances together, one cluster runs a task that sends them orders, each with the database's
// versioned description. An order can arrive twice, because a task resumes after its manager fails.

// verb is an operation on an instance. Every operation can be repeated, and returns without waiting
// for the database to be reconciled.
type verb string

const (
	doLook   verb = "look"   // only report the status
	doAdmit  verb = "admit"  // check whether create would succeed
	doCreate verb = "create" // create the database
	doTry    verb = "try"    // check whether store would succeed; may also admit new regions
	doStore  verb = "store"  // store the description and apply it to the database
	doGather verb = "gather" // move write ownership away from the leaving regions
	doRemove verb = "remove" // remove the leaving regions
	doOpen   verb = "open"   // make key patterns writable in all regions
	doClose  verb = "close"  // withdraw the admission of instances that were not created after all
	doFlush  verb = "flush"
	doDelete verb = "delete"
)

// order is a request to run an operation on an instance, usually from another cluster. This file
// implements the receiving side.
type order struct {
	Do      verb         `json:"do"`
	From    int          `json:"from"` // the sender's instance ID; 0: not known yet
	To      int          `json:"to"`
	CRDB    *description `json:"crdb"`
	Of      string       `json:"of,omitempty"`      // for create: HOST:PORT of a region that has the data
	Regions []string     `json:"regions,omitempty"` // for gather and remove
	Shared  []string     `json:"shared,omitempty"`  // for open: the key patterns
	Force   bool         `json:"force,omitempty"`   // for try and store: also set unchanged fields
	DryRun  bool         `json:"dry_run,omitempty"` // for try: no other order follows
}

// report is the response to an order: the instance's status afterwards.
type report struct {
	Cluster  string         `json:"cluster"` // its ID
	Status   state.Status   `json:"status"`  // of the database; "": there is none
	Reason   string         `json:"reason,omitempty"`
	Database int            `json:"database,omitempty"`
	Address  string         `json:"address,omitempty"` // where other regions reach it
	Regions  *roster.Status `json:"regions,omitempty"` // nil if the servers did not report it
	Version  int            `json:"version,omitempty"` // of the stored description
	Members  []instance     `json:"members,omitempty"` // that description's instances, without settings
}

// The routes that other clusters call without user credentials.
const (
	OrderRoute = "POST /v1/crdbs/{guid}/peer/order"
	VouchRoute = "POST /v1/crdbs/{guid}/peer/authorities"
)

// A challenge requests a cluster's CAs, and a voucher is the signed response.
type (
	challenge struct {
		Nonce string `json:"nonce"`
	}
	voucher struct {
		Authorities string `json:"authorities"`
		Signature   []byte `json:"signature"`
	}
)

// sign returns an HMAC that binds CAs to an instance and a nonce, and proves knowledge of the key.
func sign(key string, id int, nonce, authorities string) []byte {
	mac := hmac.New(sha256.New, []byte(key))
	fmt.Fprintf(mac, "%d %q %s", id, nonce, authorities)
	return mac.Sum(nil)
}

// Vouch handles VouchRoute. It needs no authentication: CA certificates are public, and the key is
// too long to be guessed from a signature.
func (v *Service) Vouch(guid string, body []byte) (any, error) {
	var in challenge
	if err := route.Decode(body, &in); err != nil {
		return nil, err
	}
	s := v.Cluster.State()
	r := recordOf(s, guid)
	if r == nil {
		return nil, noInstance(guid)
	}
	all := trust.Trusted(&s.Cluster)
	return voucher{all, sign(r.Key, r.Own, in.Nonce, all)}, nil
}

func readOrder(guid string, body []byte) (*order, error) {
	o := &order{}
	if err := route.Decode(body, o); err != nil {
		return nil, err
	}
	if o.CRDB == nil || o.CRDB.GUID != guid {
		return nil, invalid("the request is not for the database %.40q", guid)
	}
	return o, nil
}

func (r *record) hasKey(o *order) bool { return hmac.Equal([]byte(r.Key), []byte(o.CRDB.Key)) }

// Obey handles OrderRoute. who is the caller's name for the logs, or "" if it lacks the key.
func (v *Service) Obey(ctx context.Context, guid string, body []byte) (answer any, who string, err error) {
	o, err := readOrder(guid, body)
	if err != nil {
		return nil, "", err
	}
	if r := recordOf(v.Cluster.State(), guid); r == nil || !r.hasKey(o) {
		return nil, "", noInstance(guid)
	}
	who = fmt.Sprintf("crdb:%s:%d", guid, o.From)
	if o.Do == doAdmit || o.Do == doCreate { // the key must not recreate a deleted instance
		return nil, who, invalid("creating an instance requires the credentials of a user of its cluster")
	}
	answer, err = v.execute(ctx, who, o)
	return answer, who, err
}

// handleUserOrder handles an order that is authenticated as a user of this cluster.
func (v *Service) handleUserOrder(q *route.Request) (any, error) {
	o, err := readOrder(q.PathValue("guid"), q.Body)
	if err != nil {
		return nil, err
	}
	// Another machine may have handled the previous order. This empty change refreshes the local
	// state if the instance is missing from it. execute handles an instance that is still missing.
	_, _ = v.Cluster.Change(q.Context(), q.Who.Name, func(s *state.State) ([]system.Event, error) {
		_, err := find(s, o.CRDB.GUID)
		return nil, err
	})
	return v.execute(q.Context(), q.Who.Name, o)
}

// execute runs an order on the local instance and returns its report.
func (v *Service) execute(ctx context.Context, who string, o *order) (*report, error) {
	s := v.Cluster.State()
	r := recordOf(s, o.CRDB.GUID)
	var err error
	switch {
	case o.Do == doAdmit || o.Do == doCreate:
		err = v.create(ctx, who, o)
	case r == nil || s.Databases[r.Database] == nil:
	case !r.hasKey(o) || r.Own != o.To:
		err = invalid("this cluster's instance of %s is not instance %d", r.GUID, o.To)
	// A sender above LastID was not removed: it was added without this cluster's knowledge.
	case r.instance(o.From) == nil && o.From <= r.LastID && r.Task != o.CRDB.Task:
		err = state.Invalid("instance_removed", "instance %d was removed from the database: purge it", o.From)
	default:
		err = v.change(ctx, who, o, r, s.Databases[r.Database])
	}
	if err != nil {
		return nil, err
	}
	return v.report(ctx, o.CRDB.GUID), nil
}

func (v *Service) change(ctx context.Context, who string, o *order, r *record, d *state.Database) (err error) {
	switch o.Do {
	case doLook:
	case doTry, doStore:
		if err = v.store(ctx, who, o, r); err == nil {
			err = v.restrict(ctx, o, r, d)
		}
	case doGather:
		err = v.detachRegions(ctx, o, d)
	case doRemove:
		if err = v.restrict(ctx, o, r, d); err == nil {
			err = v.detachRegions(ctx, o, d)
		}
	case doClose:
		err = v.restrict(ctx, o, r, d)
	case doOpen:
		var commands [][]any
		for _, pattern := range o.Shared {
			commands = append(commands, []any{"REGIONS", "HOME", pattern, roster.All})
		}
		_, err = v.command(ctx, d, commands...)
	case doFlush:
		_, err = v.command(ctx, d, []any{"FLUSHALL"})
	case doDelete:
		if d.Status != state.Deleting {
			_, err = v.Cluster.DeleteDatabase(ctx, who, d.ID)
		}
	default:
		err = unsupported("this cluster does not support the operation %.40q: upgrade its managers", o.Do)
	}
	return err
}

// addressed validates an order's description and returns its target instance.
func (v *Service) addressed(o *order) (*instance, error) {
	in := o.CRDB.instance(o.To)
	if in == nil {
		return nil, invalid("the database has no instance %d", o.To)
	}
	return in, v.check(o.CRDB, o.CRDB) // The change of the database checks new certificates.
}

func (v *Service) create(ctx context.Context, who string, o *order) error {
	in, err := v.addressed(o)
	if err != nil {
		return err
	}
	vacant := func(s *state.State, but int) error {
		if r, err := find(s, o.CRDB.GUID); err == nil && r.Database != but {
			return state.Invalid(codeExists, "this cluster already has instance %d of the database: if that instance was removed by force, purge it first", r.Own)
		}
		return nil
	}
	s := v.Cluster.State()
	if r := recordOf(s, o.CRDB.GUID); r != nil && r.hasKey(o) && r.Task == o.CRDB.Task && r.Own == o.To {
		return nil // a duplicate order, which must not recreate a deleted instance
	}
	w, err := v.wanted(o.CRDB, in, o.Of)
	if err = cmp.Or(err, vacant(s, 0)); err != nil {
		return err
	}
	_, err = v.Cluster.CreateDatabase(ctx, who, 0, w, o.Do == doAdmit, func(s *state.State, d *state.Database) ([]system.Event, error) {
		if err := vacant(s, d.ID); err != nil {
			return nil, err
		}
		return keep(s, o, in, d.ID)
	})
	return err
}

// keep writes the description of an order into the state.
func keep(s *state.State, o *order, in *instance, database int) ([]system.Event, error) {
	d := o.CRDB
	text := fmt.Sprintf("instance %d of %s (%s) now has configuration version %d", in.ID, d.Name, d.GUID, d.Version)
	return []system.Event{{Type: events.InstanceUpdated, Database: database, Text: text}},
		s.SetOther(recordField+d.GUID, &record{description: *d, Own: in.ID, Database: database, Applied: d.configOf(in)})
}

// outdates returns an error if the record's version is newer than the order's, or conflicts with
// it.
func (r *record) outdates(o *order) error {
	if r.Version > o.CRDB.Version || r.Version == o.CRDB.Version && r.Task != o.CRDB.Task {
		return state.Invalid("crdb_outdated", "another change has already applied configuration version %d in this cluster: run \"crdb update --force\" here to apply it to all instances", r.Version)
	}
	return nil
}

func (v *Service) store(ctx context.Context, who string, o *order, r *record) error {
	in, err := v.addressed(o)
	if err = cmp.Or(err, r.outdates(o)); err != nil || r.Task == o.CRDB.Task {
		return err
	}
	write := func(s *state.State) ([]system.Event, error) {
		now, err := find(s, r.GUID)
		if err != nil {
			return nil, err
		}
		if err := now.outdates(o); err != nil {
			return nil, err
		}
		return keep(s, o, in, r.Database)
	}
	fields := o.CRDB.configOf(in)
	maps.DeleteFunc(fields, func(name string, text json.RawMessage) bool { return !o.Force && slices.Equal(text, r.Applied[name]) })
	switch {
	case len(fields) > 0:
		_, err = v.Cluster.ChangeDatabase(ctx, who, r.Database, o.Do == doTry, func(w *state.Wanted) error { return v.apply(fields, w) },
			func(s *state.State, _ *state.Database) ([]system.Event, error) { return write(s) })
	case o.Do == doStore:
		_, err = v.Cluster.Change(ctx, who, write)
	}
	return err
}

// detachRegions runs the two phases of removing regions. Removal loses any writes that only the
// removed region has. So doGather first makes a remaining region the primary region of the affected
// keys, which loses nothing. The leaving regions then acknowledge only writes that the primary
// region has, and doRemove is safe.
func (v *Service) detachRegions(ctx context.Context, o *order, d *state.Database) error {
	now, err := v.regions(ctx, d)
	if err != nil {
		return err
	}
	successor := now.Home
	if slices.Contains(o.Regions, successor) {
		successor = now.Name
	}
	var commands [][]any
	for _, h := range now.Homes {
		if o.Do == doGather && (h.Pattern == "*" || h.Region == roster.All || slices.Contains(o.Regions, h.Region)) {
			commands = append(commands, []any{"REGIONS", "HOME", h.Pattern, successor})
		}
	}
	for _, r := range now.Regions {
		if o.Do == doRemove && slices.Contains(o.Regions, r.Name) {
			commands = append(commands, []any{"REGIONS", "REMOVE", r.Name})
		}
	}
	_, err = v.command(ctx, d, commands...)
	return err
}

// command runs commands on a database and returns the first reply.
func (v *Service) command(ctx context.Context, d *state.Database, commands ...[]any) (string, error) {
	if len(commands) == 0 {
		return "", nil
	}
	at := v.Cluster.Reachable(d)
	if len(at) == 0 {
		return "", &state.Problem{Code: "node_away", Text: "no machine of " + d.Wanted.Name + " is responding", Busy: true}
	}
	texts, err := v.Cluster.Command(ctx, v.Cluster.State(), d, at[0], commands...)
	if err != nil {
		return "", &state.Problem{Code: "regions_refused", Text: strings.TrimPrefix(err.Error(), "REGIONS: ERR "), Busy: true}
	}
	return texts[0], nil
}

func (v *Service) regions(ctx context.Context, d *state.Database) (now *roster.Status, err error) {
	text, err := v.command(ctx, d, []any{"REGIONS", "JSON"})
	if err != nil {
		return nil, err
	}
	if json.Unmarshal([]byte(text), &now) != nil || now == nil {
		return nil, &state.Problem{Code: "regions_refused", Text: d.Wanted.Name + " is not a region", Busy: true}
	}
	return now, nil
}

func (v *Service) report(ctx context.Context, guid string) *report {
	s := v.Cluster.State()
	all := &report{Cluster: s.Cluster.ID}
	r, err := find(s, guid)
	if err != nil {
		return all
	}
	d := s.Databases[r.Database]
	all.Status, all.Reason, all.Database, all.Version, all.Members = d.Status, d.Reason, d.ID, r.Version, r.Instances
	for i := range all.Members {
		all.Members[i].Config = nil
	}
	if at := v.Cluster.Reachable(d); len(at) > 0 {
		all.Address = s.HostOf(d, at[0])
	}
	if all.Regions, err = v.regions(ctx, d); err != nil {
		all.Reason = cmp.Or(all.Reason, err.Error())
	}
	return all
}
