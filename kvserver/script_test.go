package kvserver

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
	"github.com/seaworthy-raft/seaworthy/server"
)

// session is what somebody does with three replicas.
type session struct {
	servers        []*server.Server
	redis          []string // their addresses for clients of Redis
	status, answer string   // of the latest request over HTTP
	conn           net.Conn
	in             *bufio.Reader
}

// Sessions of other people's programs, repeated with curl, and as with telnet. The scripts have these commands:
//
//	curl ARG...          makes a request; "$AT1" to "$AT3" are the replicas, and "$PEER1" to "$PEER3" their addresses for peers
//	is STATUS PATTERN    the whole answer was that; T stands for a number of seconds
//	telnet ROLE          connects to a replica that is now the leader, or a follower
//	type LINE PATTERN    types a line there; the whole answer is that, with a space in place of each end of a line
//	end ROLE             ends such a replica
func TestOtherPeoplesSessions(t *testing.T) {
	commands := map[string]func(*testscript.TestScript, bool, []string){}
	for name, do := range map[string]func(*session, *testscript.TestScript, []string){
		"curl": (*session).curl, "is": (*session).is, "telnet": (*session).telnet, "type": (*session).typeLine, "end": (*session).end,
	} {
		commands[name] = func(ts *testscript.TestScript, _ bool, args []string) { do(ts.Value("session").(*session), ts, args) }
	}
	testscript.Run(t, testscript.Params{
		Dir:  "testdata/script",
		Cmds: commands,
		Setup: func(e *testscript.Env) error {
			urls, servers := start(t, 3, Options{})
			redis, _ := serveRedis(t, servers)
			e.Values["session"] = &session{servers: servers, redis: redis}
			st, err := servers[0].Status(t.Context())
			if err != nil {
				return err
			}
			for i, m := range service.MembersOf(&st.Configuration) {
				_, port, _ := strings.Cut(m.Address, ":")
				e.Setenv(fmt.Sprint("AT", i+1), urls[i])
				e.Setenv(fmt.Sprint("PEER", i+1), m.Address)
				e.Setenv(fmt.Sprint("PORT", i+1), port)
			}
			return nil
		},
	})
}

var secondsTaken = regexp.MustCompile(`"time":[0-9.e-]+}`)

func (s *session) curl(ts *testscript.TestScript, args []string) {
	out, err := exec.Command("curl", append([]string{"--silent", "--globoff", "--write-out", "\n%{http_code}"}, args...)...).Output()
	ts.Check(err)
	at := strings.LastIndexByte(string(out), '\n')
	s.answer, s.status = strings.TrimSuffix(string(out[:at]), "\n"), string(out[at+1:])
	s.answer = secondsTaken.ReplaceAllString(s.answer, `"time":T}`)
}

func (s *session) is(ts *testscript.TestScript, args []string) {
	if s.status != args[0] || !fits(s.answer, args[1]) {
		ts.Fatalf("the answer is %s %s", s.status, s.answer)
	}
}

func (s *session) telnet(ts *testscript.TestScript, args []string) {
	var err error
	s.conn, err = net.Dial("tcp", s.redis[s.find(ts, args[0])])
	ts.Check(err)
	ts.Defer(func() { _ = s.conn.Close() })
	s.in = bufio.NewReader(s.conn)
}

func (s *session) typeLine(ts *testscript.TestScript, args []string) {
	_, err := io.WriteString(s.conn, args[0]+"\r\n")
	ts.Check(err)
	text, err := testkit.ReadReply(s.in)
	ts.Check(err)
	if text = strings.TrimSpace(strings.ReplaceAll(text, "\r\n", " ")); !fits(text, args[1]) {
		ts.Fatalf("the answer is %s", text)
	}
}

func (s *session) end(ts *testscript.TestScript, args []string) {
	ts.Check(s.servers[s.find(ts, args[0])].Close())
}

// find returns a replica that has a role, as soon as there is one.
func (s *session) find(ts *testscript.TestScript, role string) int {
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		for i, r := range s.servers {
			if st, err := r.Status(context.Background()); err == nil && st.Leader != 0 && st.Role.String() == role {
				return i
			}
		}
	}
	ts.Fatalf("there is no %s", role)
	return 0
}

// fits compares an answer with a pattern, in which braces stand for themselves, or with the same text.
func fits(answer, pattern string) bool {
	want, err := regexp.Compile("^" + strings.NewReplacer("{", `\{`, "}", `\}`).Replace(pattern) + "$")
	return answer == pattern || err == nil && want.MatchString(answer)
}
