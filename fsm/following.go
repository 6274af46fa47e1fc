package fsm

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/resp"
)

// A state can follow another server: it takes what that server's stream of replication says, until it is asked to go on
// alone. The place in the stream is part of the state, and changes in the same log entry as the effects that lead to
// it. So whoever leads next, or this node after a crash, goes on exactly there. With the place in a file beside the log,
// a crash between the two writes would have commands run twice or never.
//
// Two internal commands do it:
//
//	#follow <host> <port>                                             or #follow none
//	#stream <step> <id> <offset> <database> <loaded> <failed>         first in a transaction
//
// What comes from the stream is a transaction that begins with #stream. It runs only if the state is at the step that it
// names, so an entry whose outcome wasn't known can be proposed again. As in Redis, the other server alone
// decides what expires: commands of the stream see keys whose time is up, and nothing is expired or evicted here.

// Following is the other server and the place in its stream that the state has reached. It never changes: the
// machine replaces it.
type Following struct {
	Host string
	Port int

	ID     string // of the stream; "" if nothing has come yet
	Offset int64  // of the stream's bytes that are in the state
	DB     int    // selected at this place

	// Loaded is how many keys of the server's file are here, -1 once all are. Before that the state isn't one that
	// the server ever had.
	Loaded int64
	Failed int64 // commands that failed here and not there

	Step uint64 // grows with each change
}

// Loading reports whether the state is an unfinished copy. f may be nil.
func (f *Following) Loading() bool { return f != nil && f.Loaded >= 0 }

// noID stands for an empty ID, noHost for no server.
const noID, noHost = "-", "none"

// words returns the place as #stream names it.
func (f *Following) words() []string {
	id := f.ID
	if id == "" {
		id = noID
	}
	return []string{strconv.FormatUint(f.Step, 10), id, strconv.FormatInt(f.Offset, 10), strconv.Itoa(f.DB),
		strconv.FormatInt(f.Loaded, 10), strconv.FormatInt(f.Failed, 10)}
}

// setPlace reads what words returns, but for the server.
func (f *Following) setPlace(words []string) error {
	if len(words) != 6 {
		return errPlace
	}
	var errs [5]error
	f.Step, errs[0] = strconv.ParseUint(words[0], 10, 64)
	f.ID = words[1]
	if f.ID == noID {
		f.ID = ""
	}
	f.Offset, errs[1] = strconv.ParseInt(words[2], 10, 64)
	f.DB, errs[2] = strconv.Atoi(words[3])
	f.Loaded, errs[3] = strconv.ParseInt(words[4], 10, 64)
	f.Failed, errs[4] = strconv.ParseInt(words[5], 10, 64)
	return errors.Join(errs[:]...)
}

var errPlace = errors.New("malformed place in a stream")

// ErrHost is returned for the name of a server that can't be one.
var ErrHost = errors.New("Invalid master host")

// Follow returns the step that has the state follow a server.
func Follow(host string, port int) (Op, error) {
	if host == "" || len(host) > 255 || host == noHost || strings.ContainsFunc(host, func(r rune) bool { return r <= ' ' || r >= 0x7f }) {
		return Op{}, ErrHost
	}
	return internalOp("#follow", host, strconv.Itoa(port)), nil
}

// FollowNobody returns the step that has the state go on alone.
func FollowNobody() Op { return internalOp("#follow", noHost) }

func internalOp(words ...string) Op {
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	return Op{Cmd: writeNamed(strings.ToUpper(words[0])), Args: args, Slot: -1}
}

// Streamed returns the step that runs commands of the stream, if the state is still at the place from, and takes it to
// the place to. Its reply is an array of theirs with one in front, or an error if the state is elsewhere.
func Streamed(from, to *Following, ops []Op) Op {
	place := *to
	place.Step = from.Step
	first := internalOp(append([]string{"#stream"}, place.words()...)...)
	return Op{Tx: append([]Op{first}, ops...), Slot: -1}
}

