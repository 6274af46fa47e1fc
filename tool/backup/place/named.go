package place

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
)

// maxNamed bounds what is read as the name of a place.
const maxNamed = 64 << 10

// Named returns the path or URL in the first line of a file, where others don't see its keys. open says that they may all the same.
func Named(file string) (text string, open bool, err error) {
	f, err := os.Open(file)
	if err != nil {
		return "", false, err
	}
	defer f.Close()
	info, err := f.Stat()
	open = err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o077 != 0
	line, err := bufio.NewReader(io.LimitReader(f, maxNamed)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", open, err
	}
	if line = strings.TrimSpace(line); line == "" {
		return "", open, fmt.Errorf("the first line of %s contains no backup location", file)
	}
	return line, open, nil
}
