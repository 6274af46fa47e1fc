package users

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/security"
)

// An ACL says what somebody may do with data. What concerns the server belongs to the manager, which would undo it or could lose the database by it: so
// each user of a database has what his ACLs allow, less what nobody may do.

// Withheld is what nobody may do: what concerns the server, and what has it connect to an address that a client chooses. From the server's place
// behind a firewall that could be the managers' own database.
var Withheld = []string{"-@admin", "-migrate"}

// Shown are commands among them that show a database's owner how it is, with arguments that each takes. Who is allowed them by his ACL has them.
var Shown = [][]string{
	{"client", "list"}, {"client", "kill", "id", "1"}, {"client", "no-evict", "on"}, {"config", "get", "maxmemory"}, {"lastsave"},
	{"latency", "latest"}, {"latency", "history", "command"}, {"latency", "graph", "command"}, {"latency", "doctor"}, {"latency", "reset"}, {"latency", "histogram"},
	{"monitor"}, {"slowlog", "get"}, {"slowlog", "len"}, {"slowlog", "reset"},
}

// GrantOf returns the rule for one of them.
func GrantOf(command []string) string { return "+" + strings.Join(command[:min(2, len(command))], "|") }

// categories are those that all of them have, and beside them others.
var categories = []string{"admin", "dangerous"}

var otherCategories = map[string][]string{"changes": {"slow", "write"}, "client": {"slow", "connection"}, "lastsave": {"fast"}, "config": {"slow"}, "latency": {"slow"}, "monitor": {"slow"}, "slowlog": {"slow"}}

// allows reports whether the words of a rule allow a command that names no keys.
func allows(words, command []string) bool {
	is := false
	for _, word := range words {
		word = strings.ToLower(word)
		switch word {
		case "allcommands", "+@all":
			is = true
			continue
		case "nocommands", "-@all":
			is = false
			continue
		}
		name := strings.TrimLeft(word, "+-")
		category, isCategory := strings.CutPrefix(name, "@")
		if word == name || isCategory && !slices.Contains(categories, category) && !slices.Contains(otherCategories[command[0]], category) {
			continue
		}
		if isCategory || name == command[0] || name == strings.Join(command[:min(2, len(command))], "|") {
			is = word[0] == '+'
		}
	}
	return is
}

// parts divides a rule into its words and its selectors, without their parentheses.
func parts(rule string) (words []string, selectors [][]string) {
	var inside []string
	open := false
	for word := range strings.FieldsSeq(rule) {
		begins := !open && word[0] == '('
		if begins {
			open, inside, word = true, nil, word[1:]
		}
		if !open {
			words = append(words, word)
			continue
		}
		ends := strings.HasSuffix(word, ")")
		if word = strings.TrimSuffix(word, ")"); word != "" {
			inside = append(inside, word)
		}
		if ends {
			open, selectors = false, append(selectors, inside)
		}
	}
	return words, selectors
}

// limited returns the words of a rule or a selector, less what nobody may do. Redis gives channels to nobody whose rule doesn't name them. Who may use
// all keys would miss them: there they belong to the data.
func limited(words []string) []string {
	all := slices.Clone(words)
	lower := strings.ToLower(" " + strings.Join(words, " ") + " ")
	if !strings.Contains(lower, " &") && !strings.Contains(lower, "channels ") && (strings.Contains(lower, " ~* ") || strings.Contains(lower, " allkeys ")) {
		all = append(all, "&*")
	}
	all = append(all, Withheld...)
	for _, command := range Shown {
		if allows(words, command) {
			all = append(all, GrantOf(command))
		}
	}
	return all
}

// CaptureSelector returns a selector that restores CHANGES CREATE and CHANGES DROP, which Withheld
// revokes, for the same keys and databases as words. It returns nil if words allow neither.
func CaptureSelector(words ...string) []string {
	var grants []string
	if allows(words, []string{"changes", "create"}) {
		grants = append(grants, security.CreateCaptures)
	}
	if allows(words, []string{"changes", "drop"}) {
		grants = append(grants, security.DropCaptures)
	}
	if grants == nil {
		return nil
	}
	// Of the rules that an ACL may contain, only this one is invalid in a selector.
	words = slices.DeleteFunc(slices.Clone(words), func(w string) bool { return strings.EqualFold(w, "clearselectors") })
	return []string{"(" + strings.Join(slices.Concat(words, []string{"-@all", "resetchannels"}, grants), " ") + ")"}
}

// Allowed returns what a user of a database may do who has one rule.
func Allowed(rule string) []string { return permissions([]string{rule}) }

// permissions returns what a user may do who has several rules: whatever one of them allows.
func permissions(rules []string) (all []string) {
	configures := func(words []string) bool { return allows(words, []string{"config", "set"}) }
	mayConfigure := false
	for i, rule := range rules {
		words, selectors := parts(rule)
		mayConfigure = mayConfigure || configures(words) || slices.ContainsFunc(selectors, configures)
		if i == 0 {
			all = append(limited(words), CaptureSelector(words...)...)
		} else {
			selectors = append([][]string{words}, selectors...)
		}
		for _, one := range selectors {
			all = append(all, "("+strings.Join(limited(one), " ")+")")
			all = append(all, CaptureSelector(one...)...)
		}
	}
	if mayConfigure {
		all = append(all, security.LimitedConfigSet)
	}
	return all
}
