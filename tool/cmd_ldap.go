package tool

import (
	"context"
	"fmt"
	"io"

	"github.com/quorate/quorate/tool/ldap"
)

// This file implements "quorate ldap test", which shows why a user cannot log in through LDAP. It
// tries the login with a server's settings, and prints the result of each step. See docs/ldap.md.

func testDirectory(f *call) action {
	from := access(f, "server")
	file := f.StringP("config", "c", "", "Read the settings from this configuration `file` instead of a running server")
	without := f.Bool("no-password", false, "Only look up the user's permissions, without prompting for a password")
	return func(ctx context.Context, words []string, out, progress io.Writer) error {
		if *file != "" && from.named() {
			return misused(f, "-c cannot be combined with an option that names a server")
		}
		source, err := openDirectory(ctx, *file, from)
		if err != nil {
			return fmt.Errorf("quorate ldap test: %w", err)
		}
		defer source.Close()
		password := ""
		if !*without {
			if password, err = askSecret(ctx, progress, "Password for "+words[0]+": "); err != nil {
				return fmt.Errorf("quorate ldap test: read the password: %w (pass --no-password to test without one)", err)
			}
		}
		if err := source.Test(ctx, words[0], password, out); err != nil {
			return fmt.Errorf("quorate ldap test: %w", err)
		}
		return nil
	}
}

func openDirectory(ctx context.Context, file string, from *accessFlags) (*ldap.Source, error) {
	if file != "" {
		return ldap.FromFile(file)
	}
	a, err := from.access(ctx)
	if err != nil {
		return nil, err
	}
	return ldap.FromServer(ctx, a)
}
