package transport

import "strings"

// clientList implements CLIENT LIST [filter ...].
func clientList(s *Session, args [][]byte) {
	f := clientFilter{list: true}
	if len(args) == 3 {
		s.Error(errSyntax)
		return
	}
	if problem := f.parse(s, args[2:]); problem != "" {
		s.Error(problem)
		return
	}
	s.publish(false)
	var text []byte
	for _, c := range s.srv.sessions.all() {
		if !c.killed.Load() && s.reaches(c) && f.matches(s, c) {
			text = c.describe(text)
		}
	}
	text = append(text, s.others.text("CLIENT LIST", args)...)
	s.Verbatim("txt", string(text))
}

// clientKill implements CLIENT KILL ip:port and CLIENT KILL filter [filter ...].
func clientKill(s *Session, args [][]byte) {
	old := len(args) == 3
	f := clientFilter{skipMe: !old}
	filters := args[2:]
	if old {
		filters = [][]byte{[]byte("ADDR"), args[2]}
	}
	if problem := f.parse(s, filters); problem != "" {
		s.Error(problem)
		return
	}
	s.publish(false)
	killed, self := int64(0), false
	for _, c := range s.srv.sessions.all() {
		if !s.reaches(c) || !f.matches(s, c) {
			continue
		}
		if !c.killed.Load() { // A closed session stays listed until its goroutine has ended.
			killed++
		}
		if c == s {
			self = true
		} else {
			c.kill()
		}
	}
	killed += s.others.count("CLIENT KILL", args)
	switch {
	case !old:
		s.Int(killed)
	case killed == 0:
		s.Error("ERR No such client")
	default:
		s.OK()
	}
	if self {
		s.ending = true
	}
}

const (
	typeNormal = iota
	typeReplica
	typePubSub
	typeMaster
)

// kind returns the session's type in CLIENT LIST and CLIENT KILL. Safe for
// concurrent use.
func (s *Session) kind() int {
	if s.following.Load() {
		return typeReplica
	}
	if s.subs.any() {
		return typePubSub
	}
	return typeNormal
}

func clientType(name []byte) (int, bool) {
	switch strings.ToLower(string(name)) {
	case "normal":
		return typeNormal, true
	case "slave", "replica":
		return typeReplica, true
	case "pubsub":
		return typePubSub, true
	case "master", "primary":
		return typeMaster, true
	}
	return 0, false
}
