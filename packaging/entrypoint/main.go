// Entrypoint is docker-entrypoint.sh of the container image: it begins a container as that of the images of Redis and Valkey does.
//
//	docker run IMAGE --appendonly yes            a server with options
//	docker run IMAGE /etc/redis.conf             a server with a file
//	docker run IMAGE redis-cli -h other          a program of the image
//	docker run IMAGE cluster status              a command of quorate
//
// "-v ./data:/data" has Docker make a directory that belongs to root. The images of Redis run as root first, give the directory to their own user,
// and go on as that one. Here the image's user is that one from the beginning, because files and charts rely on it that take all capabilities from
// the container, or refuse to run what begins as root. So this program alone is root's, by its mode: it takes over what its user may not write to in
// /data, and in no other place, and gives that right back before anything else runs. Where a container may not gain rights
// (no-new-privileges) it does nothing, and whoever runs the container gives the directory away: docs/containers.md.
package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// data is where a container's server has its files, and redis who runs it.
const (
	data  = "/data"
	redis = 999
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "docker-entrypoint.sh:", err)
		os.Exit(1)
	}
}

// run becomes what the arguments name.
func run(words []string) error {
	words = command(words, func(word string) bool { _, err := exec.LookPath(word); return err == nil })
	server := isServer(words[0])
	if server {
		words = append(words, strings.Fields(os.Getenv("VALKEY_EXTRA_FLAGS"))...)
	}
	user, group := os.Getuid(), os.Getgid()
	if user == 0 && server && os.Getenv("SKIP_DROP_PRIVS") == "" {
		user, group = redis, redis
	}
	if os.Geteuid() == 0 && user != 0 && os.Getenv("SKIP_FIX_PERMS") == "" {
		takeOver(data, user, group, server)
	}
	if err := become(user, group); err != nil {
		return err
	}
	program, err := exec.LookPath(words[0])
	if err != nil {
		return err
	}
	return fmt.Errorf("%s: %w", program, syscall.Exec(program, words, os.Environ()))
}

// command returns the program that the words of "docker run IMAGE ..." stand for, and its arguments.
func command(words []string, there func(program string) bool) []string {
	switch {
	case len(words) == 0 || strings.HasPrefix(words[0], "-") || strings.HasSuffix(words[0], ".conf"):
		return append([]string{"redis-server"}, words...)
	case !there(words[0]):
		return append([]string{"quorate"}, words...)
	}
	return slices.Clone(words)
}

func isServer(program string) bool {
	return slices.Contains([]string{"redis-server", "valkey-server", "redis-sentinel", "valkey-sentinel", "quorate"}, filepath.Base(program))
}

// takeOver gives a user what he may not use in a directory. For a server that is every file, such as a dump.rdb that root has copied there. What else
// runs, such as a shell that starts a server later, gets an empty directory of root's only: so Docker makes them, and others have files of somebody.
func takeOver(dir string, user, group int, server bool) {
	if !server {
		files, err := os.ReadDir(dir)
		if info, bad := os.Lstat(dir); err != nil || bad != nil || len(files) > 0 || owner(info) != 0 {
			return
		}
	}
	// Whoever changes the directory meanwhile can't have this give away a file outside of it.
	root, err := os.OpenRoot(dir)
	if err != nil {
		return
	}
	defer root.Close()
	// What can't be given away, as in a volume that may only be read, is left to the server: it says what it needs.
	_ = fs.WalkDir(root.FS(), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		if info, err := entry.Info(); err == nil && entry.Type()&fs.ModeSymlink == 0 && !usable(info, user, group) {
			_ = root.Lchown(path, user, group)
		}
		return nil
	})
}

func owner(info fs.FileInfo) int {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(s.Uid)
	}
	return -1
}

// usable reports whether a user may read and write a file, or everything in a directory.
func usable(info fs.FileInfo, user, group int) bool {
	s, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return true
	}
	needed := fs.FileMode(6)
	if info.IsDir() {
		needed = 7
	}
	switch {
	case int(s.Uid) == user:
		return true // the mode is his own affair
	case int(s.Gid) == group:
		return info.Mode().Perm()>>3&needed == needed
	}
	return info.Mode().Perm()&needed == needed
}

// become gives up all rights but those of a user, for good.
func become(user, group int) error {
	if os.Getuid() == 0 && user != 0 {
		if err := syscall.Setgroups(nil); err != nil {
			return fmt.Errorf("drop root's supplementary groups: %w", err)
		}
	}
	if err := errors.Join(syscall.Setresgid(group, group, group), syscall.Setresuid(user, user, user)); err != nil {
		return fmt.Errorf("switch to user %d: %w", user, err)
	}
	return nil
}
