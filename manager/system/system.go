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

// ErrChanged is returned if somebody else has changed the state meanwhile.
var ErrChanged = errors.New("the state was changed concurrently")

// ErrUncertain is returned if nobody has said in time whether a change was stored.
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

// Dial returns a client of the server behind a Unix socket, which repeats nothing by itself: a command may have been executed.
func Dial(socket string) *redis.Client {
	return redis.NewClient(&redis.Options{
		Network: "unix", Addr: socket, Protocol: 2, MaxRetries: -1, DialTimeout: time.Second, ReadTimeout: 10 * time.Second, PoolSize: 8,
		ContextTimeoutEnabled: true, DisableIdentity: true, MaxIdleConns: 2, ConnMaxIdleTime: time.Minute,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
}

// Close ends all connections.
func (d *DB) Close() error { return d.c.Close() }

// Event is something that has happened, in the words of Redis Enterprise's log.
type Event struct {
	Time     time.Time         `json:"time"`
	Type     string            `json:"type"`
	Severity string            `json:"severity"`
	Who      string            `json:"who,omitempty"`  // e-mail address; node:1: who runs the manager of that machine; "": the manager itself
	From     string            `json:"from,omitempty"` // address of who wanted it; "": the manager's own machine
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
	return whole(all)
}

// commit writes fields if nobody has changed the state since a revision. An empty database takes any: see Restore. ARGV: the revision, the new
// one, an ID of this change, its events, how many fields are set, these with their values, and the names of those that go. It answers the new
// revision, also if it is repeated, or the one that is in the way as a negative number.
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

// Commit stores a state in place of another one, which must still be the newest: else it returns ErrChanged. It gives the new one its revision,
// which is higher than that of both. id names the change: if the answer is lost it is asked for again, so an error means that nothing has changed, but for
// ErrUncertain.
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
		case refused(err):
			return err
		}
		sent = sent || !unsent(err)
		if !retry.Sleep(ctx, 50*time.Millisecond) {
			if sent {
				return fmt.Errorf("%w: %w", ErrUncertain, err)
			}
			return fmt.Errorf("the system database is not responding: %w", err)
		}
	}
}

// Restore fills an empty database with a state that machines have kept as a file.
func (d *DB) Restore(ctx context.Context, s *state.State) error {
	to := s.Clone()
	return d.Commit(ctx, fmt.Sprintf("restore-%d", s.Revision), &state.State{Revision: s.Revision}, to,
		[]Event{{Time: time.Now().UTC(), Type: events.ClusterRecovered, Severity: "WARNING", Text: "the system database was empty and was restored from the state saved on the machines"}})
}

// Renew replaces a state of an earlier generation, or none, by the first one of a new generation.
func (d *DB) Renew(ctx context.Context, was, to *state.State) error {
	if was == nil {
		was = &state.State{Revision: to.Revision}
	}
	how := to.Recovery
	to.Recovery = nil
	return d.Commit(ctx, fmt.Sprintf("generation-%d", to.Cluster.Generation), was, to,
		[]Event{{Time: time.Now().UTC(), Type: events.ClusterRecovered, Severity: "WARNING", Who: how.Who, Machine: to.Leader, Text: how.Text}})
}

// unsent reports whether a command that has failed can't have been executed.
func unsent(err error) bool {
	var r redis.Error
	if errors.As(err, &r) {
		return !strings.HasPrefix(r.Error(), "UNCERTAIN")
	}
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// refused reports whether a command has failed for good: not for want of a connection or a leader, which may come back.
func refused(err error) bool {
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

// Await returns when there is a newer revision than the given one, or after a while.
func (d *DB) Await(ctx context.Context, revision int64) error {
	_, err := d.c.XRead(ctx, &redis.XReadArgs{Streams: []string{changesKey, fmt.Sprintf("%d-0", revision)}, Count: 1, Block: 5 * time.Second}).Result()
	if errors.Is(err, redis.Nil) {
		return nil
	}
	return err
}

// Leads reports whether the server is the primary of the system database: the manager beside it leads the managers.
func (d *DB) Leads(ctx context.Context) (bool, error) {
	text, err := d.c.Info(ctx, "replication").Result()
	// Every member of such a server takes writes, so all of them call themselves master to clients. One that is alone says nothing more.
	return strings.Contains(text, "role:master") && !strings.Contains(text, "quorate_role:follower"), err
}

// Events returns what has happened, the newest first: at most so many, between two times.
func (d *DB) Events(ctx context.Context, most int, since, until time.Time) (all []Event, err error) {
	next := "+"
	for len(all) < most {
		entries, err := d.c.XRevRangeN(ctx, changesKey, next, "-", 500).Result()
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			var events []Event
			text, _ := e.Values["events"].(string)
			if err := json.Unmarshal([]byte(text), &events); err != nil {
				return nil, fmt.Errorf("read change %s: %w", e.ID, err)
			}
			for i := len(events) - 1; i >= 0 && len(all) < most; i-- {
				switch at := events[i].Time; {
				case at.Before(since):
					return all, nil
				case !at.After(until):
					all = append(all, events[i])
				}
			}
			next = "(" + e.ID
		}
		if len(entries) < 500 {
			break
		}
	}
	return all, nil
}
