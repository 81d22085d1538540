package service

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

func loadZone(t *testing.T, name string) *time.Location {
	t.Helper()
	zone, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}
	return zone
}

func TestZoneFromTheHost(t *testing.T) {
	unnamed, berlin := time.FixedZone("Local", 3600), loadZone(t, "Europe/Berlin")
	for name, test := range map[string]struct {
		local, atInit *time.Location
		tz            string
		want          bool
	}{
		"from /etc/localtime":                {unnamed, unnamed, "", true},
		"from TZ":                            {berlin, berlin, "Europe/Berlin", true},
		"from TZ, with a colon":              {berlin, berlin, ":Europe/Berlin", true},
		"set by the program":                 {berlin, unnamed, "", false},
		"set by the program, and also in TZ": {loadZone(t, "Europe/Berlin"), berlin, "Europe/Berlin", false},
		"set by an earlier package":          {berlin, berlin, "Asia/Tokyo", false},
	} {
		if got := isFromHost(test.local, test.atInit, test.tz); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestOnlyAConstantOffsetOfZeroIsUTC(t *testing.T) {
	for name, want := range map[string]bool{
		"UTC": true, "Etc/UTC": true, "GMT": true,
		"Europe/London": false, "Europe/Berlin": false, "Etc/GMT-3": false, "Africa/Casablanca": false,
	} {
		if got := isUTC(loadZone(t, name)); got != want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// An operator copies the name into the program, so it must be the host's zone or no zone at all.
func TestNameOfTheHostsZone(t *testing.T) {
	link := filepath.Join(t.TempDir(), "localtime")
	for local, want := range map[string]string{
		"Europe/Berlin": "Europe/Berlin", "/usr/share/zoneinfo/Asia/Tokyo": "Asia/Tokyo", "/etc/zone": "AREA/CITY", "Local": "AREA/CITY",
	} {
		if got := hostZoneName(time.FixedZone(local, 3600), link); got != want {
			t.Errorf("%s, without a link: %q", local, got)
		}
	}

	err := os.Symlink("../usr/share/zoneinfo/America/New_York", link)
	if err != nil {
		t.Skip(err) // Windows needs a privilege
	}
	if got := hostZoneName(time.FixedZone("Local", -5*3600), link); got != "America/New_York" && filepath.Separator == '/' {
		t.Errorf("with a link: %q", got)
	}
}

const zoneTestVariable = "SEAWORTHY_TEST_ZONE_FROM"

// The zone belongs to a process, so each case runs in one of its own.
func TestZoneOfTheHostIsRefused(t *testing.T) {
	if from := os.Getenv(zoneTestVariable); from != "" {
		startInZoneFrom(t, from)
	}
	if runtime.GOOS == "windows" {
		t.Skip("Go ignores TZ on Windows")
	}
	t.Parallel()

	for _, c := range []struct {
		tz, from string
		refused  bool
	}{
		{"Europe/Berlin", "host", true}, {"Europe/London", "host", true},
		{"UTC", "host", false}, {"Europe/Berlin", "program", false}, {"Europe/Berlin", "flag", false},
	} {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestZoneOfTheHostIsRefused$")
		cmd.Env = append(os.Environ(), "TZ="+c.tz, zoneTestVariable+"="+c.from)
		cmd.Dir = t.TempDir()
		output, _ := cmd.CombinedOutput()
		stored, _ := os.ReadDir(cmd.Dir)

		advised := strings.Contains(string(output), `time.FixedZone("UTC", 0)`) && strings.Contains(string(output), `("`+c.tz+`")`)
		ran := strings.Contains(string(output), "this replica runs")
		if advised != c.refused || ran == c.refused || (cmd.ProcessState.ExitCode() != 0) != c.refused || (c.refused && len(stored) > 0) {
			t.Errorf("%+v: %v, with the files %v:\n%s", c, cmd.ProcessState, stored, output)
		}
	}
}

// startInZoneFrom starts a replica, stops it as soon as it is set up, and exits with its code.
func startInZoneFrom(t *testing.T, from string) {
	ctx, stop := context.WithCancel(t.Context())
	s := &Service[int]{Name: "zoned", Flags: new(flag.FlagSet), Setup: func(*Replica) error { stop(); return nil }}
	Command(s, "get", func(n *int, _ Entry, _ struct{}) (int, error) { return *n, nil })
	s.Flags.Func("zone", "", func(name string) error { time.Local = loadZone(t, name); return nil })
	args := []string{"start", "--id=1", "--dir=data", "--member=1=127.0.0.1:0,127.0.0.1:0"}

	time.Local = localAtInit // the examples have set it
	switch from {
	case "program":
		time.Local = loadZone(t, "Europe/Berlin")
	case "flag":
		args = append(args, "--zone=Asia/Tokyo")
	}
	os.Exit(s.Run(ctx, args, os.Stdout, os.Stderr))
}
