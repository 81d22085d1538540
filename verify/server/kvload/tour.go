package kvload

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// A tour is a fixed sequence of requests on a new connection, for the routes and commands that no model covers. Each
// request must get its expected answer, or a failure that blames the cluster, which ends the tour.

// An exchange is a request, and a regular expression for the beginning of its answer. In a request, @ stands for a name
// that no other tour uses, and ^ for the first group of the latest expression that had one.
type exchange struct{ request, answer string }

// tourPrefix begins the keys that tours write.
const tourPrefix = "tour-"

// stranger is the ID of a replica that is never a member. The operator makes the changes that take effect.
const stranger = "9999"

const readScript = "return(redis.call('GET',KEYS[1]))"

// httpTours have the method, the path and the body as their requests, and the status and the body as their answers.
var httpTours = [][]exchange{
	{
		{"GET /livez", `200 ok`},
		{"GET /readyz", `200 ok`},
		{"GET /v1/members", `200 (.*"voter"|\{\s*"members":\s*(\[\]|null))`}, // a replica that joins knows none
		{"GET /admin/peer", `200 \{"results"`},
	},
	{{"GET /metrics", `200 .*\nseaworthy_`}},
	{
		{"POST /v1/sessions", `200 .*"session":\s*(\d+)`},
		{"DELETE /v1/sessions/^", `20`},
		{"PUT /v1/members/" + stranger + ` {"address":"192.0.2.99:7000","client":"192.0.2.99:8000"}`, `4`},
		{`POST /admin/join {"ip":"192.0.2.99","port":"7000"}`, `200 .*"error":\s*[1-9]`},
		{`DELETE /admin/remove {"ip":"192.0.2.99","port":"7000"}`, `200 \{"results"`},
	},
	{
		{"POST /riot/bucket/@/key/k early", `404 `},
		{"POST /riot/bucket @", `200 `},
		{"POST /riot/bucket/@/key/k value", `200 `},
		{"GET /riot/bucket/@/key/k", `200 .*"value"`},
		{"GET /riot/bucket/@", `200 .*"KeyN":\s*1\b`},
		{"DELETE /riot/bucket/@/key/k", `200 `},
		{"GET /riot/bucket/@/key/k", `404 `},
		{"DELETE /riot/bucket/@", `200 `},
		{"GET /riot/bucket/@", `404 `},
	},
	{{"GET /v1/cluster?activity", `200 \{\s*"replicas"`}, {"GET /", `200 <!`}},
	{{"GET /v1/events", `200 retry: `}},
}

// redisTours have replies as respclient.Reply.String formats them.
var redisTours = [][]exchange{
	{
		{"HELLO 2", `\*\d+ \$server`},
		{"PING", `\+PONG`},
		{"ECHO text", `\$text$`},
		{"SELECT 0", `\+OK`},
		{"CLIENT ID", `:\d+$`},
		{"CLIENT SETNAME tourist", `\+OK`},
		{"CLIENT GETNAME", `\$tourist$`},
		{"CLIENT SETINFO LIB-NAME simulation", `\+OK`},
		{"CLIENT INFO", `\$.*name=tourist`},
		{"CLIENT NO-EVICT on", `\+OK`},
		{"CLIENT NO-TOUCH on", `\+OK`},
		{"RESET", `\+RESET`},
		{"QUIT", `\+OK`},
	},
	{
		{"COMMAND COUNT", `:\d+$`},
		{"COMMAND INFO get", `\*1 \*\d+ \$get `},
		{"COMMAND DOCS get", `\*2 \$get `},
		{"COMMAND LIST", `\*\d+ .*\$get `},
		{"COMMAND", `\*\d+ \*`},
		{"CONFIG GET databases", `\*2 \$databases \$1$`},
		{"ROLE", `\*3 `},
		{"TIME", `\*2 \$\d+ \$\d+$`},
		{"CLUSTER INFO", `-ERR This instance has cluster support disabled`},
		{"INFO raft keyspace", `\$.*raft_term:\d+`},
	},
	{
		{"RAFT STATUS", `\*\d+ .*\$term :\d+`},
		{"RAFT MEMBERS", `\*\d+ (.*\$voter|\$members \$$)`},
		{"RAFT LEADER", `\*\d+ \$id :\d+`},
		{"RAFT PROMOTE " + stranger, `-`},
		{"RAFT DEMOTE " + stranger, `-`},
		{"RAFT TRANSFER " + stranger, `-`},
		{"SESSION NEW", `:(\d+)$`},
		{"SESSION CLOSE ^", `\+OK`},
	},
	{
		{"SET @ 1", `\+OK`},
		{"INCRBYFLOAT @ 0.5", `\$1\.5$`},
		{"DIGEST @", `\$([0-9a-f]{16})$`},
		{"KEYS @*", `\*1 \$tour`},
		{"SCAN 0 MATCH @* COUNT 1000", `\*2 \$\S+ \*1 \$tour`},
		{"DBSIZE", `:[1-9]`},
		{"DELEX @ IFDEQ ^", `:1$`},
		{"KEYS @*", `\*0$`},
	},
	{
		{"EVAL return(redis.call('INCRBY',KEYS[1],7)) 1 @", `:7$`},
		{"EVAL_RO " + readScript + " 1 @", `\$7$`},
		{"SCRIPT LOAD " + readScript, `\$([0-9a-f]{40})$`},
		{"SCRIPT EXISTS ^", `\*1 :[01]$`}, // another tour may have flushed it
		{"EVALSHA ^ 1 @", `\$7$`},
		{"EVALSHA_RO ^ 1 @", `\$7$`},
		{"SCRIPT KILL", `-`},
		{"SCRIPT FLUSH", `\+OK`},
		{"DEL @", `:1$`},
	},
	{
		{"SETEX @ 3600000 value", `\+OK`},
		{"TTL @", `:3[56]\d{5}$`},
		{"EXPIRETIME @", `:\d{10}$`},
		{"PEXPIRETIME @", `:\d{13}$`},
		{"RAFT SNAPSHOT", `\*\d+ \$index :\d+|-`}, // a disk may fail
		{"DEL @", `:1$`},
	},
	{
		{"WATCH @", `\+OK`},
		{"UNWATCH", `\+OK`},
		{"AUTOCOMMIT OFF", `\+OK`},
		{"SET @ uncommitted", `\+OK`},
		{"ROLLBACK", `\+OK`},
		{"AUTOCOMMIT ON", `\+OK`},
		{"EXISTS @", `:0$`},
	},
}

