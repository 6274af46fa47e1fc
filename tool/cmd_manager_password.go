package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf8"

	"golang.org/x/term"
)

// errNoPassword is returned for an empty line.
var errNoPassword = errors.New("the password is empty, so nothing was changed")

// readPassword reads the password for whose. On a terminal, a new (fresh) password must be typed
// twice. An empty password is rejected: it usually comes from an unset variable or a typing error,
// and would disable authentication.
func readPassword(ctx context.Context, progress io.Writer, whose string, fresh bool) (string, error) {
	kind := "Password for "
	if fresh {
		kind = "New password for "
	}
	password, err := askSecret(ctx, progress, kind+whose+": ")
	switch {
	case err != nil:
		return "", fmt.Errorf("read the password: %w", err)
	case password == "":
		return "", errNoPassword
	case !utf8.ValidString(password): // JSON encoding would replace the invalid bytes.
		return "", errors.New("the password is not valid UTF-8, so nothing was changed")
	}
	if fresh && term.IsTerminal(int(os.Stdin.Fd())) {
		again, err := askSecret(ctx, progress, "Repeat the password: ")
		if err != nil {
			return "", fmt.Errorf("read the password: %w", err)
		}
		if again != password {
			return "", errors.New("the passwords do not match, so nothing was changed")
		}
	}
	return password, nil
}
