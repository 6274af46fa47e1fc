package report

import (
	"fmt"
	"strings"
	"time"
)

// This file is the manager's fallback for learning the result of a backup, restore or verification
// that it has started. The tool normally saves its result as JSON. If it was killed, or is of an
// earlier release, only its printed output is available.

// fromText builds a result from the lines that the tools of release 0.7.0 and earlier print.
func fromText(output, log string) *Result {
	r := &Result{}
	for line := range strings.Lines(log) {
		if text, ok := Warning(line); ok {
			r.Warn(text)
		}
	}
	var backup Backup
	var restore Restore
	for line := range strings.SplitSeq(output, "\n") {
		scan := func(format string, to ...any) bool {
			_, err := fmt.Sscanf(line, format, to...)
			return err == nil
		}
		switch label, value, _ := strings.Cut(line, ": "); {
		case label == "reason":
			r.Reason = value
		case label == "data as of":
			r.AsOf, _ = time.Parse("2006-01-02 15:04:05 UTC", value) // Zero means unknown.
		case label != "backup took" && strings.HasPrefix(line, "backup "):
			backup.Location, r.Backup = strings.TrimPrefix(line, "backup "), &backup
		case scan("restored %d of %d keys", &restore.Restored, &restore.Keys):
			r.Restore = &restore
		case scan("keys: %d, of which %d", &backup.Keys, &backup.Expires), scan("size: %d", &backup.Bytes):
		}
	}
	return r
}
