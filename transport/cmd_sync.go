package transport

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// replicaFeed serves a client that follows this server as a replica of Redis does.
type replicaFeed struct {
	s    *Session
	feed *feed // what others see of it as a replica; nil: it is none
	rdb  rdbWish
}

// SYNC, PSYNC and REPLCONF as Redis 7.0 speaks them: whoever sends SYNC gets an
// RDB file of the state and then the stream of what the groups do that the node leads. Such a replica is a member of
// no group, and what it acknowledges counts for no write. When the node comes to lead other groups, slots
// move or a state is replaced, the session is closed and the replica begins again.

// Sync implements SYNC.
func Sync(s *Session, _ [][]byte) { s.replicaFeed.follow(false) }

// PSync implements PSYNC replicationid offset. What was sent before isn't kept:
// whatever the replica has, it gets the whole state.
func PSync(s *Session, args [][]byte) {
	if _, ok := parseLength(args[2]); !ok {
		s.Error(errNotInteger)
		return
	}
	s.replicaFeed.follow(true)
}

// follow turns the session into one that follows.
func (rf *replicaFeed) follow(partial bool) {
	if rf.s.srv.opts.Source == nil {
		rf.s.Error("ERR this server does not accept replicas")
		return
	}
	if rf.feed != nil && rf.feed.groups != nil {
		return // as in Redis
	}
	rf.s.pushes.ownPushes() // messages wait behind the file from here on
	if rf.rdb.backup {
		rf.sendBackup(int(rf.rdb.slot))
		return
	}
	if rf.feed == nil {
		rf.feed = &feed{s: rf.s}
	}
	if !rf.s.srv.opts.Router.Cluster() {
		rf.s.srv.feeds.feedSeveral(len(rf.s.srv.fed()) > 1)
	}
	only := rf.rdb.alone
	content := rf.content()
	done := rf.keepWaiting()
	rdb, size, err := rf.s.srv.opts.Source.Follow(content, func(g Group) {
		if !only {
			rf.s.srv.feeds.join(rf.s, g)
		}
	})
	done()
	if err != nil {
		if rf.s.srv.feeds.mention(hostOf(rf.s.addr), err) {
			rf.s.srv.log.Warn("cannot create a snapshot for a replica", "client", rf.s.addr, "reason", err)
		}
		rf.stopFollowing()
		reply := "ERR Unable to perform background save"
		switch { // after these replicas keep what they have, and try again
		case errors.As(err, new(unreadableError)):
			reply = "NOMASTERLINK " + err.Error() // after any other error redis-server asks again at once
		case errors.Is(err, store.ErrLoading):
			reply = errLoading
		case errors.Is(err, store.ErrNotLeader):
			reply = errNoSource
		}
		rf.s.Error(reply)
		rf.s.ending = true
		return
	}
	defer rdb.Close()
	var head []byte
	offset := int64(0)
	if only {
		offset = rf.s.srv.Replication().Offset
	} else {
		offset = rf.s.srv.feeds.begin(rf.s)
	}
	if partial {
		head = append(head, "+FULLRESYNC "+rf.s.srv.opts.ReplID+" "...)
		head = strconv.AppendInt(head, offset, 10)
		head = append(head, "\r\n"...)
	}
	head = append(head, '$')
	head = strconv.AppendInt(head, size, 10)
	head = append(head, "\r\n"...)
	if !rf.hand(head, rdb, size) {
		rf.s.kill()
	}
	rf.s.publish(false)
}

// sendBackup replies to SYNC with the file of one group, and nothing follows it.
func (rf *replicaFeed) sendBackup(slot int) {
	done := func() {}
	if rf.rdb.patient {
		done = rf.keepWaiting()
	}
	rdb, size, redirect, err := rf.s.srv.opts.Source.Backup(slot)
	done()
	if err != nil {
		rf.s.srv.log.Warn("cannot create a snapshot for a backup", "client", rf.s.addr, "reason", err)
		rf.s.Error("ERR Unable to perform background save")
		return
	}
	if redirect != "" {
		rf.s.Error(redirect)
		return
	}
	defer rdb.Close()
	if !rf.hand(fmt.Appendf(nil, "$%d\r\n", size), rdb, size) {
		rf.s.kill()
	}
}

// newlineEvery is the pause between two newlines that the client gets while its file is written.
const newlineEvery = time.Second

// keepWaiting writes what the session has replied so far, and then a newline each second until done is called: a
// replica that hears nothing for repl-timeout gives up, and would never get a large file.
//
// Source: Redis 7.0, replicationCron, which sends it to replicas that wait for a file to begin.
func (rf *replicaFeed) keepWaiting() (done func()) {
	if len(rf.s.out.Buf) > 0 {
		rf.s.transmit(rf.s.out.Buf) // if it fails, so does the file
		rf.s.out.Buf = rf.s.out.Buf[:0]
	}
	stop, stopped := make(chan struct{}), make(chan struct{})
	// Owned by the session, which writes nothing meanwhile. Stops when the connection fails, or with done, which waits.
	go func() {
		defer close(stopped)
		t := time.NewTicker(newlineEvery)
		defer t.Stop()
		for {
			select {
			case <-stop:
				return
			case <-t.C:
				if !rf.s.transmit([]byte{'\n'}) {
					return
				}
			}
		}
	}()
	return func() {
		close(stop)
		<-stopped
	}
}

