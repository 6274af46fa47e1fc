package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// What would stop a restore in the middle is looked for before anything is deleted or
// written: databases that the server doesn't have, commands and keys that the user may not
// use, memory. Commands are tried in a form that changes nothing.

// prepare returns what would stop the restore.
func (r *restoring) prepare(ctx context.Context) error {
	for _, check := range []func(context.Context) error{
		r.checkMovable, r.planCaptures, r.checkCaptureNames, r.planRecording, r.planIndexes, r.checkServers, r.mayWrite, r.checkRegion,
		r.checkReachable,
	} {
		if err := check(ctx); err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
	}
	return nil
}

// checkServers checks the databases, permissions and memory of each server.
func (r *restoring) checkServers(ctx context.Context) error {
	if !r.o.Flush { // The server's indexes grow with the keys, by at least as much as in one shard.
		sizes, err := r.measureIndexes(ctx, r.indexes.existing, make([]int, hashslot.Count), 1)
		if err != nil {
			return err
		}
		r.needs.indexes = sizes[0]
	}
	err := r.top.everywhere(ctx, func() {}, r.ready)
	if errors.Is(err, errMayNotFit) {
		if err = r.measureAbsent(ctx); err == nil {
			err = r.top.everywhere(ctx, func() {}, r.ready)
		}
	}
	return err
}

// stops reports whether the reply to a check is an obstacle. A full server is none if the restore
// flushes it. Servers check permissions before memory, so the check has still served its purpose.
func (r *restoring) stops(err error) bool {
	return err != nil && !(r.o.Flush && refusedWith(err, "OOM"))
}

// ready looks at one server. The connection can't be used for anything else afterwards.
func (r *restoring) ready(c *conn) error {
	for _, db := range r.done.Contents.Databases {
		if db, wanted := target(r.top, db, r.o.DB); wanted {
			if err := c.enter(db); err != nil {
				return err
			}
		}
	}
	user, err := r.userOf(c)
	if err != nil {
		return err
	}
	var commands [][]string
	if r.o.Flush { // which no server takes with two arguments
		commands = append(commands, []string{"FLUSHALL", "no", "no"}, []string{"FUNCTION", "FLUSH", "no"})
	}
	if len(r.done.Contents.Libraries) > 0 {
		commands = append(commands, []string{"FUNCTION", "LIST"}, []string{"FUNCTION", "LOAD", "REPLACE", "no"})
	}
	for _, command := range commands {
		if err := c.allows(user, command); r.stops(err) {
			return err
		}
	}
	if err := r.enoughMemory(c); err != nil {
		return err
	}
	if err := r.checkLibraries(c); err != nil {
		return err
	}
	return r.mayBuild(c)
}

// userOf returns as whom the tool comes. At the operator's socket that is no user, whatever the default one may do.
func (r *restoring) userOf(c *conn) (string, error) {
	if !isSocket(r.o.To.Addr) || r.o.To.User != "" {
		return cmp.Or(r.o.To.User, defaultUser), nil
	}
	me, err := c.do("ACL", "WHOAMI")
	if isRefusal(err) { // who may not ask isn't the operator
		return defaultUser, nil
	}
	return string(me.Text), err
}

// allows returns an error if the user may not run a command, which has no effect, or arguments that it refuses.
func (c *conn) allows(user string, command []string) error {
	r, err := c.do(append([]string{"ACL", "DRYRUN", user}, command...)...)
	if err == nil && string(r.Text) != "OK" {
		return refusal{c.addr, "NOPERM " + string(r.Text)}
	}
	if !isRefusal(err) {
		return err
	}
	// Not everybody may ask, and not every server has the answer.
	_, err = c.do(command...)
	var refused refusal
	if errors.As(err, &refused) && refused.code() == "ERR" && !strings.HasPrefix(refused.text, "ERR unknown") {
		return nil // it is about the arguments
	}
	return err
}

// builders are the commands for a large value at the key @ that needs.rebuilds does not cover.
var builders = map[keyspace.Kind]string{
	keyspace.KindList:   ", LLEN @",
	keyspace.KindStream: ", XLEN @, XGROUP CREATE @ x 0 ENTRIESREAD 0, XGROUP CREATECONSUMER @ x x",
}

// mayBuild puts the commands for large values into a transaction that ends with the connection.
func (r *restoring) mayBuild(c *conn) error {
	if len(r.needs.large) == 0 {
		return nil
	}
	if _, err := c.transaction(); err != nil {
		return err
	}
	commands := "EXISTS @, PEXPIRE @ 1, PERSIST @, PEXPIREAT @ 1, RENAME @ @, RENAMENX @ @, UNLINK @"
	for kind := range r.needs.large {
		commands += builders[kind]
	}
	key := string(asideOf(r.top.slotOf(c.addr)))
	if _, err := c.do("MULTI"); err != nil {
		return err
	}
	for _, example := range r.needs.rebuilds {
		command := slices.Clone(example)
		for i, arg := range command {
			if arg == rebuildKey {
				command[i] = key
			}
		}
		if _, err := c.do(command...); r.stops(err) {
			return err
		}
	}
	for command := range strings.SplitSeq(commands, ", ") {
		if _, err := c.do(strings.Fields(strings.ReplaceAll(command, "@", key))...); r.stops(err) {
			return err
		}
	}
	return nil
}

// mayWrite tries whether each server takes keys. Who may write the empty key may write any, as only the pattern
// * matches it; for others all keys are tried.
func (r *restoring) mayWrite(ctx context.Context) error {
	if r.done.Contents.Keys == 0 {
		return nil
	}
	payload := stringPayload()
	err := r.try(ctx, payload, func(add func(*item) error) error {
		err := add(&item{slot: int(hashslot.Of(nil))})
		for _, at := range r.top.servers() {
			if slot := r.top.slotOf(at); err == nil {
				err = add(&item{key: asideOf(slot), slot: slot})
			}
		}
		return err
	})
	var no refusal
	switch {
	case !errors.As(err, &no):
		return err
	case no.code() != "NOPERM":
		return no // the key has no part in it
	}
	r.show.begin("permissions", r.s.size)
	return r.try(ctx, payload, r.items(ctx))
}

// try sends a RESTORE for keys that does nothing: the value has expired, and a key that exists stays.
func (r *restoring) try(ctx context.Context, payload []byte, keys itemSource) error {
	d := &delivery{top: r.top}
	d.commands = func(it *item) [][][]byte {
		commands := [][][]byte{probeCommand(it.key, payload)}
		if r.o.Compare {
			commands = append(commands, compareCommands(it)...)
		}
		return commands
	}
	d.take = func(_ context.Context, _ *conn, _ *item, answers []answer) (done bool, err error) {
		for _, a := range answers {
			if r.stops(a.err) && !refusedWith(a.err, "BUSYKEY") {
				return false, a.err
			}
		}
		return true, nil
	}
	return d.run(ctx, keys)
}
