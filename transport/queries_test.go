package transport

import (
	"errors"
	"testing"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
)

// A transaction whose lock has ended early is repeated only if that has no side effects.
func TestQueriesRepeatAfterLostLock(t *testing.T) {
	for other, want := range map[string]string{"exists a": "*2\r\n:2\r\n:0\r\n", "publish a b": "-TRYAGAIN lost\r\n"} {
		var locks int64
		query := &Command{
			Spec: command.Spec{Name: "QUERY", Arity: 1},
			Run:  func(s *Session, _ [][]byte) { s.Int(locks) },
			Isolate: func(*Session) (func() error, error) {
				if locks++; locks == 1 {
					return func() error { return errors.New("TRYAGAIN lost") }, nil
				}
				return func() error { return nil }, nil
			},
		}
		_, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Table: NewTable(query)})
		c := dial(t, addr)
		c.send("multi", "query", other, "exec", "ping")
		c.want("+OK\r\n+QUEUED\r\n+QUEUED\r\n" + want + "+PONG\r\n")
	}
}
