package transport

import (
	"encoding/binary"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/resp"
)

// In plain mode, several nodes appear to clients as one server. Commands about clients and
// subscriptions therefore also ask the other nodes, and combine the replies. Each node runs the
// command for its own clients in a deputy, which is a session without a connection. Nodes do not
// replicate their client lists, because such a list would have to be current for every command, and
// would add cost to every connection.
//
// A node that does not answer in time is omitted, since its clients are most likely gone too.

// Others provides access to the servers of the other nodes. It is safe for concurrent use.
type Others interface {
	// Nodes returns the IDs of the nodes that are expected to answer.
	Nodes() []string
	// Ask sends a request to a node's Server.Answer and returns immediately. done is called once,
	// within limit, and must not block.
	Ask(node string, request []byte, limit time.Duration, done func(answer []byte, err error))
	// NodeOf returns the other node that assigned a client ID, or "".
	NodeOf(client int64) string
	// Subscribe has the primary report changed keys to this server, for CLIENT TRACKING, as long as
	// wanted returns true.
	Subscribe(wanted func() bool) error
	// Slow returns a node on which a forwarded command has been running unusually long, or "".
	Slow() string
}

// othersTimeout is how long a command waits for other nodes.
const othersTimeout = time.Second

// maxElsewhere is the size limit of a message to another node, in bytes.
const maxElsewhere = 16 << 20

// pubsubWords has, for each kind of subscription, the deputy command that lists its names.
var pubsubWords = [kinds]string{channels: "PUBSUB CHANNELS", patterns: "PUBSUB NUMPAT", shardChannels: "PUBSUB SHARDCHANNELS"}

// deputies are the commands that other nodes may request, by name. Each covers only local clients.
// PUBLISH only counts the receivers, because its message travels separately (delivery.go).
//
// The last six are internal requests. MONITOR fetches the commands of this node's clients, OFFSET
// returns its replication offset, and INVALID delivers a CLIENT TRACKING invalidation. REGION goes
// to Options.AnswerRegion. RENEWALS asks whether the node admits LEASE RENEW, and BUSY whether a
// script is keeping it busy.
var deputies = map[string]func(*Session, [][]byte){
	"CLIENT LIST":          clientList,
	"CLIENT KILL":          clientKill,
	"CLIENT PAUSE":         clientPause,
	"CLIENT UNPAUSE":       clientUnpause,
	"CLIENT UNBLOCK":       clientUnblock,
	"PUBLISH":              func(s *Session, args [][]byte) { s.Int(s.srv.hub.receivers(args[1])) },
	"SPUBLISH":             func(s *Session, args [][]byte) { s.Int(s.srv.hub.publish(shardChannels, args[1], args[2])) },
	"PUBSUB CHANNELS":      func(s *Session, args [][]byte) { pubsubNames(s, channels, args) },
	"PUBSUB SHARDCHANNELS": func(s *Session, args [][]byte) { pubsubNames(s, shardChannels, args) },
	"PUBSUB NUMPAT":        func(s *Session, args [][]byte) { pubsubNames(s, patterns, args) },
	"PUBSUB NUMSUB":        func(s *Session, args [][]byte) { pubsubCounts(s, channels, args[2:]) },
	"PUBSUB SHARDNUMSUB":   func(s *Session, args [][]byte) { pubsubCounts(s, shardChannels, args[2:]) },
	"ACL LOG":              refusalsHere,
	"ACL LOG RESET":        forgetRefusalsHere,
	"MONITOR":              answerMonitorPoll,
	"OFFSET":               offsetHere,
	"INVALID":              invalidHere,
	"REGION":               answerRegion,
	"RENEWALS":             answerRenewals,
	"BUSY":                 func(s *Session, _ [][]byte) { s.BulkString(s.srv.busyHere()) },
}

// deputyArgs returns the minimum number of arguments of a deputy command, including its name. The
// requesting node should have checked this already.
func deputyArgs(name string) int {
	switch name {
	case "BUSY", "OFFSET", "RENEWALS":
		return 0
	case "REGION":
		return 1
	case "CLIENT KILL", "CLIENT PAUSE", "CLIENT UNBLOCK", "SPUBLISH", "MONITOR", "INVALID":
		return 3
	}
	return 2
}

var errRequest = errors.New("malformed request from another node")

// Answer runs a request from another node's Others.Ask, and returns the RESP2 reply.
func (s *Server) Answer(request []byte) ([]byte, error) {
	var args [][]byte
	for len(request) > 0 {
		n, size := binary.Uvarint(request)
		if size <= 0 || n > uint64(len(request)-size) {
			return nil, errRequest
		}
		args, request = append(args, request[size:size+int(n):size+int(n)]), request[size+int(n):]
	}
	if len(args) == 0 {
		return nil, errRequest
	}
	name := string(args[0])
	run := deputies[name]
	if debug := s.opts.Table.Find([]byte("DEBUG")); name == "DEBUG" && debug != nil && debug.Item.Conn != nil {
		run = debug.Item.Conn.Run
	}
	if args = args[1:]; run == nil || len(args) < deputyArgs(name) {
		return nil, errRequest
	}
	d := s.detachedSession(2)
	d.others = otherNodes{} // a deputy must not ask further nodes
	run(d, args)
	return d.out.Buf, nil
}

