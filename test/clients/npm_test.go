package clients

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
)

// npmPackages lists the sets of packages that tests use, at the versions that people get today.
var npmPackages = map[string][]string{
	"clients": {"ioredis@6", "redis@6"},
	"queues":  {"ioredis@6", "bullmq@6", "rsmq@0.12", "bee-queue@2", "redis-semaphore@6", "rate-limiter-flexible@11"},
}

// installedEnv precedes the name of a set in the environment variable that holds its directory.
const installedEnv = "QUORATE_TEST_NPM_"

// prepare builds the server and installs the packages. It runs before the tests enter their network
// namespace, from which no registry is reachable.
func prepare() ([]string, error) {
	flag.Parse()
	env, err := harness.Prepare()
	for set := range npmPackages {
		if set == "queues" && !*longRuns {
			continue
		}
		if dir, err := npmInstall(context.Background(), set); err != nil {
			fmt.Fprintln(os.Stderr, err) // The tests that need the set are skipped.
		} else {
			env = append(env, installedEnv+set+"="+dir)
		}
	}
	if *longRuns {
		if dir, err := condaInstall(context.Background()); err != nil {
			fmt.Fprintln(os.Stderr, err) // TestWorkers is skipped.
		} else {
			env = append(env, pythonEnv+"="+dir)
		}
	}
	return env, err
}

// nodeLibraries returns the directory in which programs find the clients for Node.js.
func nodeLibraries(t *testing.T) (dir string, err error) { return npmInstall(t.Context(), "clients") }

// npmInstall installs a set of packages unless prepare has done so, and returns its directory.
func npmInstall(ctx context.Context, set string) (dir string, err error) {
	if dir = os.Getenv(installedEnv + set); dir != "" {
		return dir, nil
	}
	if dir, err = os.UserCacheDir(); err != nil {
		return "", err
	}
	dir = filepath.Join(dir, "quorate-test", "npm-"+set)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, 4*time.Minute)
	defer cancel()
	install := exec.CommandContext(ctx, "npm", append([]string{"install", "--no-audit", "--no-fund", "--fetch-retries", "1", "--fetch-retry-mintimeout", "1000", // else four minutes
		"--fetch-retry-maxtimeout", "2000", "--prefix", dir}, npmPackages[set]...)...)
	install.Dir = dir
	if out, err := install.CombinedOutput(); err != nil {
		return "", fmt.Errorf("npm install: %w\n%s", err, out)
	}
	return dir, nil
}
