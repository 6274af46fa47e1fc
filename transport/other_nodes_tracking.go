package transport

import "strconv"

// For client-side caching, CLIENT TRACKING with REDIRECT sends the names of changed keys
// (invalidations) to a second connection. In plain (non-cluster) mode, several nodes appear as one
// server, so that connection may be a client of another node. That node delivers the invalidations,
// and reports whether the client is still connected.

// hasElsewhere returns the other node to which a client is connected, or "".
func (s *Server) hasElsewhere(id int64) string {
	if s.opts.Others == nil {
		return ""
	}
	node := s.opts.Others.NodeOf(id)
	if node == "" {
		return ""
	}
	there := make(chan bool, 1)
	s.opts.Others.Ask(node, invalidRequest(id, "", nil), othersTimeout, func(b []byte, err error) {
		there <- err == nil && string(b) == ":1\r\n"
	})
	if !<-there {
		return ""
	}
	return node
}

// invalidRequest encodes an invalidation for a client. what is "all", "keys", or "" to check only
// that the client exists.
func invalidRequest(id int64, what string, keys []string) []byte {
	args := [][]byte{nil, strconv.AppendInt(nil, id, 10), []byte(what)}
	for _, k := range keys {
		args = append(args, []byte(k))
	}
	return appendRequest(nil, "INVALID", args)
}

// notifyElsewhere sends an invalidation to a client of another node. The caller holds the shard's
// lock.
func (s *Server) notifyElsewhere(c *tracking, keys []string) {
	request := invalidRequest(c.redirect, "all", nil)
	if keys != nil {
		if r := invalidRequest(c.redirect, "keys", keys); len(r) <= maxElsewhere {
			request = r
		}
	}
	if d := s.orderedDelivery(); d != nil {
		d.Request(c.away, request, func(result int64) {
			if result != 1 {
				c.breakRedirect()
			}
		})
		return
	}
	s.opts.Others.Ask(c.away, request, othersTimeout, func(b []byte, err error) {
		if err != nil || string(b) != ":1\r\n" {
			c.breakRedirect()
		}
	})
}

// invalidHere delivers an invalidation from another node to a local client.
func invalidHere(s *Session, args [][]byte) {
	id, _ := parseLength(args[1])
	c := s.srv.sessions.find(id)
	if c == nil || !s.reaches(c) {
		s.Int(0)
		return
	}
	switch string(args[2]) {
	case "all":
		c.notifyInvalid(&invalidation{})
	case "keys":
		keys := make([]string, 0, len(args)-3)
		for _, k := range args[3:] {
			keys = append(keys, string(k))
		}
		c.notifyInvalid(keysMessage(keys))
	}
	s.Int(1)
}