// tour makes one tour at any member.
func (u *user) tour() {
	if u.Random.IntN(2) == 0 { // tours are long
		return
	}
	defer u.Disconnect()

	n := u.Random.IntN(len(httpTours) + len(redisTours))
	if n < len(httpTours) {
		slot := u.Slot()
		u.follow(httpTours[n], func(request string) (string, bool) { return u.exchangeHTTP(slot, request) })
	} else if u.Redis.Connect() == nil {
		u.follow(redisTours[n-len(httpTours)], u.exchangeRedis)
	}
}

// follow makes the requests of a tour. send returns the answer, and whether a valid request may get it during a fault.
func (u *user) follow(tour []exchange, send func(request string) (answer string, transient bool)) {
	u.mu.Lock()
	u.tours++
	name := fmt.Sprint(tourPrefix, u.tours, "-")
	u.mu.Unlock()

	var group, story string
	for _, e := range tour {
		if u.world.ReadOnly() || u.world.Ending() {
			return
		}
		request := strings.NewReplacer("@", name, "^", group).Replace(e.request)
		answer, transient := send(request)
		story += fmt.Sprintf("%s: %.300q\n", request, answer)

		groups := compiled(e.answer).FindStringSubmatch(answer)
		if groups == nil && !transient && !u.history.cluster.Ended() {
			u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%sthe last answer does not match %s", story, e.answer))
		}
		if groups == nil {
			return
		}
		if len(groups) > 1 {
			group = groups[1]
		}
	}
}

// expressions caches the results of compiled.
var expressions sync.Map

func compiled(answer string) *regexp.Regexp {
	found, ok := expressions.Load(answer)
	if !ok {
		found, _ = expressions.LoadOrStore(answer, regexp.MustCompile(`(?s)\A(?:`+answer+`)`))
	}
	return found.(*regexp.Regexp)
}

func (u *user) exchangeRedis(request string) (answer string, transient bool) {
	answer = u.Redis.Pipeline(request)[0]
	return answer, mayAnswerValidCommand(u.world.Plan, answer)
}

func (u *user) exchangeHTTP(slot int, request string) (answer string, transient bool) {
	ctx, cancel := u.WithTimeout()
	defer cancel()
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	r, err := u.Send(ctx, slot, method, path, body)
	if err != nil {
		return err.Error(), true
	}

	// Tokens may be rotating, and a tour lacks the admin token.
	denied := u.world.Plan.Secure && (r.Status == http.StatusUnauthorized || r.Status == http.StatusForbidden)
	return r.String(), denied || r.Status >= http.StatusInternalServerError || r.Status == http.StatusTooManyRequests
}
