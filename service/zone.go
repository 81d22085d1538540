package service

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"time"
)

// The local time zone is an input of commands that is not in the log: time.Unix returns it, and encoding/json gives it to
// an argument with the same offset. So the program must set it. The library cannot, because an existing cluster needs the
// zone in which it has run.

// localAtInit is the host's zone, unless a package that was initialized before this one has replaced it.
var localAtInit = time.Local

// checkZone returns an error if the local time zone comes from the host and is not UTC.
func checkZone() error {
	if !isFromHost(time.Local, localAtInit, os.Getenv("TZ")) || isUTC(time.Local) {
		return nil
	}

	name := hostZoneName(time.Local, "/etc/localtime")
	return fmt.Errorf(`the time zone comes from the host and is not UTC, so a replay on another host could change the state.
Set the zone in package main. For a new cluster, add:

	func init() { time.Local = time.FixedZone("UTC", 0) }

A cluster that has data needs the zone in which it has run. If that is the zone of this host, add:

	func init() { zone, err := time.LoadLocation(%q); if err != nil { panic(err) }; time.Local = zone }`, name)
}

// hostZoneName returns the name of the host's zone for time.LoadLocation, or a placeholder. link is the host's zone file. It
// never returns the abbreviation: time.LoadLocation accepts EST, for example, but that zone lacks New York's daylight saving time.
func hostZoneName(local *time.Location, link string) string {
	path := local.String()
	if path == unnamedLocal {
		path, _ = os.Readlink(link) // it may be a copy, or absent
	} else if !strings.HasPrefix(path, "/") { // TZ has a name rather than a file
		return path
	}

	_, name, _ := strings.Cut(path, "zoneinfo/")
	return cmp.Or(name, "AREA/CITY")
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
