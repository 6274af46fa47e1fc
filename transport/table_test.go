package transport

import "testing"

func TestAbsentCommands(t *testing.T) {
	_, _, addr := plainServer(t)
	c := dial(t, addr)
	c.do("ts.get doc $", "-ERR unknown command 'ts.get', with args beginning with: 'doc' '$' (this server has no commands about time series)\r\n")
	c.do("VSIM", "-ERR unknown command 'VSIM', with args beginning with: (this server has no commands about vector sets)\r\n")
	c.do("VSIMS", "-ERR unknown command 'VSIMS', with args beginning with: \r\n")
}
