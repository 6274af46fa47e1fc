package follow

import (
	"context"
	"regexp"
	"slices"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
)

// This file adapts the commands for sketches (Bloom and cuckoo filters, count-min sketches and
// top-k lists) that are replicated from an external server. A sketch's answers depend on its hash
// function, so both servers must use the same one. Quorate uses Redis's, except at one earlier
// feature level (the version of the state machine's behavior).

var featureLevel = regexp.MustCompile(`(?m)^feature_level:(\d+)`)

// readLevel asks for the followed server's feature level, which is zero unless it is Quorate.
func (f *Follower) readLevel(ctx context.Context, addr string) (level rules.Level, err error) {
	err = f.querySource(ctx, addr, func(ask query) error {
		info, err := ask("INFO", "quorate")
		if found := featureLevel.FindSubmatch(info.Text); found != nil {
			n, _ := strconv.Atoi(string(found[1]))
			level = rules.Level(n)
		}
		return err
	})
	return level, err
}

// adaptSketches makes a batch create its sketches with the hash of the followed server, and counts
// the filters that arrive without their content.
func (s *session) adaptSketches(b *batch) error {
	hashes := func(op fsm.Op) bool { return op.Cmd.ACL&(command.Bloom|command.Cuckoo|command.CMS|command.TopK) != 0 }
	if !slices.ContainsFunc(b.ops, hashes) || !s.g.Startup.Level().Has(rules.RedisModules) {
		return nil
	}
	level, err := s.sourceLevel()
	for i := range b.ops {
		if op := &b.ops[i]; level == 0 && op.Cmd.Name == "CF.LOADCHUNK" {
			b.fail(op.Cmd.Name, "Redis replicates only the filter's first chunk: start the import again")
		}
	}
	if level != 0 && fsm.HasEarlierHash(level) {
		b.ops = slices.Insert(b.ops, 0, fsm.EarlierHash())
	}
	return err
}
