package backup

import (
	"slices"
	"strings"
)

// Before a restore changes the target server, it warns of the backup's function libraries (FUNCTION
// LOAD) that it will have to skip. Whether a library loads depends on the target's Lua engine, so
// the target is asked. No server has a dry run for FUNCTION LOAD. The check therefore sends the
// library with a last statement that fails: the server stores nothing, and its error shows whether
// it got that far.

// undefinedGlobal is the variable that the last statement reads. The error reply names it.
const undefinedGlobal = "quorate_restore_check"

// checkLibraries warns of the backup's libraries that the server will refuse.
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
		case !r.stops(err), r.skipsLibrary(name, err):
		default:
			return err
		}
	}
	return nil
}

// skipsLibrary reports whether err means that the server cannot load a library, and warns if so.
// One library must not keep a restore from bringing back the keys.
func (r *restoring) skipsLibrary(name string, err error) bool {
	if !refusedWith(err, "ERR Error ", "ERR Function ") {
		return false
	}
	if !slices.Contains(r.skippedLibraries, name) {
		r.skippedLibraries = append(r.skippedLibraries, name)
		r.show.warn("the function library %.80q is skipped, because the server cannot load it: %v; "+
			"correct it, and load it with FUNCTION LOAD", name, err)
	}
	return true
}
