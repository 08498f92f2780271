// The handshake that opens every connection. A client or a node sends `hello`, and learns the server's identity and API versions. A node
// that connects as a peer (a member of the same cluster) also sends a nonce. The server proves in its response that it knows the cluster
// secret, and the caller then proves the same with `authenticate`. A client authenticates with `log-in` instead, which carries one SASL
// message in each direction.
//
// A forced recovery starts a new history under the same cluster id (ADR 68). Peers exchange `recoveryId`, so that a node from before the
// recovery cannot join the recovered cluster.
import {
  boolean,
  bytes,
  integer,
  list,
  nullable,
  optional,
  struct,
  text,
  withOmittedFallback,
} from '../../base/schema.ts'
import {
  clusterIdSchema,
  incarnationIdSchema,
  nodeIdSchema,
  recoveryIdSchema,
} from '../../model/id-schemas.ts'
import {
  GROUP_NAME_MAX_CHARACTERS,
  LOGIN_TOKEN_MAX_CHARACTERS,
  QUORUM_MEMBERS_MAX,
} from '../../model/limits.ts'
import { defineApi } from './api.ts'

export const NONCE_BYTES = 32
const PROOF_BYTES = 32
export const CLIENT_ID_DEFAULT = 'vltava-client'

const recoveryId = optional(recoveryIdSchema)

/** The identity that a node claims when it connects as a peer. */
const peerClaimSchema = struct({
  nodeId: nodeIdSchema,
  incarnationId: incarnationIdSchema,
  /** The node that the caller intends to reach. The HMAC covers it, so a response cannot be relayed to another node. */
  expectedNodeId: nodeIdSchema,
  nonce: bytes(NONCE_BYTES, NONCE_BYTES),
  /** The forced recovery that the caller belongs to, if there was one. */
  recoveryId,
})

/** The first request of every connection. Any other request before it closes the connection. */
export const hello = defineApi({
  key: 18,
  name: 'hello',
  effect: 'read',
  version: 0,
  caller: 'anyone',
  servedBy: 'node',
  doc: 'Opens a connection: exchanges versions, cluster and node ids. A peer also sends its claimed identity.',
  request: struct({
    /** Software and version of the caller. A node refuses a release of Vltava that is too old. */
    software: text(100),
    /** null if the caller does not know its cluster id: a client, or a node before the cluster is formed. */
    clusterId: nullable(clusterIdSchema),
    peer: nullable(peerClaimSchema),
    /** Whether a log-in request follows. The node then serves nothing else until authentication completes. */
    logsIn: withOmittedFallback(boolean(), false),
    /** The application name for quotas, chosen freely by the client. */
    clientId: withOmittedFallback(text(GROUP_NAME_MAX_CHARACTERS), CLIENT_ID_DEFAULT),
  }),
  response: struct({
    software: text(100),
    clusterId: nullable(clusterIdSchema),
    nodeId: nodeIdSchema,
    incarnationId: incarnationIdSchema,
    isBroker: boolean(),
    isController: boolean(),
    /** The server's nonce and proof of the cluster secret; null unless `peer` was set. */
    proof: nullable(
      struct({
        nonce: bytes(NONCE_BYTES, NONCE_BYTES),
        mac: bytes(PROOF_BYTES, PROOF_BYTES),
        /** The forced recovery that the server belongs to, if there was one. */
        recoveryId,
      }),
    ),
    apiVersions: list(struct({ key: integer(0, 1_000), version: integer(0, 1_000) }), 200),
    /** The number of forced recoveries in the server's history. */
    recoveryCount: optional(integer(0, Number.MAX_SAFE_INTEGER)),
  }),
  errors: [
    'INCONSISTENT_CLUSTER_ID',
    'AUTHENTICATION_FAILED',
    'SASL_AUTHENTICATION_FAILED',
    'INVALID_REQUEST',
    'SERVER_BUSY',
    'UNSUPPORTED_VERSION',
  ],
})

/** The second step of a peer's handshake. Once the peer has proved the cluster secret, the connection counts as that node's. */
export const authenticate = defineApi({
  key: 36,
  name: 'authenticate',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'node',
  doc: 'Proves the cluster secret: HMAC-SHA256 over both nonces, the cluster id, both node ids and incarnations.',
  request: struct({
    mac: bytes(PROOF_BYTES, PROOF_BYTES),
    /** Set by a caller from before the server's recovery. It is not admitted, but gets `voters` if it is a standby of the recovered cluster. */
    asksToRejoin: optional(boolean()),
  }),
  response: struct({
    /** The voters of the recovered cluster, in response to `asksToRejoin`. */
    voters: optional(list(struct({ nodeId: nodeIdSchema, url: text(500) }), QUORUM_MEMBERS_MAX)),
  }),
  errors: ['AUTHENTICATION_FAILED', 'INVALID_REQUEST', 'INCONSISTENT_CLUSTER_ID', 'UNSUPPORTED_VERSION'],
})

/** A SASL message; large enough for an auth token plus its framing. */
const messageSchema = text(LOGIN_TOKEN_MAX_CHARACTERS + 768)

export const logIn = defineApi({
  key: 100,
  name: 'log-in',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'node',
  doc: 'One step of the SASL exchange that the hello announced, or of a re-authentication. An error closes the connection.',
  request: struct({
    /** SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or PLAIN; the same in each step. */
    mechanism: text(20),
    /** The client's next SASL message, as defined by the mechanism's RFC. */
    message: messageSchema,
  }),
  response: struct({
    /** The server's next SASL message; empty if the mechanism has none. */
    message: messageSchema,
    /** After the last step: time until the node closes the connection unless the client re-authenticates. null for no expiry. */
    lifetimeMs: nullable(integer(1, Number.MAX_SAFE_INTEGER)),
  }),
  errors: ['SASL_AUTHENTICATION_FAILED', 'LOGIN_UNAVAILABLE', 'SERVER_BUSY'],
})
