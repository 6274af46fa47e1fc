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

var featureLevel = regexp.MustCompile(`(?m)^feature_level:(\d+)`)

// hasEarlierHash asks whether the followed server is a Quorate server for which fsm.HasEarlierHash holds.
func (f *Follower) hasEarlierHash(ctx context.Context, addr string) (earlier bool, err error) {
	err = f.querySource(ctx, addr, func(ask query) error {
		info, err := ask("INFO", "quorate")
		if found := featureLevel.FindSubmatch(info.Text); found != nil {
			level, _ := strconv.Atoi(string(found[1]))
			earlier = fsm.HasEarlierHash(rules.Level(level))
		}
		return err
	})
	return earlier, err
}

// chooseHash makes a batch create its sketches with the hash of the followed server.
func (s *session) chooseHash(b *batch) error {
	hashes := func(op fsm.Op) bool { return op.Cmd.ACL&(command.Bloom|command.Cuckoo|command.CMS|command.TopK) != 0 }
	if !slices.ContainsFunc(b.ops, hashes) || !s.g.Startup.Level().Has(rules.RedisModules) {
		return nil
	}
	earlier, err := s.earlierHash()
	if earlier {
		b.ops = slices.Insert(b.ops, 0, fsm.EarlierHash())
	}
	return err
}
