package transport

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm"
)

// TestRefusedOnceDiscardsTransaction checks that commands behind a refused ONCE with MULTI do not run.
func TestRefusedOnceDiscardsTransaction(t *testing.T) {
	_, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}})
	c := dial(t, addr)
	longID := strings.Repeat("x", maxOnceID+1)
	for command, refusal := range map[string]string{
		"ONCE id MULTI":             errOnceWatch,
		"ONCE " + longID + " MULTI": errOnceID,
		"ONCE MULTI":                "ERR wrong number of arguments for 'once' command",
		"ONCE id MULTI x":           "ERR wrong number of arguments for 'multi' command",
	} {
		c.do("WATCH k", "+OK\r\n")
		c.do(command, "-"+refusal+"\r\n")
		c.do("INCR k", "+QUEUED\r\n")
		c.do("EXEC", "-"+errExecAbort+"\r\n")
	}
	c.do("ONCE id GET multi", "-"+errOnceOwn+"\r\n")
	c.do("ONCE "+longID+" FENCE l 1 GET multi", "-"+errOnceID+"\r\n")
	c.do("INCR k", ":1\r\n")
}
