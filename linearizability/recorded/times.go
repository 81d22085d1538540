package recorded

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// numberOf returns the value of :index or :time as a number, or NaN if it is unset or unreadable. A date counts in
// nanoseconds; zone is as for parseDate.
func numberOf(v value) (number float64, zone string) {
	if v.kind == kindTagged { // such as #inst
		v = v.items[0]
	}
	if isUnset(v) {
		return math.NaN(), ""
	}

	number, err := strconv.ParseFloat(v.text, 64)
	if err == nil && !math.IsInf(number, 0) {
		return number, ""
	}
	date, zone, ok := parseDate(v.text)
	if !ok {
		return math.NaN(), ""
	}
	return float64(date.UnixNano()), zone
}

// isUnset reports whether an event lacks a field. Jepsen writes -1 for one that it has not set, and a keyword such as
// :unknown is a placeholder too.
func isUnset(v value) bool {
	keyword := v.kind == kindAtom && strings.HasPrefix(v.text, ":")
	return v.isNil() || v.text == "-1" || keyword || (v.kind == kindString && v.text == "")
}

// dateLayouts has the usual spellings of a date. Package time accepts a fraction after the seconds in each.
var dateLayouts = func() (layouts []string) {
	// Java omits the seconds if they are zero, and Go's package log writes slashes.
	for _, clock := range []string{time.DateTime, "2006-01-02T15:04:05", "2006-01-02T15:04", "2006/01/02 15:04:05"} {
		for _, zone := range []string{"", "Z07:00", "Z0700", "Z07", " Z0700", " Z07:00", " Z07", " MST"} {
			layouts = append(layouts, clock+zone)
		}
	}
	const gson, oracle = "Jan 2, 2006, 3:04:05 PM", "02-Jan-06 03.04.05 PM"
	return append(layouts, time.RubyDate, time.UnixDate, time.ANSIC, time.RFC1123Z, time.RFC1123, time.Stamp, time.TimeOnly,
		gson, oracle)
}()

// goZone matches what follows the time of day in a time.Time: the offset, the zone's name and the monotonic clock.
var goZone = regexp.MustCompile(`( [+-]\d{4}) (?:[A-Za-z]+|[+-]\d+)(?: m=\S+)?$`)

// localZone is the zone of a date that names none.
const localZone = "local"

// parseDate reads a date as Python, SQL, Java or Go print it. zone is empty if its offset from UTC is known. Otherwise
// the date can only be compared with those of the same zone.
func parseDate(text string) (date time.Time, zone string, ok bool) {
	date, err := time.Parse(time.RFC3339, text)
	if err == nil {
		return date, "", true
	}

	text, _, _ = strings.Cut(text, "[") // Java adds the region to the offset
	text = goZone.ReplaceAllString(text, "$1")
	for _, layout := range dateLayouts {
		date, err = time.ParseInLocation(layout, text, time.UTC)
		if err != nil {
			continue
		}
		name, _ := date.Zone()
		switch {
		case date.Year() == 0: // the layout has no year, and UnixNano is undefined for that one
			return date.AddDate(1972, 0, 0), layout, true
		case strings.Contains(layout, "07"):
			return date, "", true
		case !strings.Contains(layout, "MST"):
			return date, localZone, true
		case name == "UTC" || name == "GMT":
			return date, "", true
		}
		return date, name, true // an abbreviation such as CST stands for several offsets
	}
	return time.Time{}, "", false
}

// timeReader reads the times of a file's events.
type timeReader struct {
	firstLine int    // of the first time
	zone      string // of that time
	err       error  // about the first time that cannot be compared with the others
}

// read returns the time of an event, or NaN if it has none that can be used.
func (r *timeReader) read(n *note) float64 {
	if isUnset(n.time) || r.err != nil {
		return math.NaN()
	}
	number, zone := numberOf(n.time)
	if r.firstLine == 0 {
		r.firstLine = n.line
		r.zone = zone
	}

	const remedy = "write times as numbers or like 2006-01-02T15:04:05.999Z, or give every event an :index of its own"
	switch {
	case math.IsNaN(number):
		r.err = atLine(n.line, fmt.Errorf("cannot read the :time %.80q; %s", n.time.plain(), remedy))
	case zone != r.zone:
		r.err = atLine(n.line, fmt.Errorf("its :time and that of line %d may differ in their time zone or day; %s", r.firstLine, remedy))
	default:
		return number
	}
	return math.NaN()
}
