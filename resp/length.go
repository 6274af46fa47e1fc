package resp

import (
	"bytes"
	"strconv"
)

// This file finds the boundaries of encoded RESP replies without decoding their values. The replies
// to a batch of commands share one buffer, so code that checks, replaces or merges single replies
// must first find where each one ends.

// HeadLen returns the length of the first line of a reply.
func HeadLen(b []byte) int { return bytes.IndexByte(b, '\n') + 1 }

// Len returns the length of the first reply in b, or 0 if it isn't
// complete. It reads what this server wrote, not what a client sent.
func Len(b []byte) int {
	pos := 0
	for left := int64(1); left > 0; left-- {
		if n := shortBulkLen(b[pos:]); n > 0 {
			pos += n
			continue
		}
		n := HeadLen(b[pos:])
		if n < 3 {
			return 0
		}
		kind, line := b[pos], b[pos+1:pos+n-2]
		pos += n
		switch kind {
		case '$', '=', '*', '%', '~', '>', '|':
		default:
			continue
		}
		size, err := strconv.ParseInt(string(line), 10, 64)
		if err != nil {
			return 0
		}
		size = max(size, 0)
		switch kind {
		case '$', '=':
			if string(line) == "-1" {
				continue
			}
			if int64(len(b)-pos) < size+2 {
				return 0
			}
			pos += int(size) + 2
		case '%':
			left += 2 * size
		case '|':
			left += 2*size + 1
		default:
			left += size
		}
	}
	return pos
}

// shortBulkLen is Len for a bulk string of less than a million bytes, and otherwise returns 0. Sessions
// check every reply, and most elements have this form.
func shortBulkLen(b []byte) int {
	if len(b) < emptyBulk || b[0] != '$' {
		return 0
	}
	size := 0
	for i, c := range b[1:min(len(b), 8)] {
		if c == '\r' && i > 0 && i+size+5 <= len(b) {
			return i + size + 5
		}
		if c < '0' || c > '9' {
			break
		}
		size = 10*size + int(c-'0')
	}
	return 0
}

// Split returns the replies in b as subslices of b. An incomplete reply at the end becomes the last
// element.
func Split(b []byte) (replies [][]byte) {
	for len(b) > 0 {
		n := Len(b)
		if n <= 0 {
			n = len(b)
		}
		replies, b = append(replies, b[:n:n]), b[n:]
	}
	return replies
}
