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

// Severity is how bad an event is, with the words of Redis Enterprise.
type Severity string

// The severities, the least first.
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
	Severity Severity // of those that don't say another one
	Text     string   // what has happened; "": the event says it in a sentence
}

var types = map[string]Type{}

// declare adds a type, and returns its name: that is what events have.
func declare(name string, severity Severity, text string) string {
	if _, twice := types[name]; twice {
		panic("events: " + name + " is declared twice")
	}
	types[name] = Type{name, severity, text}
	return name
}

// Endings of the types of jobs, which begin with the name of the job.
const (
	Started   = "_started"
	Succeeded = "_succeeded"
	Failed    = "_failed"
	Cancelled = "_cancelled"
	Ended     = "_ended"
	Warned    = "_warning"
)

// Of returns a type by its name, and whether there is such a one. Others are of earlier or later releases.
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

// Names returns all types that are declared, in the order of the alphabet.
func Names() (all []string) {
	for name := range types {
		all = append(all, name)
	}
	slices.Sort(all)
	return all
}

// Say returns what people read of an event that says details, or "" if it says nothing more.
func (t Type) Say(details string) string {
	if t.Text == "" || details == "" {
		return t.Text + details
	}
	return t.Text + ": " + details
}

// Sentence returns what people read of an event by its text in the log: earlier releases have noted the details alone, such as a name.
func (t Type) Sentence(noted string) string {
	if strings.HasPrefix(noted, t.Text) {
		return noted
	}
	if former := formerTexts[t.Name]; former != "" && strings.HasPrefix(noted, former) {
		return t.Text + noted[len(former):]
	}
	return t.Say(noted)
}

// Line returns a text so that it is one line of a log or a mail, whatever it has: what can't be seen, or would end the line, is written as in Go's strings.
func Line(text string) string {
	if strings.IndexFunc(text, func(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }) < 0 {
		return text
	}
	quoted := strconv.Quote(text)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}

// alert is declare for a condition, whose events say in a sentence what holds, or doesn't any more.
func alert(name string) string {
	if _, declared := types[name]; declared {
		return name
	}
	return declare(name, Warning, "")
}
