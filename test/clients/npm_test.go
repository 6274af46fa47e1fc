package clients

import (
	"context"
	"fmt"
	"os/exec"
	"testing"
	"time"
)

// nodeLibraries installs the clients for Node.js that people get today, and returns the directory in which programs find them.
func nodeLibraries(t *testing.T) (dir string, err error) {
	t.Helper()
	return npmInstall(t, "ioredis@6", "redis@6")
}

// npmInstall installs packages, and returns the directory in which programs find them.
func npmInstall(t *testing.T, packages ...string) (dir string, err error) {
	t.Helper()
	dir = t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	install := exec.CommandContext(ctx, "npm", append([]string{"install", "--no-audit", "--no-fund", "--fetch-retries", "1", "--fetch-retry-mintimeout", "1000", // else four minutes
		"--fetch-retry-maxtimeout", "2000", "--prefix", dir}, packages...)...)
	install.Dir = dir
	if out, err := install.CombinedOutput(); err != nil {
		return "", fmt.Errorf("npm install: %w\n%s", err, out)
	}
	return dir, nil
}
