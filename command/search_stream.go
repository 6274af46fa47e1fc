package command

import (
	"bytes"
	"slices"
	"strings"
)

// SearchSkipped is the warning for search commands in another server's replication stream or
// append-only files, if the feature level is too low to replay them.
const SearchSkipped = "skipping the other server's FT.* commands: create your search indexes again with FT.CREATE"

// InSearchModule reports whether a command that another server has logged belongs to its search
// module, and if so, whether skipping it can leave keys different. It also recognizes the module's
// internal forms, such as _FT.CREATE and FT._CREATEIFNX.
func InSearchModule(args [][]byte) (is, changesKeys bool) {
	const prefix = "FT."
	name := bytes.TrimPrefix(args[0], []byte("_"))
	if len(name) <= len(prefix) || !bytes.EqualFold(name[:len(prefix)], []byte(prefix)) {
		return false, false
	}
	has := func(option string) bool {
		return slices.ContainsFunc(args[min(2, len(args)):], func(arg []byte) bool {
			return strings.EqualFold(string(arg), option)
		})
	}
	switch upperText(string(name[len(prefix):])) {
	case "SUGADD", "SUGDEL": // These are data commands, which can be replayed.
		return false, false
	case "ADD", "SAFEADD", "DEL":
		return true, true
	case "DROPINDEX", "_DROPINDEXIFX":
		return true, has("DD")
	case "DROP", "_DROPIFX":
		return true, !has("KEEPDOCS") && !has("_FORCEKEEPDOCS")
	}
	return true, false
}
