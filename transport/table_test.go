package transport

import "testing"

func TestAbsentCommands(t *testing.T) {
	_, _, addr := plainServer(t)
	c := dial(t, addr)
	c.do("graph.query doc $", "-ERR unknown command 'graph.query', with args beginning with: 'doc' '$' (this server has no commands about graphs)\r\n")
	c.do("ARGET", "-ERR unknown command 'ARGET', with args beginning with: (this server has no commands about arrays)\r\n")
	c.do("ARGETS", "-ERR unknown command 'ARGETS', with args beginning with: \r\n")
}
