openapi: 3.1.0
info:
  title: seaworthy key-value store
  version: "1"
  description: |
    Every replica takes every request, and passes on to the leader what only that can answer. Keys and values are bytes.
    An answer that is an error has the body Error. With the headers Session and Serial a write may be repeated until it is
    answered, and takes effect once. A request waits up to ten seconds for a leader, or as long as the header Timeout-Ms says.

    A condition, parameter or body that a route does not honour is refused with bad_request. Every response names its cluster in the
    headers Seaworthy-Cluster and Seaworthy-History; a request that repeats them is refused with other_cluster by any other cluster.
security:
  - token: []
components:
  securitySchemes:
    token: {type: http, scheme: bearer, description: "Only if the cluster was started with --token-file."}
  parameters:
    key: {name: key, in: path, required: true, schema: {type: string}, description: "Up to 1 KiB; slashes may stand as they are."}
    consistency:
      name: consistency
      in: query
      description: "linearizable (default); lease: the same, under a bound on clocks, and faster; stale: what this replica has. The header Consistency says which it was, Index up to which entry, and Age-Ms for how long this replica has heard no leader; with max_age=2s a state that may be older is not used."
      schema: {type: string, enum: [linearizable, lease, stale]}
    session: {name: Session, in: header, schema: {type: integer}}
    serial: {name: Serial, in: header, schema: {type: integer}, description: "From 1 on, one higher with each command of the session. Using it for another command is refused with serial_reused."}
    txn: {name: txn, in: path, required: true, schema: {type: integer}}
    id: {name: id, in: path, required: true, schema: {type: integer}}
  schemas:
    Written: {type: object, properties: {version: {type: integer}, number: {type: integer}, count: {type: integer}}}
    Error:
      type: object
      properties:
        code: {type: string, enum: [bad_request, unauthorized, cross_origin, no_txn, failed, not_found, conflict, not_a_number, overflow, too_large, compacted, session_unknown, serial_old, serial_reused, wrong_method, refused, id_used, other_cluster, removed, busy, no_leader, not_leader, stopped, unknown, timeout]}
        message: {type: string}
        applied: {type: string, enum: ["no", unknown], description: "Whether the request has taken effect. No: and it never will."}
        leader: {type: string}
        version: {type: integer}
        oldest: {type: integer}
        value: {type: string, description: "Of the key, after a condition that does not hold. Bytes that are no UTF-8 are base64: and their base64, here and everywhere."}
