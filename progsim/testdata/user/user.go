// Package user has tests as a user would write them, most of which must fail. TestWhatUsersSee runs them.
package user

import "os"

// Append adds to a file, and never syncs it.
func Append(path, text string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err == nil {
		defer f.Close()
		_, err = f.WriteString(text)
	}
	return err
}
