package server

import (
	"testing"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/transport"
)

func TestClientLimitsFollowCapacity(t *testing.T) {
	cfg, err := config.Load(config.Invocation{}, nil, config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for capacity, eighth := range map[int64]int64{64 << 30: 8 << 30, 1 << 30: 128 << 20, 0: 8 << 20} {
		l := transport.NewLimits()
		limitBuffers(l, cfg.Current(), capacity)
		if got, want := l.QueuedInput.Load(), min(eighth, cfg.Current().ClientQueryBufferLimit); got != want {
			t.Errorf("with %d bytes, all clients may queue %d, want %d", capacity, got, want)
		}
		if large, total := l.LargeReplies.Load(), l.TotalOutput.Load(); large != eighth/2 || total < 2*eighth {
			t.Errorf("with %d bytes, large replies may take %d, and all output %d", capacity, large, total)
		}
		if got := l.TotalInput.Load(); got != 4*eighth {
			t.Errorf("with %d bytes, all clients may send %d", capacity, got)
		}
	}
}

func TestClientMemoryFollowsConfig(t *testing.T) {
	cfg, err := config.Load(config.Invocation{}, nil, config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	l := clientLimits(&sizing{cfg: cfg})
	for _, c := range []struct {
		name, value string
		want        int64
	}{
		{"maxmemory-clients", "3mb", 3 << 20}, {"maxmemory-clients", "1", 128 << 10}, {"maxmemory-clients", "10%", 0},
		{"maxmemory", "100mb", 10 << 20}, {"maxmemory-clients", "0", 0},
	} {
		if err := cfg.Set([]string{c.name, c.value}, true); err != nil || l.ClientMemory.Load() != c.want {
			t.Errorf("after %s %s, the limit is %d bytes: %v", c.name, c.value, l.ClientMemory.Load(), err)
		}
	}
}

func TestOnceLimitsFollowConfig(t *testing.T) {
	cfg, err := config.Load(config.Invocation{}, nil, config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	l := clientLimits(&sizing{cfg: cfg})
	if err := cfg.Set([]string{"quorate-once-ttl", "7"}, true); err != nil || l.OnceTTL.Load() != 7000 {
		t.Errorf("the TTL is %d ms: %v", l.OnceTTL.Load(), err)
	}
	if err := cfg.Set([]string{"quorate-once-memory", "2mb"}, true); err != nil || l.OnceMemory.Load() != 2<<20 {
		t.Errorf("the limit is %d bytes: %v", l.OnceMemory.Load(), err)
	}
}
