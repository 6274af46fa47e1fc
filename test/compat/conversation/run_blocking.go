package conversation

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/test/wire"
)

// blockingGap follows each command that blocks. Documented: clients that block within 3 ms of each
// other are served in the order of their connections' age. Also, CLIENT LIST can show a client as
// blocked before its first check of the keys has ended, and a write at that time needs no wake-up.
const blockingGap = 10 * time.Millisecond

// runBlocking runs a step with blocked clients. Here the oracle goes first, because only it can
// tell whether a client must be blocked or must have a reply.
func (r *run) runBlocking(s step) (err error) {
	var blocked []wait
	for _, w := range s.waits {
		if blocked, err = r.startWait(blocked, w); err != nil {
			return err
		}
		if len(blocked) > 0 {
			time.Sleep(blockingGap)
		}
	}
	pipelines := []unit{s.commands()}
	if s.serial {
		pipelines = s.units
	}
	for _, commands := range pipelines {
		want, _, err := r.oracle.conns[s.client].exchange(commands...)
		if err != nil {
			return err
		}
		got, _, err := r.sut.conns[s.client].exchange(commands...)
		if err != nil {
			return asFailure(err)
		}
		if err := r.compareReplies(s.client, commands, got, want); err != nil {
			return err
		}
		if blocked, err = r.collectWoken(blocked); err != nil {
			return err
		}
	}
	for _, w := range blocked {
		if err := r.release(w); err != nil {
			return err
		}
	}
	if err := r.sutBarrier(1); err != nil {
		return err
	}
	return r.oracleBarrier(s)
}

// startWait sends a blocking command to both servers, and adds it to blocked if it blocks.
func (r *run) startWait(blocked []wait, w wait) ([]wait, error) {
	// Valkey executes both commands before it writes the reply to PING.
	oracle := r.oracle.conns[w.client]
	if err := oracle.send(command{"PING"}, w.cmd); err != nil {
		return nil, err
	}
	if _, err := oracle.reply(); err != nil {
		return nil, err
	}
	if err := r.sut.conns[w.client].send(w.cmd); err != nil {
		return nil, asFailure(err)
	}
	blocked, err := r.collectWoken(append(blocked, w))
	if err != nil || !slices.ContainsFunc(blocked, func(b wait) bool { return b.client == w.client }) {
		return blocked, err
	}
	ok, err := waitFor(replyTimeout, func() (bool, error) { return r.sut.isBlocked(r.client(w.client)) })
	if !ok && err == nil {
		err = failf(w.cmd[0]+" does not block", "%s> %s", w.client, r.format(w.cmd))
	}
	return blocked, asFailure(err)
}

// collectWoken compares the replies of the clients that the oracle has woken, and returns the rest.
func (r *run) collectWoken(waits []wait) (blocked []wait, err error) {
	for _, w := range waits {
		still, err := r.oracle.isBlocked(r.client(w.client))
		if err != nil {
			return nil, err
		}
		if still {
			blocked = append(blocked, w)
		} else if err := r.compareWoken(w); err != nil {
			return nil, err
		}
	}
	return blocked, nil
}

// release ends a wait as its timeout would.
func (r *run) release(w wait) error {
	unblock := func(s *session) error {
		_, err := s.controlFor(r.client(w.client)).do("CLIENT", "UNBLOCK", s.conns[w.client].id)
		return err
	}
	if err := unblock(r.oracle); err != nil {
		return err
	}
	if err := unblock(r.sut); err != nil {
		return asFailure(err)
	}
	return r.compareWoken(w)
}

func (r *run) compareWoken(w wait) error {
	want, err := r.oracle.conns[w.client].reply()
	if err != nil {
		return err
	}
	got, err := r.sut.conns[w.client].reply()
	if timeout := (interface{ Timeout() bool })(nil); errors.As(err, &timeout) && timeout.Timeout() {
		return failf(w.cmd[0]+" stays blocked", "%s> %s\n  want: %s",
			w.client, r.format(w.cmd), render(want, true))
	}
	if err != nil {
		return asFailure(fmt.Errorf("client %s: %w", w.client, err))
	}
	return r.compareReplies(w.client, []command{w.cmd}, []wire.Reply{got}, []wire.Reply{want})
}
