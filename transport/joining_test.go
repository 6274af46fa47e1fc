package transport

import (
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
)

// firstLevelRouter is the router of a node that has not learned its cluster's feature level.
type firstLevelRouter struct{ plainRouter }

func (firstLevelRouter) Level() rules.Level { return rules.First }

func TestNewerCommandsWhileJoining(t *testing.T) {
	router := firstLevelRouter{plainRouter{newFakeGroup(fsm.Options{})}}
	_, addr := startServer(t, Options{Router: router, Joining: func() bool { return true }})
	c := dial(t, addr)
	for _, command := range []string{"JSON.GET k", "SET k v IFEQ w", "FENCE l 1 BF.ADD k v", "ONCE id INCR k", "ONCE id MULTI"} {
		c.do(command, "-"+errLoading+"\r\n")
	}
	c.do("INCR k", "+QUEUED\r\n")
	c.do("EXEC", "-EXECABORT Transaction discarded because of previous errors.\r\n")
}
