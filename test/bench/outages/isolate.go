//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
)

const (
	// scratch is a private tmpfs for all files. It is /run because ip records namespaces there.
	scratch = "/run"
	// isolatedEnv marks the process that isolate has started.
	isolatedEnv = "QUORATE_BENCH_ISOLATED"
)

// isolate starts this program again as the init process of new PID, mount and network namespaces,
// and calls f there. However either process ends, the kernel then kills all nodes and removes their
// links, mounts and files. No signal handler is needed.
func isolate(o options, f func(context.Context, options) error) error {
	if os.Getpid() == 1 && os.Getenv(isolatedEnv) != "" {
		err := errors.Join(syscall.Mount("proc", "/proc", "proc", 0, ""),
			syscall.Mount("tmpfs", scratch, "tmpfs", 0, ""))
		if err != nil {
			return fmt.Errorf("mount private file systems: %w", err)
		}
		return f(context.Background(), o)
	}
	if err := os.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin"); err != nil {
		return err
	}
	if err := checkRequirements(o); err != nil {
		return err
	}
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), isolatedEnv+"=yes", "TMPDIR="+scratch)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWPID,
		Unshareflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET,
		Pdeathsig:    syscall.SIGKILL,
	}
	runtime.LockOSThread() // Pdeathsig is tied to this thread.
	defer runtime.UnlockOSThread()
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("create namespaces: %w: a container must be privileged", err)
	}
	return cmd.Wait()
}

// checkRequirements returns an error if a selected row or system cannot run on this machine.
func checkRequirements(o options) error {
	if os.Geteuid() != 0 {
		return fmt.Errorf("cannot inject faults as user %d: run the benchmark as root", os.Geteuid())
	}
	for _, s := range o.systems {
		if _, err := s.binary(); err != nil {
			return fmt.Errorf("find %s: %w, or omit it with -systems", s.name, err)
		}
	}
	tools := []string{"ip", "tc", "nft", "mount"}
	for _, f := range o.faults {
		if !f.disks {
			continue
		}
		tools = append(tools, "mkfs.ext4")
		for _, device := range []string{"/dev/fuse", "/dev/loop-control"} {
			if _, err := os.Stat(device); err != nil {
				return fmt.Errorf("%w: load its kernel module, or omit %s with -rows", err, f.name)
			}
		}
	}
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("%w: install iproute2, nftables, util-linux and e2fsprogs", err)
		}
	}
	return nil
}