// StreamStep returns the step for a command of a stream. False: this server has no such command. A step without a Cmd
// has no effect. names are those by which clients call commands here, as the other server sends the ones its clients use.
func StreamStep(args [][]byte, db int, names command.Names) (op Op, known bool) {
	if own, renamed := names.Original(args[0]); renamed && own != "" {
		args[0] = []byte(own)
	}
	if len(args[0]) == 0 || args[0][0] == '#' {
		return op, false
	}
	cmd := findWrite(args)
	if cmd == nil {
		return op, CommandOf(strings.ToUpper(string(args[0]))) != nil
	}
	return Op{Cmd: cmd, Args: args, DB: db, Slot: -1}, cmd.ArityOK(len(args))
}

// Following returns whom the state follows and where it is, nil if it stands alone.
func (m *Machine) Following() *Following { return m.following }

// follow implements #follow.
func follow(c *frame) {
	host := string(c.Args[1])
	if len(c.Args) == 2 && host == noHost {
		if c.m.following.Loading() { // half of another server's data is nobody's
			for db := range c.m.ks.Databases() {
				c.flush(db)
			}
			c.m.notifyReplaced()
		}
		c.m.following = nil
		c.OK()
		return
	}
	if c.m.region.state.Has() {
		c.Error(errFollowRegions)
		return
	}
	port, err := strconv.Atoi(string(c.Args[len(c.Args)-1]))
	if len(c.Args) != 3 || err != nil {
		c.Error(call.ErrSyntax)
		return
	}
	now := Following{Loaded: -1}
	if f := c.m.following; f != nil {
		if f.Host == host && f.Port == port {
			c.OK()
			return
		}
		now = *f // the other may have the same stream
	}
	// No place before had so high a step: each took an entry.
	now.Host, now.Port, now.Step = host, port, c.m.index
	c.m.following = &now
	c.OK()
}

const (
	errElsewhere     = "ERR the state is at another place of the stream"
	errFollowRegions = "ERR a database with regions follows no other server"
)

// streams reports whether a transaction comes from the stream that the state follows.
func streams(tx []Op) bool { return len(tx) > 0 && tx[0].Cmd != nil && tx[0].Cmd.Name == "#STREAM" }

// runStream runs such a transaction.
func (m *Machine) runStream(tx []Op, reply *resp.Writer, seed *Rand) {
	words := make([]string, len(tx[0].Args)-1)
	for i := range words {
		words[i] = string(tx[0].Args[i+1])
	}
	next := Following{}
	if err := next.setPlace(words); err != nil || m.following == nil || m.following.Step != next.Step {
		reply.Error(errElsewhere)
		return
	}
	next.Host, next.Port, next.Step = m.following.Host, m.following.Port, next.Step+1
	if len(m.captures.all) > 0 { // They would have to refuse some of the other server's writes.
		catalogKeeper{m}.commit(nil)
		m.Captures().endEntry()
	}
	refusal, deny := m.writeRefusal, m.deny
	m.streaming, m.writeRefusal, m.deny = true, NoRefusal, 0
	reply.Array(len(tx))
	for i := range tx {
		m.runCmd(&tx[i], reply, nil, seed)
	}
	m.streaming, m.writeRefusal, m.deny = false, refusal, deny
	m.following = &next
}

// streamed implements #stream, whose work runStream does. Elsewhere than in front of its transaction it does nothing.
func streamed(c *frame) { c.OK() }

// standing returns why clients may not write whatever the leader says.
func (m *Machine) standing() WriteRefusal {
	if m.following != nil {
		return Follows
	}
	if m.region.state.IsCopy() && !planted.On(planted.CopyWrites) {
		return Elsewhere
	}
	return NoRefusal
}

func (f *Following) format() string {
	return strings.Join(append([]string{f.Host, strconv.Itoa(f.Port)}, f.words()...), " ")
}

// parseFollowing reads what format wrote; "" is nil.
func parseFollowing(text string) (*Following, error) {
	if text == "" {
		return nil, nil
	}
	words := strings.Fields(text)
	if len(words) < 2 {
		return nil, fmt.Errorf("%w: field %s is %.80q", ErrSnapshot, auxFollowing, text)
	}
	f := &Following{Host: words[0]}
	port, err := strconv.Atoi(words[1])
	if err = errors.Join(err, f.setPlace(words[2:])); err != nil {
		return nil, fmt.Errorf("%w: field %s is %.80q", ErrSnapshot, auxFollowing, text)
	}
	f.Port = port
	return f, nil
}