paths:
  /v1/kv/{key}:
    parameters: [{$ref: "#/components/parameters/key"}]
    get:
      summary: The value as it is; its version is the ETag, and Ttl-Ms says for how many milliseconds it lives at least, if it expires
      parameters: [{$ref: "#/components/parameters/consistency"}]
      responses: {"200": {description: value}, "304": {description: If-None-Match has its version}, "404": {description: no such key}, "412": {description: If-Match has other versions}}
    put:
      summary: "Set the key to the body; with If-Match only if it has one of those versions (*: any), with If-None-Match: * only if there is none; with ?ttl=30s it expires after that time, and without it never"
      responses: {"200": {description: Written}, "412": {description: the condition does not hold}}
    post:
      summary: "Change the value: ?append adds the body to it, ?increment=N a number; or when the key expires: ?ttl=30s, ?ttl=never"
      responses: {"200": {description: Written}}
    delete:
      summary: Delete the key; with If-Match only if it has that version
      responses: {"200": {description: Written}, "404": {description: no such key}, "412": {description: the condition does not hold}}
  /v1/scan:
    get:
      summary: "Keys in order: ?prefix, or ?start and ?end; ?limit, ?reverse, ?keys. Next is the query for those that follow"
      parameters: [{$ref: "#/components/parameters/consistency"}]
      responses: {"200": {description: "items, more, next"}}
    delete:
      summary: Delete a range of keys, all at once; ?all for all there are
      responses: {"200": {description: Written}}
  /v1/watch:
    get:
      summary: What changes, in order, from an entry of the log on
      description: |
        With "Accept: text/event-stream" there is an event for each entry that has changed something, with the index of the entry as id and
        a list of changes as data; an event without data only says how far the watch has come. Otherwise the answer comes as soon as there is
        something, or after the time ?wait with nothing: {changes, next}, where next is the ?from to go on with. A change has the index of its
        entry, key, version, and value, or gone: deleted or expired. All changes of an entry come together, and each key once.

        To miss nothing, read the keys (/v1/scan, and for several pages the first), and watch from one more than the header Index of that
        answer. Every replica tells the same; one that lags tells it later. An answer without changes, and an event without data, mean that
        nothing has changed that was acknowledged before.
      parameters:
        - {name: prefix, in: query, schema: {type: string}, description: "Or key, for a single one, or start and end; without any of these, all keys."}
        - {name: from, in: query, schema: {type: integer}, description: "The index of the first entry that the watch is about. Without it, and without the header Last-Event-ID, the watch begins now."}
        - {name: wait, in: query, schema: {type: string}, description: "10s unless it says otherwise, and at most 1m."}
      responses: {"200": {description: changes}, "410": {description: "compacted: this replica has only what has changed from the entry oldest on; read the keys again"}}
  /v1/txn:
    post:
      summary: "If all conditions hold, read and write, all at once: {if: [{key, version|value|exists}], read: [key], write: [{key, put|append|increment|delete}]}; a put may have a ttl, such as 30s, and a ttl alone changes when the key expires"
      responses: {"200": {description: "version, items"}, "412": {description: a condition does not hold}}
  /v1/txns:
    post:
      summary: Open a transaction on this replica, to read and write one key after the other; it ends after a minute without a request
      responses: {"200": {description: "txn: its number"}}
  /v1/txns/{txn}:
    parameters: [{$ref: "#/components/parameters/txn"}]
    post:
      summary: Have it take effect as a whole, if no key that it has read has changed
      responses: {"200": {description: version}, "412": {description: a key has changed; begin anew}}
    delete:
      summary: Forget it
      responses: {"200": {description: forgotten}}
  /v1/txns/{txn}/kv/{key}:
    parameters: [{$ref: "#/components/parameters/txn"}, {$ref: "#/components/parameters/key"}]
    get:
      summary: The value, as this transaction has written it, or as the store has it
      responses: {"200": {description: value}, "404": {description: no such key}}
    put:
      summary: Set the key to the body when the transaction commits; with ?ttl=30s it expires that long after the commit
      responses: {"200": {description: noted}}
    delete:
      summary: Delete the key then
      responses: {"200": {description: noted}}
  /v1/command:
    post:
      summary: Any command, in the encoding of package kv; the answer is an encoded reply. With ?ttl=30s a key that it sets expires after that time
      responses: {"200": {description: reply}}
  /v1/sessions:
    post:
      summary: Open a session
      responses: {"200": {description: session}}
  /v1/sessions/{session}:
    delete:
      summary: Close a session
      responses: {"200": {description: closed}}
  /v1/status:
    get:
      summary: What this replica knows about itself and its peers
      responses: {"200": {description: status}}
  /v1/cluster:
    get:
      summary: The same of all replicas
      responses: {"200": {description: replicas}}
  /v1/leader:
    get:
      summary: Who leads
      responses: {"200": {description: member}, "503": {description: nobody}}
    post:
      summary: Hand leadership to another replica; ?to=ID, or to the one that is most up to date
      responses: {"200": {description: member}}
  /v1/members:
    get:
      summary: The members
      responses: {"200": {description: members}}
    post:
      summary: "Add a replica: {id, address, client, kind}"
      responses: {"200": {description: members}, "409": {description: refused}}
  /v1/members/{id}:
    parameters: [{$ref: "#/components/parameters/id"}]
    post:
      summary: ?promote or ?demote
      responses: {"200": {description: members}}
    delete:
      summary: Remove a replica, forever
      responses: {"200": {description: members}}
  /v1/snapshot:
    post:
      summary: Have this replica save its state now, and cut its log
      responses: {"200": {description: "index: the last entry in the snapshot"}}
  /v1/backup:
    get:
      summary: The whole state, with everything that was acknowledged before, for kvd restore
      responses: {"200": {description: backup}}
  /v1/events:
    get:
      summary: The view of the page, again each second, as server-sent events
      responses: {"200": {description: "text/event-stream"}}
  /{$}:
    get:
      summary: A page for people; a browser asks for the token as password
      responses: {"200": {description: page}}
  /livez:
    get:
      summary: 200 as long as the replica has not failed
      responses: {"200": {description: ok}}
  /readyz:
    get:
      summary: 200 if this replica can answer
      responses: {"200": {description: ok}}
  /metrics:
    get:
      summary: Numbers for Prometheus
      responses: {"200": {description: text}}
  /riot:
    description: "This and what follows is for programs written for github.com/laohanlinux/riot: ?key=KEY. An error is {errCode, msg}."
    get:
      summary: The value as it is; with ?qs=0 what this replica has, however old
      responses: {"200": {description: value}, "404": {description: no such key}}
    post:
      summary: Set the key to the body, which must not be empty
      responses: {"200": {description: done}}
    delete:
      summary: Delete the key, if there is one
      responses: {"200": {description: done}}
  /riot/bucket:
    post:
      summary: "Make a bucket; the body is its name. Its keys are all that begin with the name and a slash. Answers are {ret, data}"
      responses: {"200": {description: done}}
  /riot/bucket/{bucket}:
    get:
      summary: How many keys it has
      responses: {"200": {description: KeyN}, "404": {description: no such bucket}}
    delete:
      summary: Delete the bucket and all its keys, all at once
      responses: {"200": {description: done}}
  /riot/bucket/{bucket}/key/{key}:
    get:
      summary: The value
      responses: {"200": {description: value}, "404": {description: no such key}}
    post:
      summary: Set the key to the body
      responses: {"200": {description: done}, "404": {description: no such bucket}}
    delete:
      summary: Delete the key, if there is one
      responses: {"200": {description: done}}
  /admin/{command}:
    get:
      summary: "status, peer, leader or lrpc: {results, error, time}; error is 0 unless something is wrong"
      responses: {"200": {description: answer}}
  /admin/join:
    post:
      summary: "Add the member {ip, port}, unless it is one; a new one also has an id, and client, its address for clients"
      responses: {"200": {description: answer}}
  /admin/remove:
    delete:
      summary: "Remove the member {ip, port}"
      responses: {"200": {description: answer}}
