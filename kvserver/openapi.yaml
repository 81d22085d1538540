openapi: 3.1.0
info:
  title: seaworthy key-value store
  version: "1"
  description: |
    Every replica accepts every request, and forwards it to the leader if necessary. Keys and values are bytes. Error
    responses have the body Error. A write with the headers Session and Serial is safe to retry, and takes effect at
    most once. A request waits up to ten seconds for a leader; the header Timeout-Ms can shorten that.

    A condition, parameter or body that a route does not honour is refused with bad_request. Every response names its
    cluster in the headers Seaworthy-Cluster and Seaworthy-History. If a request repeats them, any other cluster refuses
    it with other_cluster.
security:
  - token: []
components:
  securitySchemes:
    token: {type: http, scheme: bearer, description: "Required only if the cluster was started with --token-file."}
  parameters:
    key: {name: key, in: path, required: true, schema: {type: string}, description: "Up to 1 KiB. Slashes need no escaping."}
    consistency:
      name: consistency
      in: query
      description: |
        linearizable is the default. lease is faster, and linearizable as long as clock drift stays within the configured
        bound. stale returns this replica's current state. In the response, the header Consistency is the level that was
        used, and Index the last applied entry. For a stale read, Age-Ms is an upper bound on the age of the state.
        With max_age=2s, a stale read becomes linearizable if that bound is higher.
      schema: {type: string, enum: [linearizable, lease, stale]}
    session: {name: Session, in: header, schema: {type: integer}}
    serial: {name: Serial, in: header, schema: {type: integer}, description: "Starts at 1, and increases with each command of the session. Reusing it for another command is refused with serial_reused."}
    txn: {name: txn, in: path, required: true, schema: {type: integer}}
    id: {name: id, in: path, required: true, schema: {type: integer}}
  schemas:
    Written: {type: object, properties: {version: {type: integer}, number: {type: integer}, count: {type: integer}}}
    Error:
      type: object
      properties:
        code: {type: string, enum: [bad_request, unauthorized, cross_origin, no_txn, failed, not_found, conflict, not_a_number, overflow, too_large, compacted, session_unknown, serial_old, serial_reused, wrong_method, refused, id_used, other_cluster, removed, busy, no_leader, not_leader, stopped, unknown, timeout]}
        message: {type: string}
        applied: {type: string, enum: ["no", unknown], description: "no: the request had no effect and never will. unknown: it may have taken effect, or may do so later."}
        leader: {type: string}
        version: {type: integer}
        oldest: {type: integer}
        value: {type: string, description: "The key's value, if a condition does not hold. In all JSON, bytes that are not UTF-8 are encoded in base64, with the prefix base64:."}
