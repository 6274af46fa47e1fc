//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"time"
)

// diskBytes is the capacity of a disk. Its image is sparse.
const diskBytes = 4 << 30

// disk is an ext4 image that this process serves through FUSE, so that it can delay the flushes of
// a loop device. All other I/O queues behind a delayed flush.
//
// Unlike fsfreeze, this cannot outlive the benchmark: when this process exits, pending I/O fails.
// Only the node's mount namespace contains the ext4 mount, so the kernel releases it and the loop
// device when the node exits. If this process held the mount, it could deadlock while exiting, by
// waiting for its own FUSE replies.
type disk struct {
	path      string
	flushTime atomic.Int64
	served    chan error
}

// newDisk creates an image at path, and mounts the FUSE file over it.
func newDisk(path string) (*disk, error) {
	// With a journal, one fsync could flush the device twice.
	mkfs := exec.Command("mkfs.ext4", "-q", "-O", "^has_journal", path, fmt.Sprint(diskBytes>>10, "k"))
	if out, err := mkfs.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("mkfs.ext4: %w: %s", err, out)
	}
	image, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	fuse, err := mountFUSE(path)
	if err != nil {
		return nil, errors.Join(err, image.Close())
	}
	d := &disk{path: path, served: make(chan error, 1)}
	// Ends when close unmounts the file.
	go func() { d.served <- errors.Join(serveFUSE(fuse, image, d.flush), fuse.Close(), image.Close()) }()
	return d, nil
}

// command wraps a command so that it first mounts the disk on dir. The result must run in a mount
// namespace of its own.
func (d *disk) command(dir, program string, args []string) (string, []string) {
	const script = `mount -t ext4 -o loop,noinit_itable "$0" "$1" &&
		rmdir "$1/lost+found" && chmod 700 "$1" && shift && exec "$@"`
	return "/bin/sh", append([]string{"-c", script, d.path, dir, program}, args...)
}

// delay sets the duration of flushes, including one that is in progress.
func (d *disk) delay(t time.Duration) { d.flushTime.Store(int64(t)) }

// flush waits for the duration of a flush.
func (d *disk) flush() {
	for start := time.Now(); time.Since(start) < time.Duration(d.flushTime.Load()); {
		time.Sleep(10 * time.Millisecond)
	}
}

// close stops serving the image. The node must have exited.
func (d *disk) close() error {
	if err := syscall.Unmount(d.path, syscall.MNT_FORCE|syscall.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount %s: %w", d.path, err)
	}
	return <-d.served
}
