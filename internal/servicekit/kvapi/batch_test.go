package kvapi

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"io"
	"os"
	"reflect"
	"strings"
	"testing"
)

var (
	sampleCalls = []Call{
		{TimeoutMillis: 900, Command: []byte("first")},
		{TimeoutMillis: 0, Query: "ttl=30s", Command: bytes.Repeat([]byte("long"), 40)},
	}
	sampleAnswers = []Answer{
		{Call: 1, Status: 504, Body: []byte(`{"code":"timeout"}`)},
		{Call: 0, Status: 200, Index: 300, TTLMillis: 29_000, Leader: "10.0.0.1:8000", Body: []byte("reply")},
		{Call: 255, Status: StatusAlone, Body: []byte{}},
	}
)

func encodeCalls(calls []Call) []byte {
	b := []byte(BatchPrefix)
	for i := range calls {
		b = AppendCall(b, &calls[i])
	}
	return b
}

func encodeAnswers(answers []Answer) (b []byte) {
	for i := range answers {
		b = AppendAnswer(b, &answers[i])
	}
	return b
}

func decodeAnswers(b []byte) (answers []Answer, err error) {
	for in := bufio.NewReader(bytes.NewReader(b)); ; {
		a, err := ReadAnswer(in)
		if err != nil {
			return answers, err
		}
		answers = append(answers, a)
	}
}

// The golden file has a request and a response of format 1, in hexadecimal. It must never change.
func TestBatchFormat(t *testing.T) {
	text, err := os.ReadFile("testdata/batch-1.hex")
	if err != nil {
		t.Fatal(err)
	}
	request, response := encodeCalls(sampleCalls), encodeAnswers(sampleAnswers)
	if want := []string{hex.EncodeToString(request), hex.EncodeToString(response)}; !reflect.DeepEqual(strings.Fields(string(text)), want) {
		t.Errorf("the encoding has changed to %q", want)
	}
	if calls, err := DecodeBatch(request); err != nil || !reflect.DeepEqual(calls, sampleCalls) {
		t.Errorf("calls %v, error %v", calls, err)
	}
	if answers, err := decodeAnswers(response); err != io.EOF || !reflect.DeepEqual(answers, sampleAnswers) {
		t.Errorf("answers %v, error %v", answers, err)
	}
}

func TestMalformedBatches(t *testing.T) {
	if _, err := DecodeBatch(encodeCalls(make([]Call, BatchCallsMax))); err != nil {
		t.Error(err)
	}
	if _, err := DecodeBatch(encodeCalls(make([]Call, BatchCallsMax+1))); err == nil {
		t.Error("too many calls are accepted")
	}

	request, response := encodeCalls(sampleCalls[1:]), encodeAnswers(sampleAnswers[1:2])
	for n := range len(request) {
		if _, err := DecodeBatch(request[:n]); err == nil {
			t.Errorf("the first %d bytes of a request are accepted", n)
		}
	}
	for n := 1; n < len(response); n++ {
		if answers, err := decodeAnswers(response[:n]); len(answers) > 0 || err == io.EOF {
			t.Errorf("the first %d bytes of an answer: %v, error %v", n, answers, err)
		}
	}
	if _, err := decodeAnswers(encodeAnswers([]Answer{{Body: make([]byte, AnswerBytesMax)}})); err != ErrBadAnswer {
		t.Errorf("an answer that is too long: error %v", err)
	}
}

func FuzzBatch(f *testing.F) {
	f.Add(encodeCalls(sampleCalls))
	f.Add(encodeAnswers(sampleAnswers))
	f.Fuzz(func(t *testing.T, b []byte) {
		if calls, err := DecodeBatch(b); err == nil {
			if again, err := DecodeBatch(encodeCalls(calls)); err != nil || !reflect.DeepEqual(again, calls) {
				t.Errorf("%v becomes %v, error %v", calls, again, err)
			}
		}
		answers, _ := decodeAnswers(b)
		if again, err := decodeAnswers(encodeAnswers(answers)); err != io.EOF || !reflect.DeepEqual(again, answers) {
			t.Errorf("%v becomes %v, error %v", answers, again, err)
		}
	})
}
