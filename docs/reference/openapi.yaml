openapi: 3.1.0
info:
  title: Vltava over HTTP
  version: "1"
  summary: Records, keys, and Durable Streams without forks and subscriptions.
  description: |
    The API of `vltava gateway` and of `createHandler`, which puts its `basePath` before these paths.
    A 4xx means that nothing was stored. A method that a path lacks gets 405, and OPTIONS is a CORS preflight.
    A header or parameter that would change the meaning of an operation which does not take it gets 400, such as Content-Range.
    The operator can name request headers that are stored with a record, and one that counts as Idempotency-Key.
    Every response has `Cache-Control`, and headers that keep a browser from running its content.
  license: { name: Apache 2.0, identifier: Apache-2.0 }
servers:
  - url: http://127.0.0.1:7180
security:
  - {}
  - bearer: []
  - basic: []

paths:
  /v1/topics/{topic}/records:
    parameters:
      - $ref: "#/components/parameters/Topic"
      - {
          name: key,
          in: query,
          description: The key to write or to read.,
          schema: { type: string, minLength: 1 },
        }
    get:
      operationId: readRecords
      summary: Read committed records
      parameters:
        - $ref: "#/components/parameters/Offset"
        - $ref: "#/components/parameters/Live"
        - $ref: "#/components/parameters/Cursor"
        - $ref: "#/components/parameters/LastEventId"
        - $ref: "#/components/parameters/IfNoneMatch"
        - {
            name: partition,
            in: query,
            description: Needed if the read would span over 64 partitions.,
            schema: { type: integer, minimum: 0 },
          }
        - $ref: "#/components/parameters/IfMatchOnRead"
      responses:
        "200":
          description: A page of about 1 MiB at most, or events whose data is such a page.
          headers:
            Stream-Next-Offset: { $ref: "#/components/headers/StreamNextOffsetOptional" }
            Stream-Up-To-Date: { $ref: "#/components/headers/StreamUpToDate" }
            Stream-Cursor: { $ref: "#/components/headers/StreamCursor" }
            ETag: { $ref: "#/components/headers/ETagOptional" }
            X-Accel-Buffering: { $ref: "#/components/headers/XAccelBuffering" }
          content:
            application/json:
              schema: { type: array, items: { $ref: "#/components/schemas/Record" } }
            text/event-stream:
              schema: { $ref: "#/components/schemas/Events" }
        "204": { $ref: "#/components/responses/NoData" }
        "304": { $ref: "#/components/responses/PageNotModified" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "410": { $ref: "#/components/responses/Gone" }
        "412": { $ref: "#/components/responses/ConditionFailed" }
        "500": { $ref: "#/components/responses/Failed" }
        "501": { $ref: "#/components/responses/NotImplemented" }
        "503": { $ref: "#/components/responses/Unavailable" }
    post:
      operationId: sendRecords
      summary: Write records
      parameters:
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfAbsent"
        - name: delay
          in: query
          description: Deliver after this time, such as 10m. It takes neither a condition nor an Idempotency-Key.
          schema: { type: string }
      requestBody:
        required: true
        description: The value of one record. With application/x-ndjson, each line is a record, and the response is an array.
        content: { "*/*": {}, application/x-ndjson: {} }
      responses:
        "200":
          description: The records are committed.
          headers:
            ETag: { $ref: "#/components/headers/ETagOptional" }
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/Receipt"
                  - { type: array, items: { $ref: "#/components/schemas/Receipt" } }
        "202":
          description: The delayed records are stored as timers.
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/Timer"
                  - { type: array, items: { $ref: "#/components/schemas/Timer" } }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "408": { $ref: "#/components/responses/BodyTimedOut" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/ConditionFailed" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedEncoding" }
        "500": { $ref: "#/components/responses/Failed" }
        "501": { $ref: "#/components/responses/NotImplemented" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }

  /v1/topics/{topic}/keys/{key}:
    description: The topic needs a key index.
    parameters:
      - $ref: "#/components/parameters/Topic"
      - { name: key, in: path, required: true, schema: { type: string } }
    get:
      operationId: getKey
      summary: Read the latest value of a key
      parameters:
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IfMatchOnRead"
      responses:
        "200":
          description: The value, with the content type that it was written with.
          headers:
            ETag: { $ref: "#/components/headers/ETag" }
          content: { "*/*": {} }
        "304": { $ref: "#/components/responses/KeyNotModified" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "412": { $ref: "#/components/responses/ConditionFailed" }
        "500": { $ref: "#/components/responses/Failed" }
        "501": { $ref: "#/components/responses/NotImplemented" }
        "503": { $ref: "#/components/responses/Unavailable" }
    head:
      operationId: getKeyVersion
      summary: Read the version of a key
      parameters:
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IfMatchOnRead"
      responses:
        "200":
          description: The key has a value.
          headers:
            ETag: { $ref: "#/components/headers/ETag" }
        "304": { $ref: "#/components/responses/KeyNotModified" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "412": { $ref: "#/components/responses/ConditionFailed" }
        "500": { $ref: "#/components/responses/Failed" }
        "501": { $ref: "#/components/responses/NotImplemented" }
        "503": { $ref: "#/components/responses/Unavailable" }
    put:
      operationId: putKey
      summary: Write a key
      parameters:
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfAbsent"
      requestBody:
        content: { "*/*": {} }
      responses:
        "200":
          description: The value is committed.
          headers:
            ETag: { $ref: "#/components/headers/ETag" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Receipt" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "408": { $ref: "#/components/responses/BodyTimedOut" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/ConditionFailed" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedEncoding" }
        "500": { $ref: "#/components/responses/Failed" }
        "501": { $ref: "#/components/responses/NotImplemented" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
    delete:
      operationId: deleteKey
      summary: Write a tombstone
      parameters:
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfAbsent"
      responses:
        "204":
          description: The tombstone is committed. The earlier records of the key stay.
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/ConditionFailed" }
        "500": { $ref: "#/components/responses/Failed" }
        "501": { $ref: "#/components/responses/NotImplemented" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }

  /v1/topics/{topic}/streams/{path}:
    parameters:
      - $ref: "#/components/parameters/Topic"
      - {
          name: path,
          in: path,
          required: true,
          description: It may contain slashes.,
          schema: { type: string },
        }
    get:
      operationId: readStream
      summary: Read a stream
      parameters:
        - $ref: "#/components/parameters/Offset"
        - $ref: "#/components/parameters/Live"
        - $ref: "#/components/parameters/Cursor"
        - $ref: "#/components/parameters/LastEventId"
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IfMatchOnRead"
      responses:
        "200":
          description: A page in the content type of the stream, or events. A page of a JSON stream is an array.
          headers:
            Stream-Next-Offset: { $ref: "#/components/headers/StreamNextOffsetOptional" }
            Stream-Up-To-Date: { $ref: "#/components/headers/StreamUpToDate" }
            Stream-Closed: { $ref: "#/components/headers/StreamClosed" }
            Stream-Cursor: { $ref: "#/components/headers/StreamCursor" }
            ETag: { $ref: "#/components/headers/ETagOptional" }
            Stream-SSE-Data-Encoding: { $ref: "#/components/headers/StreamSSEDataEncoding" }
            X-Accel-Buffering: { $ref: "#/components/headers/XAccelBuffering" }
          content:
            "*/*": {}
            text/event-stream:
              schema: { $ref: "#/components/schemas/Events" }
        "204": { $ref: "#/components/responses/NoData" }
        "304": { $ref: "#/components/responses/PageNotModified" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "410": { $ref: "#/components/responses/Gone" }
        "412": { $ref: "#/components/responses/ConditionFailed" }
        "500": { $ref: "#/components/responses/Failed" }
        "501": { $ref: "#/components/responses/NotImplemented" }
        "503": { $ref: "#/components/responses/Unavailable" }
    head:
      operationId: describeStream
      summary: Read the end and the settings of a stream
      parameters:
        - $ref: "#/components/parameters/IfMatchOnRead"
      responses:
        "200":
          description: The stream exists, and has this Content-Type.
          headers:
            Stream-Next-Offset: { $ref: "#/components/headers/StreamNextOffset" }
            Stream-Closed: { $ref: "#/components/headers/StreamClosed" }
            Stream-TTL: { $ref: "#/components/headers/StreamTTL" }
            Stream-Expires-At: { $ref: "#/components/headers/StreamExpiresAt" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/ConditionFailed" }
        "500": { $ref: "#/components/responses/Failed" }
        "501": { $ref: "#/components/responses/NotImplemented" }
        "503": { $ref: "#/components/responses/Unavailable" }
    put:
      operationId: createStream
      summary: Create a stream
      parameters:
        - {
            name: If-None-Match,
            in: header,
            description: Respond with 412 if the stream exists.,
            schema: { type: string, const: "*" },
          }
        - $ref: "#/components/parameters/StreamClosed"
        - {
            name: Stream-TTL,
            in: header,
            description: Expire this many seconds after the last use.,
            schema: { type: integer, minimum: 0 },
          }
        - {
            name: Stream-Expires-At,
            in: header,
            description: Expire at this time instead.,
            schema: { type: string, format: date-time },
          }
      requestBody:
        description: The first data. Content-Type becomes that of the stream.
        content: { "*/*": {} }
      responses:
        "200":
          description: The stream exists already with the same settings. The body is not stored.
          headers:
            Stream-Next-Offset: { $ref: "#/components/headers/StreamNextOffset" }
            Stream-Closed: { $ref: "#/components/headers/StreamClosed" }
        "201":
          description: The stream is created.
          headers:
            Stream-Next-Offset: { $ref: "#/components/headers/StreamNextOffset" }
            Stream-Closed: { $ref: "#/components/headers/StreamClosed" }
            Location: { $ref: "#/components/headers/Location" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "408": { $ref: "#/components/responses/BodyTimedOut" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/ConditionFailed" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedEncoding" }
        "500": { $ref: "#/components/responses/Failed" }
        "501": { $ref: "#/components/responses/NotImplemented" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
    post:
      operationId: appendToStream
      summary: Append to a stream, or close it
      description: The three Producer headers come together, and make the request safe to repeat. A Stream-TTL or Stream-Expires-At that is not the stream's gets a 409.
      parameters:
        - $ref: "#/components/parameters/StreamClosed"
        - { name: Producer-Id, in: header, schema: { type: string, minLength: 1, maxLength: 128 } }
        - {
            name: Producer-Epoch,
            in: header,
            description: A higher one fences the lower ones.,
            schema: { type: integer, minimum: 0 },
          }
        - {
            name: Producer-Seq,
            in: header,
            description: Counts the requests of an epoch from 0.,
            schema: { type: integer, minimum: 0 },
          }
        - {
            name: Stream-Seq,
            in: header,
            description: Must sort after the last one.,
            schema: { type: string, minLength: 1, maxLength: 128 },
          }
      requestBody:
        description: Data in the content type of the stream. Only a request that closes the stream may have none.
        content: { "*/*": {} }
      responses:
        "200":
          description: The data of a producer is committed.
          headers:
            Stream-Next-Offset: { $ref: "#/components/headers/StreamNextOffset" }
            Stream-Closed: { $ref: "#/components/headers/StreamClosed" }
            Producer-Epoch: { $ref: "#/components/headers/ProducerEpoch" }
            Producer-Seq: { $ref: "#/components/headers/ProducerSeq" }
        "204":
          description: The request is committed and has no producer or no data, or it is a repeat.
          headers:
            Stream-Next-Offset: { $ref: "#/components/headers/StreamNextOffset" }
            Stream-Closed: { $ref: "#/components/headers/StreamClosed" }
            Producer-Epoch: { $ref: "#/components/headers/ProducerEpoch" }
            Producer-Seq: { $ref: "#/components/headers/ProducerSeq" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "408": { $ref: "#/components/responses/BodyTimedOut" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedEncoding" }
        "500": { $ref: "#/components/responses/Failed" }
        "501": { $ref: "#/components/responses/NotImplemented" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
    delete:
      operationId: deleteStream
      summary: Delete a stream and erase its data
      responses:
        "204":
          description: The stream is deleted.
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "500": { $ref: "#/components/responses/Failed" }
        "501": { $ref: "#/components/responses/NotImplemented" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }

components:
  securitySchemes:
    bearer:
      type: http
      scheme: bearer
      description: For a gateway of a cluster that requires authentication. A handler leaves this to its `authorize` function.
    basic:
      type: http
      scheme: basic
      description: For a gateway. The name and password of a user of the cluster, in UTF-8. A browser may send them only from a listed origin.

  parameters:
    Topic: { name: topic, in: path, required: true, schema: { type: string } }
    Offset:
      name: offset
      in: query
      description: -1 for the beginning, now for the end, or a Stream-Next-Offset. A live read needs it; others default to -1.
      schema: { type: string }
    Live:
      name: live
      in: query
      description: Wait for new data.
      schema: { type: string, enum: [long-poll, sse] }
    Cursor:
      name: cursor
      in: query
      description: The last Stream-Cursor.
      schema: { type: string }
    LastEventId:
      name: Last-Event-ID
      in: header
      description: With live=sse, it takes the place of offset. If Accept is text/event-stream, a 503 then comes as a 200 without events.
      schema: { type: string }
    IfNoneMatch:
      name: If-None-Match
      in: header
      description: Respond with 304 if this is still the ETag.
      schema: { type: string }
    IfMatch:
      name: If-Match
      in: header
      description: Write only if the key has this ETag, or with * any value.
      schema: { type: string }
    IfMatchOnRead:
      name: If-Match
      in: header
      description: ETags, or *. The read gets 412 unless one of them is that of the response.
      schema: { type: string }
    IfAbsent:
      name: If-None-Match
      in: header
      description: Write only if the key has no value.
      schema: { type: string, const: "*" }
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: The id of the write, which makes it safe to repeat. The topic needs a key index.
      schema: { type: string }
    StreamClosed:
      name: Stream-Closed
      in: header
      description: Close the stream after this data.
      schema: { type: string, const: "true" }

  headers:
    ETag:
      description: The version of the key.
      required: true
      schema: { type: string }
    ETagOptional:
      description: Names the page of a read that is not live, or the version of a key in a topic with a key index.
      schema: { type: string }
    Location:
      description: The URL of the stream.
      required: true
      schema: { type: string }
    StreamNextOffset:
      description: The end of the stream, as an opaque offset.
      required: true
      schema: { type: string }
    StreamNextOffsetOptional:
      description: The opaque offset for the next read. Events carry it in their data instead.
      schema: { type: string }
    StreamUpToDate:
      description: The read has reached the end.
      schema: { type: string, const: "true" }
    StreamClosed:
      description: No data will follow.
      schema: { type: string, const: "true" }
    StreamCursor:
      description: The cursor for the next long poll.
      schema: { type: string }
    StreamTTL:
      description: In seconds.
      schema: { type: integer, minimum: 0 }
    StreamExpiresAt:
      description: When the stream expires.
      schema: { type: string, format: date-time }
    StreamSSEDataEncoding:
      description: The events of a stream that is neither text nor JSON are encoded.
      schema: { type: string, const: base64 }
    XAccelBuffering:
      description: Keeps nginx from holding events back.
      schema: { type: string, const: "no" }
    ProducerEpoch:
      description: The current epoch of the producer.
      schema: { type: integer, minimum: 0 }
    ProducerSeq:
      description: Its highest stored sequence number.
      schema: { type: integer, minimum: 0 }

  responses:
    NoData:
      description: A long poll has ended without data, or Last-Event-ID is the end of a closed stream.
      headers:
        Stream-Next-Offset: { $ref: "#/components/headers/StreamNextOffsetOptional" }
        Stream-Up-To-Date: { $ref: "#/components/headers/StreamUpToDate" }
        Stream-Closed: { $ref: "#/components/headers/StreamClosed" }
        Stream-Cursor: { $ref: "#/components/headers/StreamCursor" }
    PageNotModified:
      description: The page is unchanged.
      headers:
        Stream-Next-Offset: { $ref: "#/components/headers/StreamNextOffsetOptional" }
        Stream-Up-To-Date: { $ref: "#/components/headers/StreamUpToDate" }
        Stream-Closed: { $ref: "#/components/headers/StreamClosed" }
        ETag: { $ref: "#/components/headers/ETagOptional" }
    KeyNotModified:
      description: The key is unchanged.
      headers:
        ETag: { $ref: "#/components/headers/ETag" }
    BadRequest:
      description: The request is invalid, or its value does not fit the topic.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
            properties:
              code:
                {
                  enum:
                    [
                      BAD_REQUEST,
                      INVALID_ARGUMENT,
                      INVALID_RECORD,
                      INVALID_TOPIC,
                      INVALID_VALUE,
                      KEY_INDEX_REQUIRED,
                    ],
                }
              definite: { const: true }
    Unauthorized:
      description: The credentials are missing or refused.
      headers:
        WWW-Authenticate: { required: true, schema: { type: string } }
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
            properties:
              code: { enum: [UNAUTHORIZED, SASL_AUTHENTICATION_FAILED] }
              definite: { const: true }
    Forbidden:
      description: The caller or its origin may not do this, or its producer is fenced.
      headers:
        Producer-Epoch: { $ref: "#/components/headers/ProducerEpoch" }
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
            properties:
              code:
                {
                  enum:
                    [
                      FORBIDDEN,
                      ORIGIN_NOT_ALLOWED,
                      STALE_PRODUCER_EPOCH,
                      CLUSTER_AUTHORIZATION_FAILED,
                      TOPIC_AUTHORIZATION_FAILED,
                      POLICY_VIOLATION,
                    ],
                }
              definite: { const: true }
    NotFound:
      description: There is no such topic, partition, key or stream, or the topic is not served.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
            properties:
              code: { enum: [NOT_FOUND, UNKNOWN_TOPIC_OR_PARTITION] }
              definite: { const: true }
    MethodNotAllowed:
      description: The topic is typed, and has no tombstones.
      headers:
        Allow: { required: true, schema: { type: string } }
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
            properties:
              code: { enum: [METHOD_NOT_ALLOWED] }
              definite: { const: true }
    BodyTimedOut:
      description: The body did not arrive within 30 seconds.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
            properties:
              code: { enum: [BODY_TIMED_OUT] }
              definite: { const: true }
    Conflict:
      description: The request contradicts the state of the stream, the key holds no stream, or the Idempotency-Key is that of an erased record.
      headers:
        Stream-Next-Offset: { $ref: "#/components/headers/StreamNextOffsetOptional" }
        Stream-Closed: { $ref: "#/components/headers/StreamClosed" }
        Producer-Expected-Seq:
          description: The next sequence after a gap. In any other conflict, the sequence of the request.
          schema: { type: integer, minimum: 0 }
        Producer-Received-Seq: { schema: { type: integer, minimum: 0 } }
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
            properties:
              code:
                {
                  enum:
                    [
                      STREAM_CONFLICT,
                      STREAM_CLOSED,
                      SEQUENCE_CONFLICT,
                      TOO_MANY_PRODUCERS,
                      NOT_A_STREAM,
                      DUPLICATE_RESOURCE,
                    ],
                }
              definite: { const: true }
    Gone:
      description: Data after the offset is deleted or lost, or the offset belongs to something else.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
            properties:
              code: { enum: [OFFSET_GONE] }
              definite: { const: true }
    ConditionFailed:
      description: The condition does not hold.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
            properties:
              code: { enum: [CONDITION_FAILED] }
              definite: { const: true }
    TooLarge:
      description: The body, with its key and headers, exceeds the topic's max.message.bytes, or has over 10,000 lines.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
            properties:
              code: { enum: [BODY_TOO_LARGE, MESSAGE_TOO_LARGE, RECORD_TOO_LARGE] }
              definite: { const: true }
    UnsupportedEncoding:
      description: The body is compressed.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
            properties:
              code: { enum: [UNSUPPORTED_ENCODING] }
              definite: { const: true }
    Failed:
      description: INTERNAL_ERROR, or an error of the client that a retry does not fix.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    NotImplemented:
      description: The request needs forks or subscriptions.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
            properties:
              code: { enum: [NOT_IMPLEMENTED, UNSUPPORTED_VERSION] }
              definite: { const: true }
    Unavailable:
      description: BUSY, or a passing error of the client. Nothing was stored; try again.
      headers:
        Retry-After: { required: true, schema: { type: integer, minimum: 0 } }
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
            properties:
              definite: { const: true }
    OutcomeUnknown:
      description: The write may be stored. Repeat it with the same Idempotency-Key or Producer headers.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
            properties:
              definite: { const: false }

  schemas:
    Error:
      type: object
      required: [code, message, definite]
      additionalProperties: false
      properties:
        code: { type: string, description: The codes of the client are listed in errors.md. }
        message: { type: string }
        definite: { type: boolean, description: Whether it is certain that nothing was stored. }
    Receipt:
      type: object
      required: [topic, partition, offset, timestamp]
      additionalProperties: false
      properties:
        topic: { type: string }
        partition: { type: integer }
        offset: { type: integer }
        timestamp: { type: integer, description: Milliseconds since 1970. }
        duplicate:
          { type: boolean, description: Whether the Idempotency-Key was known. Only with a key index. }
    Timer:
      type: object
      required: [topic, timerId]
      additionalProperties: false
      properties:
        topic: { type: string }
        timerId: { type: string }
    Record:
      type: object
      required: [topic, partition, offset, timestamp, key, value, headers, keyEncoding, valueEncoding]
      additionalProperties: false
      properties:
        topic: { type: string }
        partition: { type: integer }
        offset: { type: integer }
        timestamp: { type: integer, description: Milliseconds since 1970. }
        key: { type: [string, "null"] }
        value: { type: [string, "null"] }
        keyEncoding: { $ref: "#/components/schemas/Encoding" }
        valueEncoding: { $ref: "#/components/schemas/Encoding" }
        headers:
          type: array
          items:
            type: object
            required: [key, value, valueEncoding]
            additionalProperties: false
            properties:
              key: { type: string }
              value: { type: [string, "null"] }
              valueEncoding: { $ref: "#/components/schemas/Encoding" }
    Encoding: { type: string, enum: [utf8, base64], description: Bytes that are not UTF-8 come as base64. }
    Events:
      type: string
      description: |
        Server-sent events, for a minute at most. A `data` event has a page. A `control` event has JSON with `streamNextOffset`,
        and with `streamCursor`, `upToDate` or `streamClosed`. An `error` event has JSON with `status`, `code` and `message`, and is the last.