// hand writes what the session has replied so far, the head and the file.
func (rf *replicaFeed) hand(head []byte, rdb io.Reader, size int64) bool {
	if !rf.s.transmit(append(append([]byte(nil), rf.s.out.Buf...), head...)) {
		return false
	}
	rf.s.out.Buf = rf.s.out.Buf[:0]
	chunk := make([]byte, 64<<10)
	for left := size; left > 0; {
		n, err := rdb.Read(chunk[:min(left, int64(len(chunk)))])
		if err != nil {
			rf.s.srv.log.Warn("cannot read the snapshot for a replica", "client", rf.s.addr, "reason", err)
			return false
		}
		if left -= int64(n); !rf.s.transmit(chunk[:n]) {
			return false
		}
	}
	return true
}

func (rf *replicaFeed) stopFollowing() {
	if rf.feed != nil {
		rf.s.srv.feeds.leave(rf.s)
		rf.feed = nil
	}
}

// follows reports whether the session gets the stream.
func (rf *replicaFeed) follows() bool { return rf.feed != nil && rf.feed.groups != nil }

// ReplConf implements REPLCONF option value [option value ...].
func ReplConf(s *Session, args [][]byte) {
	if len(args)%2 == 0 {
		s.Error(errSyntax)
		return
	}
	if s.srv.opts.Admit != nil && len(args) == 5 && bytes.EqualFold(args[1], []byte("quorate-node")) {
		s.admitNode(args[2], args[3], args[4])
		return
	}
	if s.srv.opts.Missed != nil && len(args) == 3 && bytes.EqualFold(args[1], []byte("quorate-missed")) {
		s.isMissed(string(args[2]))
		return
	}
	for i := 1; i < len(args); i += 2 {
		option, value := string(bytes.ToLower(args[i])), args[i+1]
		n, isNumber := parseLength(value)
		switch option {
		case "listening-port":
			if !isNumber {
				s.Error(errNotInteger)
				return
			}
			s.replicaFeed.replicaPort(int(n))
		case "capa":
			// Every replica gets the file in a form that it understands.
			s.replicaFeed.rdb.patient = s.replicaFeed.rdb.patient || string(value) == capaNewlines
			s.replicaFeed.rdb.reader.redis8 = s.replicaFeed.rdb.reader.redis8 || string(value) == capaRedis8
		case "version":
			s.replicaFeed.rdb.reader.valkey = valkeyRelease(value)
		case "ip-address":
			// INFO shows where the connection comes from.
		case "ack":
			if isNumber {
				synced := int64(-1)
				if len(args) > i+3 && equalFold(args[i+2], "FACK") {
					if n, ok := parseLength(args[i+3]); ok {
						synced = n
					}
				}
				s.replicaFeed.acknowledge(n, synced)
			}
			return // without a reply
		case "getack":
			return // is for replicas
		case "rdb-only":
			if !isNumber || n != 0 && n != 1 {
				s.Error("ERR value is out of range, must be between 0 and 1")
				return
			}
			s.replicaFeed.rdb.alone = n == 1
		case "quorate-slot": // our own: SYNC sends the group of this slot, for a backup
			if !isNumber || n < 0 || n >= hashslot.Count {
				s.Error("ERR Invalid slot")
				return
			}
			s.replicaFeed.rdb.backup, s.replicaFeed.rdb.slot = true, uint16(n)
		case "rdb-filter-only":
			if problem := s.replicaFeed.filterRDB(value); problem != "" {
				s.Error(problem)
				return
			}
		default:
			s.Error("ERR Unrecognized REPLCONF option: " + string(args[i]))
			return
		}
	}
	s.OK()
}

// capaNewlines is our own: with it a client that wants one group's file says that it skips newlines in front of
// the reply. Those that don't know of them take them for another protocol.
const capaNewlines = "quorate-newlines"

// rdbWish is what a session wants to get, instead of everything.
type rdbWish struct {
	alone   bool // the file, without the stream
	content fsm.File
	backup  bool   // one group's file with its origin, without the stream
	slot    uint16 // of that group
	patient bool   // newlines may come before the file of one group
	reader  reader
}

// filterRDB leaves out of the file what the words don't name: nothing if there
// are none.
func (rf *replicaFeed) filterRDB(words []byte) (problem string) {
	content := fsm.File{}
	fields := bytes.Fields(words)
	content.NoKeys, content.NoFunctions = len(fields) > 0, len(fields) > 0
	for _, word := range fields {
		if !bytes.EqualFold(word, []byte("functions")) {
			return "ERR Unsupported rdb-filter-only option: " + string(word)
		}
		content.NoFunctions = false
	}
	rf.rdb.content = content
	return ""
}

func (rf *replicaFeed) replicaPort(port int) {
	if rf.feed == nil {
		rf.feed = &feed{s: rf.s}
	}
	f := &rf.s.srv.feeds
	f.mu.Lock()
	defer f.mu.Unlock()
	rf.feed.port = port
}

// acknowledge notes how far the replica says it has come, and what of that it has synced; -1: it doesn't say.
func (rf *replicaFeed) acknowledge(offset, synced int64) {
	if !rf.follows() {
		return
	}
	f := &rf.s.srv.feeds
	f.mu.Lock()
	defer f.mu.Unlock()
	rf.feed.acked, rf.feed.synced = max(rf.feed.acked, offset), max(rf.feed.synced, synced)
	rf.feed.heard = time.Now()
}

func hostOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}
