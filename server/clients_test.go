package server

import (
	"math"
	"testing"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/process"
	"github.com/quorate/quorate/transport"
)

// TestRequestMemory: where memory is short one request is limited before it runs out, and not what all clients send
// together: many small requests would reach that.
func TestRequestMemory(t *testing.T) {
	cfg, err := config.Load(config.Invocation{}, nil, config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for left, want := range map[int64]int64{math.MaxInt64: cfg.Current().ClientQueryBufferLimit, 1 << 30: 128 << 20, 0: 8 << 20} {
		l := transport.NewLimits()
		limitBuffers(l, cfg.Current(), left)
		if got := l.QueryBuffer.Load(); got != want {
			t.Errorf("with %d bytes left a request may take %d, want %d", left, got, want)
		}
		if got, want := l.QueuedInput.Load(), min(want, int64(process.MachineMemory()/8)); got != want {
			t.Errorf("with %d bytes left all clients may queue %d, want %d", left, got, want)
		}
		memory := min(left, budget.Memory()) / 10 * 9 // The available memory may change meanwhile.
		if large, total := l.LargeReplies.Load(), l.TotalOutput.Load(); large < memory/16 || total < memory/4 {
			t.Errorf("with %d bytes left, large replies may take only %d, and all output %d", left, large, total)
		}
		if got, want := l.TotalInput.Load(), transport.NewLimits().TotalInput.Load(); got != want {
			t.Errorf("with %d bytes left all clients may send %d, want %d", left, got, want)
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
