package script

import "strings"

// NamesQuery reports whether a script's text contains the string literal "PUBSUB" or "COMMAND", in
// any case and with either kind of quotes. Such a script may ask about the server.
func NamesQuery(text string) bool {
	for {
		at := strings.IndexAny(text, `'"`)
		if at < 0 {
			return false
		}
		quote := text[at]
		text = text[at+1:]
		for _, name := range [...]string{"pubsub", "command"} {
			if len(text) > len(name) && text[len(name)] == quote && strings.EqualFold(text[:len(name)], name) {
				return true
			}
		}
	}
}
