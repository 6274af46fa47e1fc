package transport

import (
	"fmt"
	"math"
	"net"
	"strings"
	"time"
)

// clientFilter holds the filters of CLIENT LIST and CLIENT KILL. The zero value matches all
// clients.
//
// Options and errors follow Valkey 9, except that errors about client IDs follow Redis 7.0. Every
// option except SKIPME, MAXAGE and IDLE can be negated with the prefix NOT-. A repeated option
// replaces its earlier value, but ID and NOT-ID accumulate.
type clientFilter struct {
	tests       map[string]clientTest // by the option in upper case
	ids, notIDs map[int64]bool        // nil: any
	skipMe      bool
	list        bool // CLIENT LIST: an ID below 1 matches nothing instead of being an error
}

// clientTest reports whether a session matches one option. i and lib are copies of the session's
// published state and client library information.
type clientTest func(c *Session, i *info, lib *library) bool

// filterSyntax is the notation of the options for COMMAND DOCS, without their NOT- forms.
func filterSyntax(between string) string {
	return strings.Join([]string{"[ID client-id [client-id ...]]", "[TYPE <NORMAL | MASTER | PRIMARY | SLAVE | REPLICA | PUBSUB>]", "[USER username]",
		"[ADDR ip:port]", "[LADDR ip:port]", "[SKIPME yes/no]", "[MAXAGE maxage]", "[NAME name]", "[IDLE idle]", "[FLAGS flags]",
		"[LIB-NAME lib-name]", "[LIB-VER lib-ver]", "[DB db]", "[CAPA capa]", "[IP ip]"}, between)
}

// The letters that FLAGS and CAPA accept, as CLIENT LIST prints them.
const (
	knownFlags = "OSMPxbtRBdcuAUreThIiEHN"
	knownCapa  = "r"
)

// parse reads the options that session s has sent, and returns an error reply if one is invalid.
func (f *clientFilter) parse(s *Session, args [][]byte) (problem string) {
	f.tests = map[string]clientTest{}
	for len(args) > 0 {
		option := strings.ToUpper(string(args[0]))
		if option == "ID" || option == "NOT-ID" {
			if args, problem = f.parseIDs(args[1:], option == "ID"); problem != "" {
				return problem
			}
			continue
		}
		if len(args) == 1 {
			return errSyntax
		}
		value := args[1]
		args = args[2:]
		if option == "SKIPME" {
			switch strings.ToLower(string(value)) {
			case "yes":
				f.skipMe = true
			case "no":
				f.skipMe = false
			default:
				return errSyntax
			}
			continue
		}
		name, not := strings.CutPrefix(option, "NOT-")
		test, problem := parseClientTest(s, name, cString(value, len(value)), not)
		if problem != "" {
			return problem
		}
		if not {
			f.tests[option] = func(c *Session, i *info, lib *library) bool { return !test(c, i, lib) }
		} else {
			f.tests[option] = test
		}
	}
	return ""
}

// parseIDs reads the client IDs after ID or NOT-ID, and returns the remaining arguments.
func (f *clientFilter) parseIDs(args [][]byte, wanted bool) (rest [][]byte, problem string) {
	ids := &f.notIDs
	if wanted {
		ids = &f.ids
	}
	if *ids == nil {
		*ids = map[int64]bool{}
	}
	for i, a := range args {
		id, ok := parseLength(a)
		switch {
		case !ok && i == 0 && f.list:
			return nil, "ERR Invalid client ID"
		case !ok && i == 0:
			return nil, "ERR client-id should be greater than 0"
		case !ok:
			return args[i:], ""
		case id < 1 && !f.list:
			return nil, "ERR client-id should be greater than 0"
		}
		(*ids)[id] = true
	}
	if len(args) == 0 {
		return nil, errSyntax
	}
	return nil, ""
}

