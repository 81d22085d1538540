#!/bin/sh
# In a bbolt transaction that has deleted keys, a backward iteration can stop in the middle of the bucket without an
# error. Prev mistakes a page that the deletes have emptied for the start of the bucket, whereas Next skips such a page.
# The documentation warns about cursors created before a change, but this cursor is created after it. This affects code
# that deletes a range and then looks for the greatest key below it before committing. After the commit, Prev works.
#
# Seen with go.etcd.io/bbolt v1.5.1 and go1.26.8 on linux/amd64; the output was:
#
#   1000 keys, 0400 to 0599 deleted, not committed
#   Next, from the first: 800 keys, the last is 0999
#   Prev, from the last: 400 keys, the last is 0600
#   committed
#   Prev, from the last: 800 keys, the last is 0000
#
# Exits with 0 if the behavior is unchanged. Needs go and the network. Writes only to a temporary directory.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
cat > main.go <<'GO'
package main

import (
	"fmt"
	"os"

	"go.etcd.io/bbolt"
)

func must(err error) {
	if err != nil {
		fmt.Println(err)
		os.Exit(2)
	}
}

// forwards and backwards count the keys that a new cursor finds.
func forwards(b *bbolt.Bucket) (n int) {
	var last []byte
	c := b.Cursor()
	for k, _ := c.First(); k != nil; k, _ = c.Next() {
		n, last = n+1, k
	}
	fmt.Printf("Next, from the first: %d keys, the last is %s\n", n, last)
	return n
}

func backwards(b *bbolt.Bucket) (n int) {
	var last []byte
	c := b.Cursor()
	for k, _ := c.Last(); k != nil; k, _ = c.Prev() {
		n, last = n+1, k
	}
	fmt.Printf("Prev, from the last: %d keys, the last is %s\n", n, last)
	return n
}

func main() {
	db, err := bbolt.Open("db", 0o600, &bbolt.Options{PageSize: 4096})
	must(err)
	must(db.Update(func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucket([]byte("keys"))
		must(err)
		for i := range 1000 {
			must(b.Put(fmt.Appendf(nil, "%04d", i), make([]byte, 100)))
		}
		return nil
	}))
	var next, prev, after int
	must(db.Update(func(tx *bbolt.Tx) error {
		b := tx.Bucket([]byte("keys"))
		for i := 400; i < 600; i++ {
			must(b.Delete(fmt.Appendf(nil, "%04d", i)))
		}
		fmt.Println("1000 keys, 0400 to 0599 deleted, not committed")
		next, prev = forwards(b), backwards(b)
		return nil
	}))
	fmt.Println("committed")
	must(db.View(func(tx *bbolt.Tx) error {
		after = backwards(tx.Bucket([]byte("keys")))
		return nil
	}))
	must(db.Close())
	if next != 800 || prev != 400 || after != 800 {
		fmt.Println("this has changed")
		os.Exit(1)
	}
}
GO
go mod init finding > /dev/null 2>&1
go get go.etcd.io/bbolt@v1.5.1 > /dev/null 2>&1
go run .
