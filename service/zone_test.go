package service

import (
	"os"
	"path/filepath"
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
func TestNameOfAnUnnamedZone(t *testing.T) {
	winter := time.Date(2027, time.January, 4, 0, 0, 0, 0, loadZone(t, "America/New_York"))
	link := filepath.Join(t.TempDir(), "localtime")
	if got := describeUnnamedZone(link, winter); got != "with the offset -05:00" {
		t.Errorf("without a link: %q", got)
	}

	err := os.Symlink("../usr/share/zoneinfo/America/New_York", link)
	if err != nil {
		t.Skip(err) // Windows needs a privilege
	}
	if got := describeUnnamedZone(link, winter); got != "America/New_York" && filepath.Separator == '/' {
		t.Errorf("with a link: %q", got)
	}
}
