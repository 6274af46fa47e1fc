package place

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
)

// maxNamed is the maximum number of bytes that Named reads.
const maxNamed = 64 << 10

// Named reads a backup location (a path or URL) from the first line of a file, which keeps its
// credentials off the command line. open reports whether other users can access the file.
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
