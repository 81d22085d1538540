//go:build !unix

package powerloss

func (f *File) unlinked() bool { return false }