paths:
  /v1/kv/{key}:
    parameters: [{$ref: "#/components/parameters/key"}]
    get:
      summary: Get the raw value of a key
      description: The ETag is the key's version. If the key expires, Ttl-Ms is a lower bound on its remaining time to live.
      parameters: [{$ref: "#/components/parameters/consistency"}]
      responses: {"200": {description: value}, "304": {description: If-None-Match matches the version}, "404": {description: no such key}, "412": {description: If-Match does not match the version}}
    put:
      summary: Set a key to the request body
      description: |
        With If-Match, the key must have one of the listed versions, or any version for *. With "If-None-Match: *", it
        must not exist. With ?ttl=30s the key expires after that time; otherwise it does not expire.
      responses: {"200": {description: Written}, "412": {description: the condition does not hold}}
    post:
      summary: Modify a key
      description: "?append appends the body, ?increment=N adds N to an integer, and ?ttl=30s or ?ttl=never changes the expiry."
      responses: {"200": {description: Written}}
    delete:
      summary: Delete a key; with If-Match, only if it has that version
      responses: {"200": {description: Written}, "404": {description: no such key}, "412": {description: the condition does not hold}}
  /v1/scan:
    get:
      summary: List keys in order
      description: |
        Select the range with ?prefix, or with ?start and ?end. ?limit bounds the page, ?reverse reverses the order, and
        ?keys omits the values. If more is true, next is the URL of the next page.
      parameters: [{$ref: "#/components/parameters/consistency"}]
      responses: {"200": {description: "items, more, next"}}
    delete:
      summary: Delete a range of keys atomically; deleting all keys needs ?all
      responses: {"200": {description: Written}}
  /v1/watch:
    get:
      summary: Watch changes in log order, starting at an index
      description: |
        With "Accept: text/event-stream", the response has one event for each entry that has changed the range. Its id is
        the entry's index, and its data a list of changes. An event without data is a progress notification.

        Otherwise the request is a long poll. It returns {changes, next} as soon as there is a change, or with no changes
        after ?wait. Pass next as ?from to continue.

        A change has index, key, version, and either value or gone ("deleted" or "expired"). The changes of one entry are
        delivered together, with each key at most once.

        To miss no change, read the keys with /v1/scan, and watch from the header Index of the first page, plus one. All
        replicas deliver the same changes; one that lags delivers them later. An empty poll or a progress notification
        guarantees that no write acknowledged before it is still undelivered.
      parameters:
        - {name: prefix, in: query, schema: {type: string}, description: "Alternatively key for a single key, or start and end for a range. The default is all keys."}
        - {name: from, in: query, schema: {type: integer}, description: "The first log index to deliver. Without it and without the header Last-Event-ID, the watch starts now."}
        - {name: wait, in: query, schema: {type: string}, description: "How long a poll waits. The default is 10s, and the maximum 1m."}
      responses: {"200": {description: changes}, "410": {description: "compacted: this replica has changes only from the index oldest on; read the keys again"}}
  /v1/txn:
    post:
      summary: Read and write several keys atomically, if all conditions hold
      description: |
        The body is {if: [{key, version|value|exists}], read: [key], write: [{key, put|append|increment|delete}]}. A put
        may have a ttl, such as 30s. A write with only a ttl changes the key's expiry.
      responses: {"200": {description: "version, items"}, "412": {description: a condition does not hold}}
  /v1/txns:
    post:
      summary: Open an interactive transaction on this replica; it expires after an idle minute
      responses: {"200": {description: "txn: its ID"}}
  /v1/txns/{txn}:
    parameters: [{$ref: "#/components/parameters/txn"}]
    post:
      summary: Commit the transaction, unless a key that it has read has changed
      responses: {"200": {description: version}, "412": {description: a key has changed; retry the transaction}}
    delete:
      summary: Abort the transaction
      responses: {"200": {description: aborted}}
  /v1/txns/{txn}/kv/{key}:
    parameters: [{$ref: "#/components/parameters/txn"}, {$ref: "#/components/parameters/key"}]
    get:
      summary: Get a key, as this transaction sees it
      responses: {"200": {description: value}, "404": {description: no such key}}
    put:
      summary: Set the key to the body when the transaction commits; with ?ttl=30s it expires that long after the commit
      responses: {"200": {description: buffered}}
    delete:
      summary: Delete the key when the transaction commits
      responses: {"200": {description: buffered}}
  /v1/command:
    post:
      summary: Execute any command, in the binary encoding of package kv
      description: The response is an encoded reply. With ?ttl=30s, the key that the command sets expires after that time.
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
      summary: Get the status of this replica and its peer connections
      responses: {"200": {description: status}}
  /v1/cluster:
    get:
      summary: Get the status of all members
      responses: {"200": {description: replicas}}
  /v1/leader:
    get:
      summary: Get the leader
      responses: {"200": {description: member}, "503": {description: no leader is known}}
    post:
      summary: Transfer leadership to the replica ?to=ID, or to the most up-to-date voter
      responses: {"200": {description: member}}
  /v1/members:
    get:
      summary: List the members
      responses: {"200": {description: members}}
    post:
      summary: "Add a replica: {id, address, client, kind}"
      responses: {"200": {description: members}, "409": {description: refused}}
  /v1/members/{id}:
    parameters: [{$ref: "#/components/parameters/id"}]
    post:
      summary: Make a learner a voter with ?promote, or a voter a learner with ?demote
      responses: {"200": {description: members}}
    put:
      summary: "Change the addresses of a member: {address, client}"
      responses: {"200": {description: members}}
    delete:
      summary: Remove a replica permanently
      responses: {"200": {description: members}}
  /v1/snapshot:
    post:
      summary: Take a snapshot and compact the log of this replica
      responses: {"200": {description: "index: the last entry in the snapshot"}}
  /v1/backup:
    get:
      summary: Download a backup with every acknowledged write, for kvd restore
      responses: {"200": {description: backup}}
  /v1/events:
    get:
      summary: Stream updates of the status page, once a second, as server-sent events
      responses: {"200": {description: "text/event-stream"}}
  /{$}:
    get:
      summary: Show the status page; a browser prompts for the token as the password
      responses: {"200": {description: page}}
  /livez:
    get:
      summary: Liveness check; succeeds unless the replica has failed
      responses: {"200": {description: ok}}
  /readyz:
    get:
      summary: Readiness check; succeeds if this replica has a quorum and has applied every acknowledged write
      responses: {"200": {description: ok}}
  /metrics:
    get:
      summary: Prometheus metrics
      responses: {"200": {description: text}}
  /riot:
    description: "This route and the following ones serve programs written for github.com/laohanlinux/riot. The key is ?key=KEY, and an error is {errCode, msg}."
    get:
      summary: Get the raw value; ?qs=0 allows a stale read
      responses: {"200": {description: value}, "404": {description: no such key}}
    post:
      summary: Set the key to the body, which must not be empty
      responses: {"200": {description: done}}
    delete:
      summary: Delete the key, if it exists
      responses: {"200": {description: done}}
  /riot/bucket:
    post:
      summary: "Create the bucket named by the body. It holds the keys that begin with its name and a slash. Responses are {ret, data}"
      responses: {"200": {description: done}}
  /riot/bucket/{bucket}:
    get:
      summary: Count the keys of a bucket
      responses: {"200": {description: KeyN}, "404": {description: no such bucket}}
    delete:
      summary: Delete the bucket and all its keys atomically
      responses: {"200": {description: done}}
  /riot/bucket/{bucket}/key/{key}:
    get:
      summary: Get the value
      responses: {"200": {description: value}, "404": {description: no such key}}
    post:
      summary: Set the key to the body
      responses: {"200": {description: done}, "404": {description: no such bucket}}
    delete:
      summary: Delete the key, if it exists
      responses: {"200": {description: done}}
  /admin/{command}:
    get:
      summary: "status, peer, leader or lrpc: {results, error, time}; error is 0 on success"
      responses: {"200": {description: answer}}
  /admin/join:
    post:
      summary: "Add the member {ip, port}, unless it exists; a new one also needs id, and client for its client address"
      responses: {"200": {description: answer}}
  /admin/remove:
    delete:
      summary: "Remove the member {ip, port}"
      responses: {"200": {description: answer}}
