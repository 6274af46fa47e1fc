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

// errDamaged is wrapped by errors about corrupt or truncated files.
var errDamaged = errors.New("the file is damaged")

// damage wraps err in errDamaged, unless it is an I/O error of the backup location.
func damage(err error) error {
	if errors.As(err, new(*fs.PathError)) {
		return err
	}
	return fmt.Errorf("%w: %w", errDamaged, err)
}

// tooLarge is the error for data that would exceed the server's memory limit. It is returned before
// anything is changed.
type tooLarge struct {
	text         string
	needs, limit int64 // bytes
}

func (t tooLarge) Error() string { return t.text }

// ReasonOfRestore returns a machine-readable code for a failed restore. Except for
// unsupported-data, the codes are those of Redis Enterprise's imports.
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
	// These come from the backup location, because other files are read before the restore.
	case errors.Is(err, fs.ErrNotExist) || errors.As(err, new(*fs.PathError)):
		return "download-error"
	case errors.Is(err, errUnmovable) || errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, errDamaged):
		return "unsupported-data"
	case errors.As(err, new(*rdb.Error)) || errors.Is(err, errDamaged) || errors.Is(err, errManifest) || errors.Is(err, errDuplicateKey) || errors.Is(err, rdb.ErrChecksum):
		return "file-corrupted"
	}
	return "general-error"
}

// ReasonOfBackup returns Redis Enterprise's machine-readable code for a failed backup.
func ReasonOfBackup(err error) string {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return "no-permission"
	case errors.Is(err, fs.ErrNotExist) || errors.Is(err, errExists):
		return "wrong-file-path"
	}
	return "general-error"
}
