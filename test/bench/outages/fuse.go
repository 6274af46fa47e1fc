//go:build linux

package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"syscall"
)

// Opcodes and sizes of the FUSE protocol, version 7.31. Source: linux/fuse.h.
const (
	fuseForget      = 2
	fuseGetattr     = 3
	fuseOpen        = 14
	fuseRead        = 15
	fuseWrite       = 16
	fuseFsync       = 20
	fuseInit        = 26
	fuseInterrupt   = 36
	fuseBatchForget = 42

	fuseInHeaderBytes  = 40
	fuseOutHeaderBytes = 16
	fuseWriteInBytes   = 40
	fuseMaxWriteBytes  = 128 << 10
)

var native = binary.NativeEndian

// mountFUSE mounts a file system that consists of one file, and returns its connection.
func mountFUSE(path string) (*os.File, error) {
	// os.OpenFile would poll the device, which fails before it is mounted.
	fd, err := syscall.Open("/dev/fuse", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/fuse: %w", err)
	}
	settings := fmt.Sprintf("fd=%d,rootmode=%o,user_id=0,group_id=0", fd, syscall.S_IFREG)
	if err := syscall.Mount("outages", path, "fuse", 0, settings); err != nil {
		return nil, errors.Join(fmt.Errorf("mount %s: %w", path, err), syscall.Close(fd))
	}
	return os.NewFile(uintptr(fd), "/dev/fuse"), nil
}

// serveFUSE serves image until it is unmounted, and calls flush for each fsync.
func serveFUSE(conn, image *os.File, flush func()) error {
	buffer := make([]byte, 2*fuseMaxWriteBytes)
	for {
		n, err := conn.Read(buffer)
		if err == nil {
			err = answerFUSE(conn, image, flush, buffer[:n])
		}
		switch {
		case errors.Is(err, syscall.ENODEV):
			return nil
		case err != nil && !errors.Is(err, syscall.ENOENT): // ENOENT: the request was aborted.
			return err
		}
	}
}

// answerFUSE handles one request.
func answerFUSE(conn, image *os.File, flush func(), request []byte) (err error) {
	var out []byte
	var status int32
	switch in := request[fuseInHeaderBytes:]; native.Uint32(request[4:]) {
	case fuseInit:
		out = make([]byte, 64) // fuse_init_out: major, minor, max_write
		native.PutUint32(out, 7)
		native.PutUint32(out[4:], 31)
		native.PutUint32(out[20:], fuseMaxWriteBytes)
	case fuseGetattr:
		out = make([]byte, 104) // fuse_attr_out: size, mode, nlink
		native.PutUint64(out[24:], diskBytes)
		native.PutUint32(out[76:], syscall.S_IFREG|0o600)
		native.PutUint32(out[80:], 1)
	case fuseOpen:
		out = make([]byte, 16) // fuse_open_out: FOPEN_DIRECT_IO
		native.PutUint32(out[8:], 1)
	case fuseRead:
		offset := min(native.Uint64(in[8:]), diskBytes)
		out = make([]byte, min(uint64(native.Uint32(in[16:])), diskBytes-offset))
		_, err = image.ReadAt(out, int64(offset))
	case fuseWrite:
		out = make([]byte, 8) // fuse_write_out: size
		copy(out, in[16:20])
		_, err = image.WriteAt(in[fuseWriteInBytes:], int64(native.Uint64(in[8:])))
	case fuseFsync:
		flush()
	case fuseForget, fuseBatchForget, fuseInterrupt:
		return nil // The kernel expects no reply.
	default:
		status = -int32(syscall.ENOSYS)
	}
	if err != nil {
		return err
	}
	reply := native.AppendUint32(nil, uint32(fuseOutHeaderBytes+len(out)))
	reply = native.AppendUint32(reply, uint32(status))
	reply = append(reply, request[8:16]...) // the request's ID
	_, err = conn.Write(append(reply, out...))
	return err
}
