package resp

import (
	"bytes"
	"strconv"
)

// Downgrade converts b, a RESP3 reply from a Writer, to RESP2 and appends it to dst. It converts
// each type without knowing the command, so the result can differ from the command's own RESP2
// reply: an array of pairs is not flattened, and every null becomes a null bulk string.
func Downgrade(dst, b []byte) []byte {
	for len(b) > 0 {
		line, rest, _ := bytes.Cut(b, []byte("\r\n"))
		if len(line) == 0 {
			return dst
		}
		text := line[1:]
		switch line[0] {
		case '_':
			dst = append(dst, "$-1\r\n"...)
		case '#':
			dst = append(dst, ":0\r\n"...)
			if string(text) == "t" {
				dst[len(dst)-3] = '1'
			}
		case ',', '(':
			dst = appendBulk(dst, text)
		case '%', '~', '>':
			n, err := strconv.Atoi(string(text))
			if err != nil {
				return dst
			}
			if line[0] == '%' {
				n *= 2
			}
			dst = append(strconv.AppendInt(append(dst, '*'), int64(n), 10), '\r', '\n')
		case '$', '=', '!':
			n, err := strconv.Atoi(string(text))
			if err != nil || n < 0 || n+2 > len(rest) {
				return append(append(dst, line...), '\r', '\n') // a null
			}
			body := rest[:n]
			rest = rest[n+2:]
			if line[0] == '=' && n >= 4 {
				body = body[4:] // without its format
			}
			dst = appendBulk(dst, body)
		default:
			dst = append(append(dst, line...), '\r', '\n')
		}
		b = rest
	}
	return dst
}

func appendBulk(dst, b []byte) []byte {
	dst = append(strconv.AppendInt(append(dst, '$'), int64(len(b)), 10), '\r', '\n')
	return append(append(dst, b...), '\r', '\n')
}
