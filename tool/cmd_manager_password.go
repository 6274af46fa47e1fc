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

// readPassword reads a password of somebody or something. At a terminal a new one is asked for twice, as nobody sees what is typed. An empty line is
// none: it comes from a variable that isn't set, or from a slip, and would open what it has to protect.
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
	case !utf8.ValidString(password): // JSON has no other characters, and would replace them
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
