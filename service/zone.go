package service

import (
	"os"
	"strings"
	"time"
)

// The local time zone is an input of commands that is not in the log: time.Unix returns it, and encoding/json gives it to
// an argument with the same offset. So the program must set it. The library cannot, because an existing cluster needs the
// zone in which it has run.

// localAtInit is the host's zone, unless a package that was initialized before this one has replaced it.
var localAtInit = time.Local

// hostZone returns the name of the local time zone if that comes from the host and is not UTC, and otherwise "".
func hostZone() string {
	if !isFromHost(time.Local, localAtInit, os.Getenv("TZ")) || isUTC(time.Local) {
		return ""
	}
	if name := time.Local.String(); name != unnamedLocal {
		return name
	}
	return describeUnnamedZone("/etc/localtime", time.Now())
}

// describeUnnamedZone returns the name of the zone file to which a link leads, or else the offset that now has. It never returns
// the abbreviation: time.LoadLocation accepts EST, for example, but that zone lacks New York's daylight saving time.
func describeUnnamedZone(link string, now time.Time) string {
	target, _ := os.Readlink(link) // it may be a copy, or absent
	_, name, found := strings.Cut(target, "zoneinfo/")
	if found && name != "" {
		return name
	}
	return now.Format("with the offset -07:00")
}

// unnamedLocal is what package time calls the host's zone, unless the variable TZ names it.
const unnamedLocal = "Local"

// isFromHost reports whether the program has left the local zone alone. Package time does not tell. If an earlier package
// has set the zone, only its name shows that.
func isFromHost(local, atInit *time.Location, tz string) bool {
	name := local.String()
	return local == atInit && (name == unnamedLocal || name == strings.TrimPrefix(tz, ":"))
}

// isUTC reports whether a zone has the offset zero at all times. London has it only in winter.
func isUTC(zone *time.Location) bool {
	t := time.Unix(0, 0).In(zone)
	_, offset := t.Zone()
	start, end := t.ZoneBounds()
	return offset == 0 && start.IsZero() && end.IsZero()
}
