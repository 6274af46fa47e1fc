package aof

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/test/seeds"
)

// TestShardsKeepTheirDatabases interleaves the calls of Wanted and Append of several shards, during
// and after the start of a base. Each write names the database that it must end up in.
func TestShardsKeepTheirDatabases(t *testing.T) {
	rnd, k := rand.New(rand.NewPCG(seeds.New(t), 0)), NewKeeper(Options{})
	const shards, steps = 3, 1000
	for shard := range uint32(shards) {
		k.begin(shard)
	}
	command := func(name string, db int) string { return string(respclient.AppendCommand(nil, name, strconv.Itoa(db))) }
	applying, writes := map[uint32]int{}, 0
	for step := range steps {
		if step == steps/2 {
			k.all()
		}
		shard, db := rnd.Uint32N(shards), rnd.IntN(3)
		selected, ok := applying[shard]
		if !ok {
			applying[shard], _ = k.Wanted(shard)
			continue
		}
		effects := command("INCR", db)
		if db != selected {
			effects = command("SELECT", db) + effects
		}
		k.Append(shard, []byte(effects), db, false)
		delete(applying, shard)
		writes++
	}
	selected := ""
	for lines := strings.Fields(string(k.buf)); len(lines) > 0; lines = lines[5:] {
		if name, db := lines[2], lines[4]; name == "SELECT" {
			selected = db
		} else if writes--; db != selected {
			t.Fatalf("a write to database %s is in database %s", db, selected)
		}
	}
	if writes != 0 {
		t.Errorf("%d writes are missing", writes)
	}
}
