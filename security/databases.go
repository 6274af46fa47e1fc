package security

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
)

// errDatabase has the same text as in Valkey.
var errDatabase = errors.New("The provided database ID is out of range")

// databases is the set of databases that an ACL selector allows, as in Valkey 9.1. The zero value
// allows all.
type databases struct {
	limited bool
	allowed []int // sorted
}

// apply applies the rule alldbs, resetdbs or db=. known is false for any other rule.
func (d *databases) apply(rule string) (known bool, err error) {
	switch rule = strings.ToLower(rule); {
	case rule == "alldbs":
		*d = databases{}
	case rule == "resetdbs":
		*d = databases{limited: true}
	case strings.HasPrefix(rule, "db="):
		next := databases{limited: true}
		for text := range strings.SplitSeq(rule[len("db="):], ",") {
			n, err := strconv.ParseInt(text, 10, 64)
			switch {
			case errors.Is(err, strconv.ErrRange), err == nil && (n < 0 || n > math.MaxInt32):
				return true, errDatabase
			case err != nil:
				return true, errSyntax
			}
			next.allowed = append(next.allowed, int(n))
		}
		slices.Sort(next.allowed)
		next.allowed = slices.Compact(next.allowed)
		*d = next
	default:
		return false, nil
	}
	return true, nil
}

// String returns the set as an ACL rule.
func (d databases) String() string {
	switch {
	case !d.limited:
		return "alldbs"
	case len(d.allowed) == 0:
		return "resetdbs"
	}
	text := "db="
	for i, n := range d.allowed {
		if i > 0 {
			text += ","
		}
		text += strconv.Itoa(n)
	}
	return text
}

const (
	every     = -1 // stands for all databases
	unchecked = -2 // replaces the selected database if it must not be checked
)

func (d *databases) has(n int) bool {
	_, found := slices.BinarySearch(d.allowed, n)
	return !d.limited || found
}

// databasesOf returns the databases to check for a command when db is selected. db itself counts
// only for commands that have keys, are in @keyspace, or satisfy queriesDatabase. An invalid number
// is omitted, because the command will reject it.
func databasesOf(spec *command.Spec, args [][]byte, db int) (used []int) {
	named := func(i int) {
		if n, err := strconv.Atoi(string(args[i])); err == nil {
			used = append(used, n)
		}
	}
	if spec.Parent() == nil {
		switch spec.Name {
		case "FLUSHALL":
			return []int{every}
		case "SELECT":
			named(1)
			return used
		case "SWAPDB":
			named(1)
			named(2)
			return used
		case "MOVE":
			named(2)
		case "COPY":
			for i := 3; i+1 < len(args); i++ {
				if strings.EqualFold(string(args[i]), "DB") {
					named(i + 1)
					i++
				}
			}
		}
	}
	if db != unchecked && (usesKeys(spec) || queriesDatabase(spec)) {
		used = append(used, db)
	}
	return used
}

func usesKeys(spec *command.Spec) bool {
	return spec.ACL&command.Keyspace != 0 || spec.Extract != nil || len(spec.Keys) > 0
}

// queriesDatabase reports whether a command uses the selected database even if it names no key:
// through an index, by label or by slot. FT.CONFIG, which has the flag Admin, does not.
func queriesDatabase(spec *command.Spec) bool {
	return spec.ACL&(command.Search|command.TimeSeries) != 0 && !spec.Flags.Has(command.Admin) ||
		spec.Name == "GETKEYSINSLOT" || spec.Name == "COUNTKEYSINSLOT"
}

// CheckAt is like Check, but decides as a log entry of the given feature level requires.
func (r *Rules) CheckAt(level rules.Level, spec *command.Spec, args [][]byte, db int) Denial {
	if !level.Has(rules.QueryDatabases) && !usesKeys(spec) {
		db = unchecked
	}
	return r.Check(spec, args, db)
}

// LimitsDatabases reports whether the text of ACL rules, in the form of Rules.String, restricts
// databases. Earlier releases cannot parse such rules.
func LimitsDatabases(rules string) bool {
	return strings.Contains(rules, " db=") || strings.Contains(rules, " resetdbs")
}