// parseClientTest returns the test for an option and its value. not is set if the option had the
// prefix NOT-. The caller negates the test.
func parseClientTest(s *Session, option, value string, not bool) (test clientTest, problem string) {
	switch option {
	case "TYPE":
		kind, ok := clientType([]byte(value))
		if !ok {
			return nil, "ERR Unknown client type '" + value + "'"
		}
		return func(c *Session, _ *info, _ *library) bool { return c.kind() == kind }, ""
	case "USER":
		user := s.srv.users.Find(value)
		// Connections to the operator's socket act as a user that is not among the ACL users. Only
		// they can filter by its name.
		if operator := s.srv.users.Operator(); value == operator.Name && s.User() == operator {
			user = operator
		}
		// With an LDAP directory, a name that is not an ACL user may still have sessions.
		if d := s.srv.opts.Directory; user == nil && (d == nil || !d.On()) {
			return nil, "ERR No such user '" + value + "'"
		}
		return userTest(user, value), ""
	case "ADDR":
		return func(c *Session, _ *info, _ *library) bool { return c.addr == value }, ""
	case "LADDR":
		return func(c *Session, _ *info, _ *library) bool { return c.laddr == value }, ""
	case "IP":
		return func(c *Session, _ *info, _ *library) bool { return hasIP(c.addr, value) }, ""
	case "NAME": // an empty value matches no client, here and for LIB-NAME and LIB-VER
		return func(_ *Session, i *info, _ *library) bool { return i.name != "" && i.name == value }, ""
	case "LIB-NAME":
		return func(_ *Session, _ *info, lib *library) bool { return lib.name != "" && lib.name == value }, ""
	case "LIB-VER":
		return func(_ *Session, _ *info, lib *library) bool { return lib.version != "" && lib.version == value }, ""
	case "FLAGS":
		if unknown(value, knownFlags) {
			return nil, "ERR Unknown flags found in the " + filterName("FLAGS", not) + ": " + value
		}
		return func(_ *Session, i *info, _ *library) bool { return !unknown(value, i.flags) }, ""
	case "CAPA":
		if unknown(value, knownCapa) {
			return nil, "ERR Unknown capa found in the " + filterName("CAPA", not) + ": " + value
		}
		return func(_ *Session, i *info, _ *library) bool { return !unknown(value, i.capa) }, ""
	case "DB":
		return databaseTest(value, not, s.srv.opts.Databases)
	}
	if not {
		return nil, errSyntax
	}
	return agesTest(option, value)
}

// filterName returns the name of the FLAGS or CAPA option in error replies.
func filterName(option string, not bool) string {
	if not {
		return "NOT-" + option + " filter"
	}
	return "provided filter"
}

// unknown reports whether letters contains a character that is not in known.
func unknown(letters, known string) bool {
	for i := range len(letters) {
		if strings.IndexByte(known, letters[i]) < 0 {
			return true
		}
	}
	return false
}

// hasIP reports whether an address, as CLIENT LIST prints it, has the given IP address. A Unix
// socket has port 0 and never matches.
func hasIP(addr, ip string) bool {
	host, port, err := net.SplitHostPort(addr)
	return err == nil && host == ip && port != "0"
}

func databaseTest(value string, not bool, databases int) (clientTest, string) {
	name := "DB"
	if not {
		name = "NOT-DB"
	}
	db, ok := parseLength([]byte(value))
	switch {
	case !ok || db < math.MinInt32 || db > math.MaxInt32:
		return nil, "ERR " + name + " is not an integer or out of range"
	case db < 0 || db >= int64(databases):
		return nil, fmt.Sprintf("ERR %s number should be between 0 and %d", name, databases-1)
	}
	return func(_ *Session, i *info, _ *library) bool { return int64(i.db) == db }, ""
}

// agesTest returns the test for MAXAGE or IDLE. Both give a minimum, in seconds.
func agesTest(option, value string) (clientTest, string) {
	if option != "MAXAGE" && option != "IDLE" {
		return nil, errSyntax
	}
	seconds, ok := parseLength([]byte(value))
	switch {
	case !ok:
		return nil, "ERR " + strings.ToLower(option) + " is not an integer or out of range"
	case seconds <= 0:
		return nil, "ERR " + strings.ToLower(option) + " should be greater than 0"
	}
	return func(c *Session, i *info, _ *library) bool {
		since := i.used
		if option == "MAXAGE" {
			since = c.created
		}
		return int64(time.Since(since)/time.Second) >= seconds
	}, ""
}

// matches reports whether session c passes all filters. by is the session that sent the command.
func (f *clientFilter) matches(by, c *Session) bool {
	if f.skipMe && c == by || f.ids != nil && !f.ids[c.id] || f.notIDs[c.id] {
		return false
	}
	if len(f.tests) == 0 {
		return true
	}
	c.mu.Lock()
	i, lib := c.info, c.library
	c.mu.Unlock()
	for _, test := range f.tests {
		if !test(c, &i, &lib) {
			return false
		}
	}
	return true
}