// detachedSession returns a session without a connection. Its replies never reach a client, so they
// are counted apart from the server's statistics.
func (s *Server) detachedSession(proto int) *Session {
	d := &Session{srv: s, connection: connection{counts: &counters{}, addr: "127.0.0.1:0"}, laddr: "127.0.0.1:0"}
	d.initParts()
	d.out.Proto, d.batch.side.Proto = proto, proto
	d.Writer = &d.out.Writer
	d.auth.beDefault()
	return d
}

// busy returns the error that commands get while a script has been running for too long, or "". The
// script may be running on a primary to which this node forwards commands. If a forwarded command
// is slow, busy therefore asks that node.
func (s *Server) busy() string {
	if problem := s.busyHere(); problem != "" || s.opts.Others == nil {
		return problem
	}
	node := s.opts.Others.Slow()
	if node == "" {
		return ""
	}
	answer := make(chan []byte, 1)
	s.opts.Others.Ask(node, appendRequest(nil, "BUSY", nil), othersTimeout, func(b []byte, _ error) { answer <- b })
	b := <-answer
	if n := resp.HeadLen(b); n > 0 && len(b) >= n+2 {
		return string(b[n : len(b)-2])
	}
	return ""
}

func (s *Server) busyHere() string {
	if s.opts.Busy == nil {
		return ""
	}
	return s.opts.Busy()
}

// publishElsewhere sends a shard channel's message to the other nodes' servers without waiting for
// them.
func (s *Server) publishElsewhere(channel, payload []byte) {
	if s.opts.Others == nil || len(payload) > maxElsewhere {
		return
	}
	request := appendRequest(nil, "SPUBLISH", [][]byte{nil, channel, payload})
	for _, node := range s.opts.Others.Nodes() {
		s.opts.Others.Ask(node, request, othersTimeout, func([]byte, error) {})
	}
}

// appendRequest encodes a request for Answer: the name in deputies, followed by the client's
// complete command. Each word is prefixed with its length as a uvarint. Callers may pass nil for
// the words that the deputy does not read, such as the command's name.
func appendRequest(dst []byte, name string, args [][]byte) []byte {
	dst = append(binary.AppendUvarint(dst, uint64(len(name))), name...)
	for _, a := range args {
		dst = append(binary.AppendUvarint(dst, uint64(len(a))), a...)
	}
	return dst
}

// Elsewhere runs a DEBUG command on the other nodes, and returns how many replied +OK. It is for
// subcommands such as SET-ACTIVE-EXPIRE, whose setting each node keeps for itself.
func (s *Session) Elsewhere(args [][]byte) int64 { return s.others.count("DEBUG", args) }

// otherNodes runs a command on the other nodes and combines their replies. The zero value asks
// nobody. It is safe for concurrent use.
type otherNodes struct{ link Others }

// ask runs the named deputy command on the other nodes and returns their RESP2 replies. It omits
// errors and nodes that do not answer in time.
func (o otherNodes) ask(name string, args [][]byte) (replies [][]byte) {
	if o.link == nil {
		return nil
	}
	request := appendRequest(nil, name, args)
	nodes := o.link.Nodes()
	answers := make(chan []byte, len(nodes))
	for _, node := range nodes {
		o.link.Ask(node, request, othersTimeout, func(b []byte, err error) {
			if err != nil || len(b) == 0 || b[0] == '-' {
				b = nil
			}
			answers <- b
		})
	}
	for range nodes {
		if b := <-answers; b != nil {
			replies = append(replies, b)
		}
	}
	return replies
}

// count returns the sum of the nodes' integer replies. +OK counts as one.
func (o otherNodes) count(name string, args [][]byte) (sum int64) {
	for _, r := range o.ask(name, args) {
		if r[0] == '+' {
			sum++
		} else if n, err := strconv.ParseInt(string(r[1:max(resp.HeadLen(r)-2, 1)]), 10, 64); err == nil {
			sum += n
		}
	}
	return sum
}

// text returns the concatenation of the nodes' bulk replies.
func (o otherNodes) text(name string, args [][]byte) (text []byte) {
	for _, r := range o.ask(name, args) {
		if n := resp.HeadLen(r); n > 0 && len(r) >= n+2 {
			text = append(text, r[n:len(r)-2]...)
		}
	}
	return text
}

// names merges the nodes' array replies into names, sorted and without duplicates.
func (o otherNodes) names(name string, args [][]byte, names []string) []string {
	for _, r := range o.ask(name, args) {
		for _, item := range items(r) {
			names = append(names, string(item[resp.HeadLen(item):len(item)-2]))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// counts adds up replies that consist of n pairs of a name and a count.
func (o otherNodes) counts(name string, args [][]byte, n int) []int64 {
	sums := make([]int64, n)
	for _, r := range o.ask(name, args) {
		for i, item := range items(r) {
			if i%2 == 1 && i/2 < n {
				count, _ := strconv.ParseInt(string(item[1:len(item)-2]), 10, 64) // always an integer
				sums[i/2] += count
			}
		}
	}
	return sums
}

// items returns the encoded elements of an array reply.
func items(reply []byte) (all [][]byte) {
	for rest := reply[resp.HeadLen(reply):]; len(rest) > 0; {
		n := resp.Len(rest)
		if n == 0 {
			return all
		}
		all, rest = append(all, rest[:n]), rest[n:]
	}
	return all
}
