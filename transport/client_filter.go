package transport

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// clientFilter is what the options of CLIENT LIST and CLIENT KILL ask for; the zero value asks for nothing.
//
// The options are those of Valkey 9, and their errors, but for what Redis 7.0 says about numbers of clients. Each but SKIPME, MAXAGE and IDLE also exists with NOT- in front. One that is
// repeated replaces what it said before, but for ID, whose numbers add up.
type clientFilter struct {
	tests       map[string]clientTest // by the option in upper case
	ids, notIDs map[int64]bool        // nil: any
	skipMe      bool
	list        bool // for CLIENT LIST, where the number 0 is nobody's
}

// clientTest reports whether a session is one of those that an option asks for. i is what the session shows, and lib its library.
type clientTest func(c *Session, i *info, lib *library) bool

// filterSyntax is the notation of the options for COMMAND DOCS.
func filterSyntax(between string) string {
	return strings.Join([]string{"[ID client-id [client-id ...]]", "[TYPE <NORMAL | MASTER | PRIMARY | SLAVE | REPLICA | PUBSUB>]", "[USER username]",
		"[ADDR ip:port]", "[LADDR ip:port]", "[SKIPME yes/no]", "[MAXAGE maxage]", "[NAME name]", "[IDLE idle]", "[FLAGS flags]",
		"[LIB-NAME lib-name]", "[LIB-VER lib-ver]", "[DB db]", "[CAPA capa]", "[IP ip]"}, between)
}

// What FLAGS and CAPA can ask for, as letters of CLIENT LIST.
const (
	knownFlags = "OSMPxbtRBdcuAUreThIiEHN"
	knownCapa  = "r"
)

// parse reads options, and returns an error reply if one is wrong. s is who asks.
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

// parseIDs reads the numbers of ID or NOT-ID, and returns what stands behind them.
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

// parseClientTest reads the value of an option. not says that NOT- stood in front of its name.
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
		if operator := s.srv.users.Operator(); value == operator.Name && s.User() == operator {
			user = operator
		}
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
	case "NAME": // an empty one is none, as with the library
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

// filterName is how an error calls the FLAGS or CAPA option.
func filterName(option string, not bool) string {
	if not {
		return "NOT-" + option + " filter"
	}
	return "provided filter"
}

// unknown reports whether some letters aren't among others.
func unknown(letters, known string) bool {
	for i := range len(letters) {
		if strings.IndexByte(known, letters[i]) < 0 {
			return true
		}
	}
	return false
}

// hasIP reports whether an address in the form of CLIENT LIST has an IP address. That of a Unix socket has the port 0, and none.
func hasIP(addr, ip string) bool {
	port, ok := strings.CutPrefix(strings.TrimPrefix(addr, "["), ip)
	port = strings.TrimPrefix(port, "]")
	return ok && strings.HasPrefix(port, ":") && port != ":0"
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

// agesTest reads MAXAGE and IDLE, which both ask for at least so many seconds.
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

// matches reports whether a session is one of those that the options ask for. by is the session that asks.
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
