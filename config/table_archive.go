package config

import (
	"errors"
	"strings"
)

// Archive are the directives about the archive that a server keeps of its log; package archive/keep writes it.
type Archive struct {
	Place      string   // a URL, or a directory: see Settings.Path; "": there is none
	Recipients []string // of age, or files of them: see Settings.Path
	KeepDays   int64
}

// archiveTable lists them.
var archiveTable = []directive{
	{name: "quorate-archive", def: `""`, flags: needsHook,
		value: scalar[string]{at: func(s *Settings) *string { return &s.Archive.Place }, parse: openURL, format: asIs, file: Quote},
		doc: "Where the log of all shards goes all the time, so that the data can be restored as they were at any second: a directory, the same one for all nodes, a URL as for [backups](backup.md#places), or @FILE, whose first line has one with keys. " +
			"A place that can't be written, or has the archive of another server, is refused by `CONFIG SET`, and named in the log at a start. Empty: there is no archive. See [An archive](backup.md#an-archive)."},
	{name: "quorate-archive-recipient", def: `""`, flags: multi | quoted | needsHook,
		value: quotedWords{func(s *Settings) *[]string { return &s.Archive.Recipients }, anyNumber},
		doc: "The public keys for which the archive is encrypted, as for [backups](backup.md#encryption): age1..., or files of keys that exist on every node. The server needs no secret key. " +
			"A change starts new bases, and existing files stay as they are. Empty: files aren't encrypted."},
	{name: "quorate-archive-keep", def: "7", flags: needsHook,
		value: integer(0, 36500, func(s *Settings) *int64 { return &s.Archive.KeepDays }),
		doc:   "Days for which every moment can be restored from the archive. What only earlier ones need is deleted. 0: for ever."},
}

// openURL refuses a URL with a password: CONFIG GET and the log of a cluster would have it.
func openURL(arg string) (string, error) {
	if _, rest, isURL := strings.Cut(arg, "://"); isURL && !strings.HasPrefix(arg, "@") {
		if end := strings.IndexAny(rest, "/?"); end >= 0 {
			rest = rest[:end]
		}
		if at := strings.LastIndexByte(rest, '@'); at >= 0 && strings.Contains(rest[:at], ":") {
			return "", errors.New("others may read a password in this URL: @FILE names a file that has it in its first line")
		}
	}
	return arg, nil
}
