package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/quorate/quorate/agekeys"
	"github.com/quorate/quorate/archive/moment"
	"github.com/quorate/quorate/fsm/rdb"
)

// errDamaged is wrapped by errors about files that aren't what they were, or not all of it.
var errDamaged = errors.New("the file is damaged")

// damage returns an error about a file's content, unless it is one of where the file is.
func damage(err error) error {
	if errors.As(err, new(*fs.PathError)) {
		return err
	}
	return fmt.Errorf("%w: %w", errDamaged, err)
}

// tooLarge is the error for keys that don't fit into a server's memory, before anything was changed.
type tooLarge struct {
	text         string
	needs, limit int64 // bytes
}

func (t tooLarge) Error() string { return t.text }

// ReasonOfRestore returns a word for programs about why a restore has failed. Except for
// unsupported-data, the words are those that Redis Enterprise has for imports.
func ReasonOfRestore(err error) string {
	var large tooLarge
	var refused refusal
	switch {
	case errors.As(err, &large):
		return fmt.Sprintf("file-larger-than-mem-limit:%d:%d", large.needs, large.limit)
	case errors.As(err, &refused) && (refused.code() == "OOM" || strings.Contains(refused.text, " OOM ")):
		return "out-of-memory"
	case errors.Is(err, errOverlap):
		return "general-error"
	case errors.As(err, &refused) || errors.Is(err, context.Canceled) || errors.Is(err, agekeys.ErrNoIdentity) || errors.Is(err, agekeys.ErrWrongIdentity):
		return "general-error"
	case errors.As(err, new(*moment.DamageError)) || errors.As(err, new(*moment.Gap)):
		return "file-corrupted"
	case errors.Is(err, fs.ErrNotExist) || errors.As(err, new(*fs.PathError)): // of a place: other files are read before
		return "download-error"
	case errors.Is(err, errUnmovable) || errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, errDamaged):
		return "unsupported-data"
	case errors.As(err, new(*rdb.Error)) || errors.Is(err, errDamaged) || errors.Is(err, errManifest) || errors.Is(err, errTwice) || errors.Is(err, rdb.ErrChecksum):
		return "file-corrupted"
	}
	return "general-error"
}

// ReasonOfBackup returns a word for programs about why a backup has failed: those that Redis Enterprise has.
func ReasonOfBackup(err error) string {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return "no-permission"
	case errors.Is(err, fs.ErrNotExist) || errors.Is(err, errExists):
		return "wrong-file-path"
	}
	return "general-error"
}
