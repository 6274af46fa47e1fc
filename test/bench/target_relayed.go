package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/manager/relay"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// relayedTarget is a plainTarget whose clients are at a machine without a copy: the manager's relay passes them on to the node that leads.
type relayedTarget struct {
	plainTarget
	relay *harness.Process
	addr  string
}

// SetDelay implements target.
func (t *relayedTarget) SetDelay(time.Duration) error {
	return errors.New("the manager's relay has no machine of its own")
}

// Start implements target.
func (t *relayedTarget) Start(ctx context.Context) (err error) {
	if err := t.plainTarget.Start(ctx); err != nil {
		return err
	}
	if err := t.startRelay(ctx); err != nil {
		return errors.Join(err, t.Stop())
	}
	return nil
}

func (t *relayedTarget) startRelay(ctx context.Context) error {
	leader, err0 := t.node(ctx)
	free, err1 := harness.FreePorts(1, 0)
	binary, err2 := t.options.Binary, error(nil)
	if binary == "" {
		binary, err2 = harness.Binary()
	}
	if err := errors.Join(err0, err1, err2); err != nil {
		return err
	}
	dir := filepath.Dir(t.cluster.Node(0).Dir())
	file := filepath.Join(dir, "relay.json")
	text, err := json.Marshal(relay.Config{Address: "127.0.0.1", PIDFile: file + ".pid", Ports: map[int]relay.Route{free[0]: {Members: []string{leader}}}})
	if err != nil {
		return err
	}
	t.addr, t.relay = harness.Addr(free[0]), harness.NewProcess("relay", filepath.Join(dir, "relay"), binary, "manager", "relay", file)
	if err := errors.Join(os.WriteFile(file, text, 0o600), t.relay.Start()); err != nil {
		return err
	}
	return poll.Until(ctx, settleTime, func() error {
		_, err := wire.Once(ctx, t.addr, dialTimeout, "PING")
		return err
	})
}

// Stop implements target.
func (t *relayedTarget) Stop() (err error) {
	if t.relay != nil {
		err = t.relay.Kill()
	}
	return errors.Join(err, t.plainTarget.Stop())
}

// Pids implements target.
func (t *relayedTarget) Pids() []int { return append(t.plainTarget.Pids(), t.relay.Pid()) }

// Dial implements target.
func (t *relayedTarget) Dial(ctx context.Context, _ int) (client, error) {
	return t.dialRESP(ctx, t.addr, t.keys(), false)
}
