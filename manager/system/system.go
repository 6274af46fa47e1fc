// Package system stores the cluster's state in the system database, a Quorate server with a node on
// every machine. A [DB] connects to the local node through its operator socket.
//
// The state is a hash with a field per object, so a change writes only the objects that it affects.
// A stream records all changes: entry N-0 describes the one that produced revision N. The stream
// both wakes the other managers and serves as the event log.
package system

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
)

// ErrChanged is returned if another change was committed first.
var ErrChanged = errors.New("the state was changed concurrently")

// ErrUncertain is returned if a change was sent, but its outcome could not be determined.
var ErrUncertain = errors.New("it is unknown whether the change was stored")

// ErrEmpty is returned if the database has no state yet.
var ErrEmpty = errors.New("the system database is empty")

const (
	stateKey   = "quorate:state"
	changesKey = "quorate:changes"
)

// DB is the system database. Safe for concurrent use.
type DB struct{ c *redis.Client }

// Open returns the database behind a server's Unix socket. It connects when it is used.
func Open(socket string) *DB { return &DB{Dial(socket)} }

// Dial returns a client for a server's Unix socket. Automatic retries are disabled, because a
// failed command may have been executed.
func Dial(socket string) *redis.Client {
	return redis.NewClient(&redis.Options{
		Network: "unix", Addr: socket, Protocol: 2, MaxRetries: -1, DialTimeout: time.Second, ReadTimeout: 10 * time.Second, PoolSize: 8,
		ContextTimeoutEnabled: true, DisableIdentity: true, MaxIdleConns: 2, ConnMaxIdleTime: time.Minute,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
}

// Close ends all connections.
func (d *DB) Close() error { return d.c.Close() }

// Event is an entry of the event log, with types named as in Redis Enterprise.
type Event struct {
	Time     time.Time `json:"time"`
	Type     string    `json:"type"`
	Severity string    `json:"severity"`
	// Who is the requester: an email address, "node:N" for the system user who runs machine N's
	// manager, or "" for the manager itself.
	Who      string            `json:"who,omitempty"`
	From     string            `json:"from,omitempty"` // the requester's address; "" if local
	Database int               `json:"database,omitempty"`
	Machine  int               `json:"machine,omitempty"`
	Recorder int               `json:"recorder,omitempty"` // the machine whose manager recorded it; 0 before release 0.7.0
	Text     string            `json:"text,omitempty"`
	Details  map[string]string `json:"details,omitempty"`
}

// Load returns the state.
func (d *DB) Load(ctx context.Context) (*state.State, error) {
	all, err := d.c.HGetAll(ctx, stateKey).Result()
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, ErrEmpty
	}
	return parseFields(all)
}

// commit is a compare-and-set script for the state. An empty database matches any revision, which
// Restore relies on. ARGV holds the expected revision, the new revision, the change's ID, its
// events, the number of fields to set, their names and values, and the names of fields to delete.
//
// The script returns the new revision, also if a change with this ID has already produced it. On a
// conflict it returns the current revision, negated.
const commit = `
local now = tonumber(redis.call('HGET', KEYS[1], 'revision') or ARGV[1])
local next = ARGV[2]
if now ~= tonumber(ARGV[1]) then
	local made = redis.call('XRANGE', KEYS[2], next .. '-0', next .. '-0')[1]
	if made and made[2][2] == ARGV[3] then return tonumber(next) end
	return -now
end
local at = 6
for i = 1, tonumber(ARGV[5]) do
	redis.call('HSET', KEYS[1], ARGV[at], ARGV[at + 1])
	at = at + 2
end
for i = at, #ARGV do redis.call('HDEL', KEYS[1], ARGV[i]) end
redis.call('HSET', KEYS[1], 'revision', next)
redis.call('XADD', KEYS[2], 'MAXLEN', '~', '100000', next .. '-0', 'change', ARGV[3], 'events', ARGV[4])
return tonumber(next)`

// Commit replaces the state from with to, or returns ErrChanged if from is no longer current. It
// sets to.Revision to a revision above both. id identifies the change, which makes it safe for
// Commit to retry after a lost reply. An error other than ErrUncertain means that nothing changed.
func (d *DB) Commit(ctx context.Context, id string, from, to *state.State, events []Event) error {
	was, is := fields(from), fields(to)
	text, err := json.Marshal(events)
	if err != nil {
		return err
	}
	var set, gone []any
	for name, v := range is {
		if old, ok := was[name]; !ok || old != v || from.Format == 0 {
			set = append(set, name, v)
		}
		delete(was, name)
	}
	for name := range maps.Keys(was) {
		gone = append(gone, name)
	}
	args := append([]any{from.Revision, max(from.Revision, to.Revision) + 1, id, text, len(set) / 2}, append(set, gone...)...)
	for sent := false; ; {
		n, err := d.c.Eval(ctx, commit, []string{stateKey, changesKey}, args...).Int64()
		switch {
		case err == nil && n > 0:
			to.Revision = n
			return nil
		case err == nil:
			return ErrChanged
		case permanent(err) && sent:
			return fmt.Errorf("%w: %w", ErrUncertain, err)
		case permanent(err):
			return err
		}
		sent = sent || !notExecuted(err)
		if !retry.Sleep(ctx, 50*time.Millisecond) {
			if sent {
				return fmt.Errorf("%w: %w", ErrUncertain, err)
			}
			return fmt.Errorf("the system database is not responding: %w", err)
		}
	}
}

// Restore fills an empty database with the state from a machine's state file.
func (d *DB) Restore(ctx context.Context, s *state.State) error {
	to := s.Clone()
	return d.Commit(ctx, fmt.Sprintf("restore-%d", s.Revision), &state.State{Revision: s.Revision}, to,
		[]Event{{Time: time.Now().UTC(), Type: events.ClusterRecovered, Severity: "WARNING", Text: "the system database was empty and was restored from the state saved on the machines"}})
}

// Renew stores the first state of a new generation in place of was, which is nil if the database is
// empty.
func (d *DB) Renew(ctx context.Context, was, to *state.State) error {
	if was == nil {
		was = &state.State{Revision: to.Revision}
	}
	how := to.Recovery
	to.Recovery = nil
	return d.Commit(ctx, fmt.Sprintf("generation-%d", to.Cluster.Generation), was, to,
		[]Event{{Time: time.Now().UTC(), Type: events.ClusterRecovered, Severity: "WARNING", Who: how.Who, Machine: to.Leader, Text: how.Text}})
}

// notExecuted reports whether err proves that the command was not executed.
func notExecuted(err error) bool {
	if r, ok := errors.AsType[redis.Error](err); ok {
		return !strings.HasPrefix(r.Error(), "UNCERTAIN")
	}
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// permanent reports whether a retry is pointless, unlike after a lost connection or a failover.
func permanent(err error) bool {
	var r redis.Error
	if !errors.As(err, &r) {
		return false
	}
	word, _, _ := strings.Cut(r.Error(), " ")
	switch word {
	case "UNCERTAIN", "LOADING", "CLUSTERDOWN", "TRYAGAIN", "MASTERDOWN", "READONLY":
		return false
	}
	return true
}

// Await blocks until there is a newer revision than the given one, for at most 5 seconds.
func (d *DB) Await(ctx context.Context, revision int64) error {
	_, err := d.c.XRead(ctx, &redis.XReadArgs{Streams: []string{changesKey, fmt.Sprintf("%d-0", revision)}, Count: 1, Block: 5 * time.Second}).Result()
	if errors.Is(err, redis.Nil) {
		return nil
	}
	return err
}

// Leads reports whether the local server is the system database's primary, which makes this
// machine's manager the leading manager.
func (d *DB) Leads(ctx context.Context) (bool, error) {
	text, err := d.c.Info(ctx, "replication").Result()
	// Every node accepts writes and therefore reports role:master. A single node reports no
	// quorate_role.
	return strings.Contains(text, "role:master") && !strings.Contains(text, "quorate_role:follower"), err
}

// Events returns up to most events between since and until, last recorded first. Timestamps come
// from different clocks and may be out of order, so the search ends only at a page of changes whose
// events are all too old.
func (d *DB) Events(ctx context.Context, most int, since, until time.Time) (all []Event, err error) {
	next := "+"
	for len(all) < most {
		entries, err := d.c.XRevRangeN(ctx, changesKey, next, "-", 500).Result()
		if err != nil {
			return nil, err
		}
		seen, old := 0, 0
		for _, e := range entries {
			var events []Event
			text, _ := e.Values["events"].(string)
			if err := json.Unmarshal([]byte(text), &events); err != nil {
				return nil, fmt.Errorf("read change %s: %w", e.ID, err)
			}
			for i := len(events) - 1; i >= 0 && len(all) < most; i-- {
				seen++
				switch at := events[i].Time; {
				case at.Before(since):
					old++
				case !at.After(until):
					all = append(all, events[i])
				}
			}
			next = "(" + e.ID
		}
		if len(entries) < 500 || old > 0 && old == seen {
			break
		}
	}
	return all, nil
}
