package sentinel

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/process"
	"github.com/quorate/quorate/internal/version"
	"github.com/quorate/quorate/metrics"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/server/network"
	"github.com/quorate/quorate/transport"
)

// Run runs a Sentinel until ctx is done. stop must cancel ctx; SHUTDOWN calls it.
func Run(ctx context.Context, stop func(), in config.Invocation, stdin io.Reader) error {
	cfg, err := process.LoadConfig(in, stdin, config.Options{Version: version.Number, Check: admin.CheckLines(), Sentinel: true})
	if err != nil {
		return err
	}
	if err := checkConfigWritable(cfg.File()); err != nil {
		return err
	}
	return process.Run(cfg, func(log hclog.Logger) error { return serve(ctx, stop, cfg, log) })
}

// checkConfigWritable requires a writable configuration file, in which a Sentinel stores its state.
func checkConfigWritable(path string) error {
	if path == "" {
		return errors.New("Sentinel needs config file on disk to save state. Exiting...")
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("Sentinel config file %s is not a regular file. Exiting...", path)
	}
	if err := unix.Access(path, unix.W_OK); err != nil {
		return fmt.Errorf("Sentinel config file %s is not writable: %w. Exiting...", path, err)
	}
	return nil
}

// serve sets up the commands, the client server and the witnesses, waits until ctx is done, and
// shuts them down in reverse order.
func serve(ctx context.Context, stop func(), cfg *config.Config, log hclog.Logger) error {
	s := cfg.Current()
	if err := process.FitMaxClients(cfg, 0, log); err != nil {
		return err
	}
	manager := process.SupervisedBy(s, log)
	adm := &admin.Admin{Config: cfg, Version: version.Number, Commit: version.Commit(), Started: time.Now(), RunID: process.RunID(), Stop: stop, Warn: log.Warn,
		Supervised: process.SupervisedBy(s, hclog.NewNullLogger()).Name()}
	adm.Counters = admin.NewCounters(metrics.New(func() []metrics.GroupFigures { return nil }, func() metrics.ServerFigures { return metrics.ServerFigures{} }), cfg)
	secure, err := network.OpenTLS(cfg, log)
	if err != nil {
		return err
	}
	members := &memberships{cfg: cfg, secure: secure, log: log}
	p := admin.NewSentinelProcess(admin.SentinelOptions{Admin: adm, Join: members.join, Forget: members.forget, Log: func(loud bool, line string) {
		if loud {
			log.Warn(line)
		} else {
			log.Info(line)
		}
	}})
	table := p.Table()
	users := security.NewUsers(transport.SecurityCommands(table))
	names, err := admin.CommandNames(table, s.RenamedCommands)
	if err != nil {
		return err
	}
	table.Rename(names)
	if err := admin.LoadUsers(users, s); err != nil {
		return err
	}
	listening, err := network.OpenListeners(s, secure, log)
	if err != nil {
		return err
	}
	process.Milestone(log, "starting", "version", version.Release(), "pid", os.Getpid(), "config", cfg.File())
	defer process.WritePid(s, log)()
	clients := transport.New(transport.Options{Router: admin.NoGroups{}, Table: table, Users: users, Sentinel: true, Databases: 1,
		Version: cfg.Current().RedisVersion, Limits: admin.SentinelLimits(cfg), Observer: adm.Counters.Observer(), Logger: log.Named("clients")})

	var wg sync.WaitGroup
	over := make(chan struct{})
	wg.Go(func() { adm.Sample(clients, over) }) // both owned by serve; they stop when over closes
	wg.Go(func() { secure.Watch(over) })
	ready := make(chan struct{})
	wg.Go(func() { manager.AwaitReady(ready, over) })
	process.Milestone(log, "Running mode=sentinel", "version", version.Release(), "port", s.ClientPort(), "pid", os.Getpid())
	err = p.Start(clients)
	listening.Begin(clients, &wg) // after Start, so that the first reply already knows the masters
	if err == nil {
		close(ready)
		<-ctx.Done()
		process.Milestone(log, "stopping")
	}
	manager.Stopping()
	p.Close()
	leave, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if cerr := clients.Close(leave); cerr != nil {
		log.Warn("client connections were closed before their commands finished", "reason", cerr)
	}
	close(over)
	wg.Wait()
	log.Info("Sentinel is now ready to exit, bye bye...")
	return err
}
