// Entrypoint is the container image's docker-entrypoint.sh. It accepts the same arguments as the
// entrypoints of the Redis and Valkey images:
//
//	docker run IMAGE --appendonly yes            a server with options
//	docker run IMAGE /etc/redis.conf             a server with a configuration file
//	docker run IMAGE redis-cli -h other          a program in the image
//	docker run IMAGE cluster status              a quorate subcommand
//
// With "-v ./data:/data", Docker creates a directory owned by root. The Redis images start as root,
// chown it, and then switch users. This image starts as the unprivileged user, because many
// manifests and Helm charts drop all capabilities or refuse to run as root. Instead, this program
// is setuid root. It changes the owner of the files under /data that the user cannot write, and
// drops its privileges before it runs anything else.
//
// With no-new-privileges, setuid has no effect, and the operator must chown the directory. See
// docs/containers.md.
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

// data is the server's data directory, and redis is the UID and GID of the image's user.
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

// run replaces this process with the program that the arguments select.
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
		fixOwnership(data, user, group, server)
	}
	if err := dropPrivileges(user, group); err != nil {
		return err
	}
	program, err := exec.LookPath(words[0])
	if err != nil {
		return err
	}
	return fmt.Errorf("%s: %w", program, syscall.Exec(program, words, os.Environ()))
}

// command translates the arguments of "docker run IMAGE ..." into a command line. there reports
// whether a program is installed.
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

// fixOwnership makes user the owner of the files in dir that it cannot use. For a server, this
// covers every file, such as a dump.rdb that root has copied there. For other programs, such as a
// shell that starts a server later, it covers only an empty directory owned by root, as Docker
// creates it. Any other directory may hold someone else's files.
func fixOwnership(dir string, user, group int, server bool) {
	if !server {
		files, err := os.ReadDir(dir)
		if info, bad := os.Lstat(dir); err != nil || bad != nil || len(files) > 0 || owner(info) != 0 {
			return
		}
	}
	// os.Root prevents a concurrent change from redirecting the chown to a file outside dir.
	root, err := os.OpenRoot(dir)
	if err != nil {
		return
	}
	defer root.Close()
	// Errors, as on a read-only volume, are ignored. The server reports any access that it lacks.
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

// usable reports whether the user owns a file, or may read and write it. A directory must also be
// searchable.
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
		return true // The owner can change the mode.
	case int(s.Gid) == group:
		return info.Mode().Perm()>>3&needed == needed
	}
	return info.Mode().Perm()&needed == needed
}

// dropPrivileges permanently switches to the given user and group.
func dropPrivileges(user, group int) error {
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
