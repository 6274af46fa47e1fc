package shebang

import "strings"

// Engine is the only engine that a library may name.
const Engine = "LUA"

// BadName is the error message for a name that ValidName rejects.
const BadName = "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"

// Script parses the optional first line of a script. skip is its length without the line break, so
// that the remaining lines keep their numbers. problem is Redis's error message, without a code.
func Script(body string) (flags Flags, skip int, problem string) {
	if !strings.HasPrefix(body, "#!") {
		return Compat, 0, ""
	}
	line, _, ok := strings.Cut(body, "\n")
	if !ok || strings.Contains(line, "\x00") {
		return 0, 0, "Invalid script shebang"
	}
	parts, ok := splitArgs(line)
	if !ok || len(parts) == 0 {
		return 0, 0, "Invalid engine in script shebang"
	}
	if parts[0] != "#!lua" {
		return 0, 0, "Unexpected engine in script shebang: " + parts[0]
	}
	for _, p := range parts[1:] {
		list, ok := strings.CutPrefix(p, "flags=")
		if !ok {
			return 0, 0, "Unknown lua shebang option: " + p
		}
		if list == "" {
			continue
		}
		for name := range strings.SplitSeq(list, ",") {
			flag, ok := FlagNamed(name)
			if !ok {
				return 0, 0, "Unexpected flag in script shebang: " + name
			}
			flags |= flag
		}
	}
	return flags, len(line), ""
}

// Library parses the first line of a function library. The results are like those of Script.
func Library(code string) (name string, skip int, problem string) {
	if !strings.HasPrefix(code, "#!") {
		return "", 0, "Missing library metadata"
	}
	line, _, complete := strings.Cut(code, "\n")
	parts, ok := splitArgs(line)
	if !complete || strings.Contains(line, "\x00") || !ok || len(parts) == 0 {
		return "", 0, "Invalid library metadata"
	}
	for i, p := range parts[1:] {
		if len(p) < 5 || !strings.EqualFold(p[:5], "name=") {
			return "", 0, "Invalid metadata value given: " + p
		}
		if i > 0 {
			return "", 0, "Invalid metadata value, name argument was given multiple times"
		}
		name = p[5:]
	}
	switch engine := parts[0][2:]; {
	case len(parts) == 1:
		problem = "Library name was not given"
	case !ValidName(name):
		problem = BadName
	case !strings.EqualFold(engine, Engine):
		problem = "Engine '" + engine + "' not found"
	}
	return name, len(line), problem
}

// ValidName reports whether a library or function may have the name.
func ValidName(name string) bool {
	for _, c := range []byte(name) {
		if c != '_' && (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') {
			return false
		}
	}
	return name != ""
}
