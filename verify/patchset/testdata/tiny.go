// This program stands in for a simulation. It prints a number that depends on the seed.
package main

import "syscall"

const limit = 3

type box[T any] struct{ items []T }

func (b *box[T]) add(_ string, items ...T) {
	b.items = append(b.items, items...)
}

func double(seed int) (n int) {
	defer func() { n *= 2 }()
	one, n := 1, seed
	n += one
	return
}

func rescue(n *int) {
	if recover() != nil {
		*n = 7
	}
}

func divide(seed int) (n int) {
	defer rescue(&n)
	return 12 / (seed - 2)
}

func jump(seed int) (n int) {
	if seed > 1 {
		goto end
	}
	n = 5
end:
	return n + 1
}

var calls int

func count() int {
	calls++
	return calls
}

func branch(seed int) (n int) {
	list := make([]int, seed-1)
	if len(list) > 0 && list[0] == 0 {
		n++
	}
	if count() > 5 {
		n = 1000
	}
	switch {
	case seed > limit || seed < 0:
		n += 10
	case seed == 1:
	}
	return n + calls
}

func main() {
	text, _ := syscall.Getenv("SEED")
	seed := int(text[0] - '0')
	if seed == 5 {
		panic("broken without a patch")
	}

	var b box[int]
	b.add("", 1, 2)
	print(len(b.items) + double(seed) + divide(seed) + jump(seed) + branch(seed))
}
