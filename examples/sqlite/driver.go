//go:build !progsim

package main

import _ "github.com/mattn/go-sqlite3" // registers the driver; simulated_test.go has another one
