package main

func Example() {
	main()
	// Output:
	// replica 1 has applied ["set x 1"]
	// replica 2 has applied ["set x 1"]
	// replica 3 has applied ["set x 1"]
}
