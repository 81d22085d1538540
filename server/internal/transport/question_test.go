package transport

import (
	"bytes"
	"encoding/hex"
	"testing"
	"testing/synctest"
)

func TestQuestions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := startPair(t)
		c := first.Link(2).Conn()
		if _, ok := c.Ask(t.Context(), []byte("a")); ok {
			t.Error("a peer without a program has answered")
		}

		release := make(chan struct{})
		second.config.Answer = func(question []byte) []byte {
			<-release
			return bytes.ToUpper(question[:1])
		}
		const fitting = 3
		large := bytes.Repeat([]byte("a"), questionBytesMax/(fitting+1))
		answers := make(chan string, fitting)
		for range fitting {
			go func() {
				answer, _ := c.Ask(t.Context(), large)
				answers <- string(answer)
			}()
			synctest.Wait()
		}
		if _, ok := c.Ask(t.Context(), large); ok {
			t.Error("a question beyond the bound has been answered")
		}

		close(release)
		for range fitting {
			if answer := <-answers; answer != "A" {
				t.Errorf("the answer is %q", answer)
			}
		}
		if answer, ok := c.Ask(t.Context(), large); !ok || string(answer) != "A" {
			t.Errorf("after the others, the answer is %q, %t", answer, ok)
		}
	})
}

// The bound is on the questions that wait, however many a connection has carried.
func TestAnsweredQuestionsDoNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := startPair(t)
		second.config.Answer = bytes.ToUpper
		c := first.Link(2).Conn()
		for i := range questionBytesMax/questionOverheadBytes + 10 {
			if answer, ok := c.Ask(t.Context(), []byte("a")); !ok || string(answer) != "A" {
				t.Fatalf("after %d questions, the answer is %q, %t", i, answer, ok)
			}
		}
	})
}

func TestGoldenQuestion(t *testing.T) {
	c := &Conn{}
	c.calls.waiting = map[uint64]*Call{}
	c.postQuestion([]byte("why"))
	if got, want := hex.EncodeToString(c.out.batches[0]), "0900000099826663fa017768796368dad6"; got != want {
		t.Errorf("the frame is %s, want %s", got, want)
	}
}
