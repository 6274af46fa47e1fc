package migration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/poll"
)

// TestSeriesIsResentOnlyForModules checks what the append-only file gets for a deletion that Redis refuses.
func TestSeriesIsResentOnlyForModules(t *testing.T) {
	t.Parallel()
	c := e2e.StartStandalone(t, "--appendonly", "yes")
	addr := c.Addr(0)
	mustSucceed(t, addr, "TS.CREATE s ENCODING UNCOMPRESSED RETENTION 9000", "TS.CREATE d", "TS.CREATERULE s d AGGREGATION avg 10")
	e2e.Pipelined(t, addr, 5000, func(i int) []string { return []string{"TS.ADD", "s", fmt.Sprint(10000 + i), fmt.Sprint(i)} })
	poll.True(t, e2e.Timeout, "the first rewrite ends", func() bool { return e2e.InfoNumber(t, addr, "persistence", "aof_base_size") > 0 })
	for i, modules := range []string{"none", "timeseries"} {
		mustSucceed(t, addr, "CONFIG SET quorate-replica-modules "+modules, "INCR begin-"+modules,
			fmt.Sprint("TS.DEL s 5999 ", 10000+i), "INCR end-"+modules)
		var effects string
		poll.True(t, e2e.Timeout, "the effects are in the file", func() bool {
			files, _ := filepath.Glob(filepath.Join(c.Node(0).Dir(), "appendonlydir", "*.incr.aof"))
			for _, file := range files {
				content, _ := os.ReadFile(file) // An error means another attempt.
				_, effects, _ = strings.Cut(string(content), "begin-"+modules)
			}
			return strings.Contains(effects, "end-"+modules)
		})
		if strings.Contains(effects, "RESTORE") != (modules != "none") {
			t.Errorf("with the modules %q, the effects are %.200q", modules, effects)
		}
	}
}
