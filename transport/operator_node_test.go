package transport

import (
	"errors"
	"net"
	"testing"

	"github.com/quorate/quorate/fsm"
)

// TestOperatorNode: the operator's connection goes on at another node with all that he has sent, and ends with either side.
func TestOperatorNode(t *testing.T) {
	there, _, other := plainServer(t)
	dial(t, other).do("set k there", "+OK\r\n")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	here, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, OperatorAt: func(node string) (net.Conn, error) {
		switch node {
		case "here":
			return nil, nil
		case "there":
			c, err := net.Dial("tcp", l.Addr().String())
			if err == nil {
				var end net.Conn
				if end, err = l.Accept(); err == nil {
					there.ServeOperator(end)
				}
			}
			return c, err
		}
		return nil, errors.New("no such node")
	}})
	connect := operatorOf(t, here)
	operator := connect()
	operator.do("client operator-node nowhere", "-TRYAGAIN no such node\r\n")
	operator.do("client operator-node here", "+OK\r\n")
	operator.do("get k", "$-1\r\n")
	operator.send("client operator-node there", "get k", "echo x")
	operator.want("+OK\r\n$5\r\nthere\r\n$1\r\nx\r\n")
	operator.do("get k", "$5\r\nthere\r\n")
	id, _ := idOf(t, there, operator)
	dial(t, other).do("client kill id "+id, ":0\r\n")
	operatorOf(t, there)().do("client kill id "+id, ":1\r\n")
	operator.closed()

	for _, c := range []*client{dial(t, addr), connect()} {
		c.do("auth default any", "+OK\r\n") // also the operator, who is a user now
		c.do("client operator-node there", "-NOPERM only connections to quorate-operator-socket can reach other nodes as their operator\r\n")
	}
}
