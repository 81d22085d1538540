package address

import "testing"

func TestCheck(t *testing.T) {
	for _, a := range []string{"10.0.0.1:7000", "kvd-0.kvd.svc.:1", "kvd_1:65535", "[::1]:80", "[fe80::1%eth0]:80", "3com:80"} {
		if err := Check(a); err != nil {
			t.Errorf("%q: %v", a, err)
		}
	}
	for _, a := range []string{"", "host", "host:", "host:0", "host:65536", "host:+1", "host:http", "a b:1", "a,b:1", "a\r\nb:1",
		"a:1\x1bc", "http://a:1", "a/b:1", "a..b:1", "10.0.0.256:1", "10.0.0:1", "0:1", "224.0.0.1:1", "[fe80::1%\x1b]:1",
		":1", "0.0.0.0:1", "[::]:1", "[0:0:0:0:0:0:0:0]:1", "[::ffff:0.0.0.0]:1", "*:1"} {
		if Check(a) == nil {
			t.Errorf("%q is accepted", a)
		}
	}
}

func TestSame(t *testing.T) {
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{"Node.example:1", "node.example.:1", true}, {"localhost:80", "127.0.0.1:080", true}, {"[0::1]:1", "[::1]:1", true},
		{"[::ffff:10.0.0.1]:1", "10.0.0.1:1", true}, {"a:1", "a:10", false}, {"a", "b", false},
	} {
		if Same(c.a, c.b) != c.same {
			t.Errorf("Same(%q, %q) = %v", c.a, c.b, !c.same)
		}
	}
}
