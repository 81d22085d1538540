package resp

import "bytes"

// split appends the positions of the words of an inline command to args. A quoted word may contain spaces and, in
// double quotes, escapes such as \n or \x0a. Such words are unquoted in place.
func split(line []byte, args *[]span) error {
	if n := bytes.IndexByte(line, 0); n >= 0 {
		line = line[:n]
	}
	for i := 0; ; {
		for i < len(line) && isSpace(line[i]) {
			i++
		}
		if i == len(line) {
			return nil
		}
		begin, end := i, i
		quote := byte(0)
		for ; i < len(line); i++ {
			c := line[i]
			switch {
			case quote == 0 && (c == ' ' || c == '\t' || c == '\r'):
			case quote == 0 && (c == '"' || c == '\''):
				quote = c
				continue
			case quote != 0 && c == quote:
				if i+1 < len(line) && !isSpace(line[i+1]) {
					return errQuotes
				}
				quote = 0
				i++
			case quote == '"' && c == '\\' && i+1 < len(line):
				var n int
				line[end], n = escaped(line[i+1:])
				end, i = end+1, i+n
				continue
			case quote == '\'' && c == '\\' && i+1 < len(line) && line[i+1] == '\'':
				line[end] = '\''
				end, i = end+1, i+1
				continue
			default:
				line[end] = c
				end++
				continue
			}
			break
		}
		if quote != 0 {
			return errQuotes
		}
		*args = append(*args, span{begin, end})
	}
}

const errQuotes = Error("unbalanced quotes in request")

func isSpace(c byte) bool { return c == ' ' || (c >= '\t' && c <= '\r') }

// escaped decodes the escape after a backslash, and returns its length.
func escaped(rest []byte) (byte, int) {
	if rest[0] == 'x' && len(rest) >= 3 {
		high, ok1 := hex(rest[1])
		low, ok2 := hex(rest[2])
		if ok1 && ok2 {
			return high<<4 | low, 3
		}
	}
	if i := bytes.IndexByte([]byte("nrtba"), rest[0]); i >= 0 {
		return "\n\r\t\b\a"[i], 1
	}
	return rest[0], 1
}

func hex(c byte) (byte, bool) {
	if c >= '0' && c <= '9' {
		return c - '0', true
	}
	c |= 0x20 // lower case
	return c - 'a' + 10, c >= 'a' && c <= 'f'
}
