package textfile

import "fmt"

// These bounds let simrun read a scenario in 400 MB of memory. Its size alone does not ensure that: the three bytes "{}," become
// a step of over 100 bytes, and a decision takes several hundred if it names a new stream. A scenario that simrun writes has
// at most 1,000 decisions and 1,000 steps.
const (
	scenarioBytesMax   = 48 << 20
	scenarioObjectsMax = 250_000
	// scenarioValuesMax leaves room for all fields of that many decisions.
	scenarioValuesMax = 10 * scenarioObjectsMax
)

// ReadScenario is ReadRun for a scenario. It refuses one of more than 48 MiB, 250,000 objects or 2,500,000 values.
func ReadScenario(name string) ([]byte, error) {
	text, err := readObjectUpTo(name, scenarioBytesMax)
	if err != nil {
		return nil, err
	}

	if len(text) > scenarioBytesMax { // UTF-16 can grow by half
		return nil, fmt.Errorf("%s is larger than %d MiB in UTF-8; %s", name, scenarioBytesMax>>20, tooLargeRemedy)
	}

	return text, checkCounts(name, text)
}

// checkCounts returns an error if the scenario in a file could take too much memory once it is decoded.
func checkCounts(name string, text []byte) error {
	objects, values := countJSON(text)
	if objects > scenarioObjectsMax {
		return fmt.Errorf("%s has more than %d decisions, steps and other objects; %s", name, scenarioObjectsMax, tooLargeRemedy)
	}
	if values > scenarioValuesMax {
		return fmt.Errorf("%s has more than %d values; %s", name, scenarioValuesMax, tooLargeRemedy)
	}
	return nil
}

// countJSON returns the number of objects in JSON, and an upper bound for the number of values within its objects and lists.
func countJSON(text []byte) (objects, values int) {
	quoted, escaped := false, false
	for _, c := range text {
		switch {
		case escaped:
			escaped = false
		case c == '"':
			quoted = !quoted
		case quoted:
			escaped = c == '\\'
		case c == '{':
			objects++
			values++
		case c == '[' || c == ',':
			values++
		}
	}
	return objects, values
}
