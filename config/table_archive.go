package config

import (
	"errors"
	"net"
	"slices"
	"strings"
)

// Archive holds the directives for the log archive, which package archive/keep writes.
type Archive struct {
	Place      string   // A URL, @FILE or a directory (see Settings.Path). Empty disables archiving.
	Recipients []string // Public age keys, or files of them (see Settings.Path).
	KeepDays   int64
}

// archiveTable lists the directives for the log archive.
var archiveTable = []directive{
	{name: "quorate-archive", def: `""`, flags: needsHook,
		value: scalar[string]{at: func(s *Settings) *string { return &s.Archive.Place }, parse: parseLocation, format: asIs, file: Quote},
		doc: "The location of the [log archive](backup.md#an-archive). The server continuously copies " +
			"the log of every shard there, so that you can restore the data as of any second. If " +
			"empty, archiving is disabled.\n" +
			"The value is a directory that all nodes share, the URL of a [backup " +
			"location](backup.md#places), or `@FILE`. Use `@FILE` for a URL that contains " +
			"credentials, and put the URL on the first line of that file.\n" +
			"`CONFIG SET` rejects a location that is not writable or that contains another server's " +
			"archive. At startup, the server logs these problems instead."},
	{name: "quorate-archive-recipient", def: `""`, flags: multi | quoted | needsHook,
		value: quotedWords{func(s *Settings) *[]string { return &s.Archive.Recipients }, anyNumber},
		doc: "The public keys to which the log archive is [encrypted](backup.md#encryption), separated " +
			"by spaces. Each is an age key (`age1...`) or the path of a key file that exists on every " +
			"node. The server does not need the private keys. If empty, the archive is not encrypted.\n" +
			"Changing the keys starts new base snapshots. Existing files are not re-encrypted."},
	{name: "quorate-archive-keep", def: "7", flags: needsHook,
		value: integer(0, 36500, func(s *Settings) *int64 { return &s.Archive.KeepDays }),
		doc: "The retention period of the log archive, in days, up to 36500. You can restore to any " +
			"point within this period. Files that are needed only for earlier restore points are " +
			"deleted. 0 keeps all files."},
}

// parseLocation rejects a URL with a password, which would appear in CONFIG GET and the Raft log.
func parseLocation(arg string) (string, error) {
	if scheme, rest, isURL := strings.Cut(arg, "://"); isURL && !strings.HasPrefix(arg, "@") && hasPassword(scheme, rest) {
		return "", errors.New("the URL contains a password that other users could read: put the URL on the first line of a file and specify @FILE")
	}
	return arg, nil
}

// hasPassword reports whether the URL scheme://rest contains a password.
//
// It misses a password of digits followed by an unescaped slash: ftp://ann:123/abc@vault is also a
// valid URL with host ann and port 123, and package place reads it that way.
func hasPassword(scheme, rest string) bool {
	host, path := rest, ""
	if end := strings.IndexAny(rest, "/?"); end >= 0 {
		host, path = rest[:end], rest[end:]
	}
	if at := strings.LastIndexByte(host, '@'); at >= 0 && strings.Contains(host[:at], ":") {
		return true
	}
	// The start of a password with an unescaped slash looks like a port. Buckets have no ports.
	_, port, err := net.SplitHostPort(host)
	bucket := slices.Contains([]string{"s3", "az", "gs", "swift"}, strings.ToLower(scheme))
	return err == nil && strings.Contains(path, "@") && (bucket || strings.Trim(port, "0123456789") != "")
}
