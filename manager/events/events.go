// Package events declares the event types of a cluster. Each [Type] defines the severity and
// message that the event log, the machine's journal, the API and the command line all use.
//
// An event is a type name and a sentence, which is composed when the event occurs and never
// changes. A Go struct for each type would fit poorly: the log keeps events for years, older
// managers must read those of newer ones, and most events carry only a name.
package events

import (
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Severity is the severity of an event, as Redis Enterprise names it.
type Severity string

// The severities, in ascending order.
const (
	Debug    Severity = "DEBUG"
	Info     Severity = "INFO"
	Warning  Severity = "WARNING"
	Error    Severity = "ERROR"
	Critical Severity = "CRITICAL"
)

// Type is what all events of a kind have in common.
type Type struct {
	Name     string
	Severity Severity // the default; an event can override it
	Text     string   // the start of the message; empty if each event supplies the whole message
}

var types = map[string]Type{}

// declare registers a type and returns its name, by which events refer to it.
func declare(name string, severity Severity, text string) string {
	if _, twice := types[name]; twice {
		panic("events: " + name + " is declared twice")
	}
	types[name] = Type{name, severity, text}
	return name
}

// The type of a job's event is the job's name followed by one of these suffixes.
const (
	Started   = "_started"
	Succeeded = "_succeeded"
	Failed    = "_failed"
	Cancelled = "_cancelled"
	Ended     = "_ended"
	Warned    = "_warning"
)

// Of looks up a type by name, and reports whether it is known. Unknown types come from other
// releases, and get the severity Info.
func Of(name string) (Type, bool) {
	if t, known := types[name]; known {
		return t, true
	}
	t := Type{Name: name, Severity: Info}
	at := strings.LastIndexByte(name, '_')
	if at < 1 || !slices.Contains([]string{Started, Succeeded, Failed, Cancelled, Ended, Warned}, name[at:]) {
		return t, false
	}
	switch name[at:] {
	case Failed:
		t.Severity = Error
	case Warned:
		t.Severity = Warning
	}
	return t, true
}

// Names returns the sorted names of all declared types.
func Names() (all []string) {
	for name := range types {
		all = append(all, name)
	}
	slices.Sort(all)
	return all
}

// Say returns an event's message: the type's text, followed by details if there are any.
func (t Type) Say(details string) string {
	if t.Text == "" || details == "" {
		return t.Text + details
	}
	return t.Text + ": " + details
}

// Sentence returns the message to display for an event's stored text. Earlier releases stored a
// different wording, or only the details, such as a name.
func (t Type) Sentence(noted string) string {
	if strings.HasPrefix(noted, t.Text) {
		return noted
	}
	if former := formerTexts[t.Name]; former != "" && strings.HasPrefix(noted, former) {
		return t.Text + noted[len(former):]
	}
	return t.Say(noted)
}

// Line makes text safe for a single line of a log or an email. It escapes line breaks and other
// unprintable characters as in a Go string literal.
func Line(text string) string {
	if strings.IndexFunc(text, func(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }) < 0 {
		return text
	}
	quoted := strconv.Quote(text)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}

// alert declares the event type of an alert, unless it already exists. The type has no text,
// because each event describes the condition that was raised or cleared.
func alert(name string) string {
	if _, declared := types[name]; declared {
		return name
	}
	return declare(name, Warning, "")
}
