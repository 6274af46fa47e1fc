package users

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/security"
)

// This file translates ACLs into the rules that databases receive. ACLs govern access to data.
// Server administration is reserved for the manager: it would undo a user's changes, or could lose
// control of the database through them. Each user thus gets what the ACLs allow, minus Withheld.

// Withheld revokes the administrative commands, and MIGRATE, which connects to an address that the
// client chooses. From behind the firewall, it could reach the system database.
var Withheld = []string{"-@admin", "-migrate"}

// Shown lists the diagnostic commands that are exempt from Withheld if the user's ACL allows them.
// Each has sample arguments that make it a valid call.
var Shown = [][]string{
	{"client", "list"}, {"client", "kill", "id", "1"}, {"client", "no-evict", "on"}, {"config", "get", "maxmemory"}, {"lastsave"},
	{"latency", "latest"}, {"latency", "history", "command"}, {"latency", "graph", "command"}, {"latency", "doctor"}, {"latency", "reset"}, {"latency", "histogram"},
	{"monitor"}, {"slowlog", "get"}, {"slowlog", "len"}, {"slowlog", "reset"},
}

// GrantOf returns the ACL rule that allows a command in Shown, such as "+client|list".
func GrantOf(command []string) string { return "+" + strings.Join(command[:min(2, len(command))], "|") }

// categories are the ACL categories of every command that is passed to allows. otherCategories
// lists each command's additional ones.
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

// splitRule splits a rule into its top-level words and its selectors, without their parentheses.
// It applies and omits clearselectors, which would be invalid if the words became a selector.
func splitRule(rule string) (words []string, selectors [][]string) {
	var inside []string
	open := false
	for word := range strings.FieldsSeq(rule) {
		begins := !open && word[0] == '('
		if begins {
			open, inside, word = true, nil, word[1:]
		}
		if !open && strings.EqualFold(word, "clearselectors") {
			selectors = nil
			continue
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

// limited applies Withheld to a rule or selector, and restores the commands in Shown that it
// allowed. Redis grants no Pub/Sub channels by default, so limited also grants all channels if the
// rule covers all keys and does not mention channels.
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

// Allowed returns the ACL SETUSER arguments for the permissions of a user with one rule.
func Allowed(rule string) []string { return permissions([]string{rule}) }

// permissions returns the ACL SETUSER arguments for the union of several rules. The first rule
// becomes the root permissions, and the others become selectors.
func permissions(rules []string) (all []string) {
	configures := func(words []string) bool { return allows(words, []string{"config", "set"}) }
	mayConfigure := false
	for i, rule := range rules {
		words, selectors := splitRule(rule)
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
