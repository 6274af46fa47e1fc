package types

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"testing"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/server"
	"github.com/quorate/quorate/test/types/sample"
)

// serverEnv is the environment variable that makes the test binary run as a server.
const serverEnv = "TYPES_TEST_SERVER"

func TestMain(m *testing.M) {
	fsm.Register(sample.Merging)
	fsm.Register(sample.Strict)
	if os.Getenv(serverEnv) == "" {
		m.Run()
	} else if err := serve(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func serve() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	in, err := config.ParseArgs(os.Args[1:])
	if err != nil {
		return err
	}
	return server.Run(ctx, stop, in, os.Stdin)
}

func TestConformance(t *testing.T) {
	var objects, smallObjects values
	for _, typ := range keyspace.ObjectTypes() {
		small, large := newValues(t, typ.Name, typ)
		objects, smallObjects = append(objects, small, large), append(smallObjects, small)
	}
	all, served := slices.Clone(objects), slices.Clone(objects)
	for kind := range keyspace.KindObject {
		small, large := newValues(t, kind.String(), nil)
		all, served = append(all, small, large), append(served, small)
	}

	// These run one at a time, because some of them measure the heap.
	inProcess := func(name string, vs values, check func(*testing.T, *value)) {
		t.Run(name, func(t *testing.T) { vs.each(t, check) })
	}
	inProcess("Chunks", objects, checkChunks)
	inProcess("Corruption", objects, checkCorruption)
	inProcess("Heap", objects, checkHeap)
	inProcess("Rebuild", objects, checkRebuild)
	inProcess("Level", objects, checkLevel)
	inProcess("Requirements", objects, checkRequirements)
	inProcess("Clone", all, checkClone)
	inProcess("Memory", all, checkMemory)
	inProcess("KeyCommands", all, checkKeyCommands)
	inProcess("Snapshot", all, checkSnapshot)
	inProcess("Effects", all, checkEffects)
	inProcess("Rollback", all, checkRollback)
	inProcess("MigrationParts", all, checkMigrationParts)
	inProcess("TransactionParts", objects, checkTransactionParts)

	onServers := func(name string, vs values, check func(*testing.T, values)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			check(t, vs)
		})
	}
	onServers("Replicas", served, checkReplicas)
	onServers("Migration", served, checkMigration)
	onServers("CrossShard", served, checkCrossShard)
	onServers("SecondaryRegion", served, checkSecondaryRegion)
	onServers("ActiveActive", objects, checkActiveActive)
	onServers("PrimaryRegions", objects, checkPrimaryRegions)
	onServers("Backup", served, checkBackup)
	onServers("Follow", objects, checkFollow)
	onServers("OlderServer", smallObjects, checkOlderServer)
	onServers("OlderSecondary", smallObjects, checkOlderSecondary)
	onServers("OlderActive", smallObjects, checkOlderActive)
}
