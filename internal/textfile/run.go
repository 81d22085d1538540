package textfile

import (
	"fmt"
	"io"
	"os"
)

// runBytesMax is above the size of any run that the simulator can save. Its tape has at most 2^24 decisions. They
// compress to about two bytes each, and four at worst, which is 86 MiB in base64.
const runBytesMax = 96 << 20

const tooLargeRemedy = "check that it is the right file, and replay a long run from its repro.json instead of listing its decisions"

// ReadRun is ReadObject for a saved run of the simulator. It refuses a file of more than 96 MiB without reading
// it, and a pipe once it has exceeded that size. A run contains its scenario, so it has the limits of ReadScenario on
// objects and values too; its tape is one value.
func ReadRun(name string) ([]byte, error) {
	text, err := readObjectUpTo(name, runBytesMax)
	if err != nil {
		return nil, err
	}
	return text, checkCounts(name, text)
}

func readObjectUpTo(name string, bytesMax int64) ([]byte, error) {
	tooLarge := fmt.Errorf("%s is larger than %d MiB, the limit for its kind of file; %s", name, bytesMax>>20, tooLargeRemedy)
	info, err := os.Stat(name)
	switch {
	case err == nil && info.Size() > bytesMax:
		return nil, tooLarge
	case err != nil || info.Mode().IsRegular():
		return ReadObject(name)
	}

	// A pipe has no size.
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, bytesMax+1))
	if int64(len(text)) > bytesMax {
		return nil, tooLarge
	}
	return Decode(text), err
}
