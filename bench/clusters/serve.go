package main

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"
)

// replicaWord is the first argument of a replica process. The others are a contestant's name and a place.
const replicaWord = "replica"

// connectionTime is the deadline for a client's requests, which dragonboat requires.
const connectionTime = time.Hour

// serve is the child's side of process.go. It returns when stdin closes, without stopping the replica.
func serve(arguments []string) error {
	c, err := find(arguments[0])
	if err != nil {
		return err
	}
	id, err := strconv.Atoi(arguments[2])
	if err != nil {
		return err
	}
	r, err := c.start(place{arguments[1], id, arguments[3:]})
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go answer(conn, r)
		}
	}()
	fmt.Println(l.Addr())
	for questions := bufio.NewScanner(os.Stdin); questions.Scan(); {
		fmt.Println(r.leads(), int64(cpuTime()))
	}
	return nil
}
