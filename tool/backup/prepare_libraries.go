package backup

import (
	"fmt"
	"strings"
)

// Whether a library loads depends on the target's Lua engine, so the target is asked. No server has
// a dry run for FUNCTION LOAD. The check therefore sends the library with a last statement that
// fails: the server stores nothing, and its error shows whether it got that far.

// undefinedGlobal is the variable that the last statement reads. The error reply names it.
const undefinedGlobal = "quorate_restore_check"

// checkLibraries returns an error if the server would refuse one of the backup's libraries.
func (r *restoring) checkLibraries(c *conn) (err error) {
	var kept map[string]string // The restore does not replace these libraries.
	if len(r.done.Contents.Libraries) > 0 && !r.o.Flush && !r.o.Replace {
		if kept, err = c.libraries(); err != nil {
			return err
		}
	}
	for _, code := range r.done.Contents.Libraries {
		name := libraryName(code)
		if other, exists := kept[name]; exists && other != code {
			continue
		}
		// The code may end with a return statement, so it gets a function. Line numbers stay the same.
		shebang, body, _ := strings.Cut(code, "\n")
		_, err := c.do("FUNCTION", "LOAD", "REPLACE", shebang+"\n(function(...) "+body+"\nend)() return "+undefinedGlobal+".x")
		switch {
		case err == nil, strings.Contains(err.Error(), undefinedGlobal):
		case refusedWith(err, "OOM") && r.o.Flush: // The flush frees memory.
		case refusedWith(err, "ERR Error "):
			return fmt.Errorf("the server cannot load the function library %.80q: %w; %s", name, err, loadFileAdvice)
		default:
			return err
		}
	}
	return nil
}
