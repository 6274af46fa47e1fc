package simulation

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// copyFiles copies a directory with its permissions. Unlike os.CopyFS, it does not store the zeros
// of which log segments mostly consist.
func copyFiles(to, from string) error {
	buffer := make([]byte, 64<<10)
	return fs.WalkDir(os.DirFS(from), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		if d.IsDir() {
			return os.MkdirAll(filepath.Join(to, name), info.Mode().Perm())
		}
		return copyFile(filepath.Join(to, name), filepath.Join(from, name), info, buffer)
	})
}

func copyFile(to, from string, info fs.FileInfo, buffer []byte) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, info.Mode().Perm())
	if err != nil {
		return err
	}
	err = target.Truncate(info.Size())
	for at := int64(0); at < info.Size() && err == nil; at += int64(len(buffer)) {
		chunk := buffer[:min(int64(len(buffer)), info.Size()-at)]
		if _, err = io.ReadFull(source, chunk); err == nil && bytes.Count(chunk, []byte{0}) < len(chunk) {
			_, err = target.WriteAt(chunk, at)
		}
	}
	return errors.Join(err, target.Close())
}
