import {
  GROUP_NAME_MAX_CHARACTERS,
  LOGIN_TOKEN_MAX_CHARACTERS,
  TOKEN_LIFETIME_MAX_MS,
  TOKEN_SCOPES_MAX,
} from '../../model/limits.ts'
import { boolean, integer, list, nullable, oneOf, struct, text } from '../../schema/schema.ts'
import { defineApi } from '../api.ts'

/** A SASL message; large enough for an auth token plus its framing. */
const messageSchema = text(LOGIN_TOKEN_MAX_CHARACTERS + 768)

export const logIn = defineApi({
  key: 100,
  name: 'log-in',
  version: 0,
  caller: 'client',
  servedBy: 'node',
  oneWay: false,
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

export const createToken = defineApi({
  key: 101,
  name: 'create-token',
  version: 0,
  caller: 'client',
  servedBy: 'node',
  oneWay: false,
  doc: 'Signs a token that authenticates as the caller, with its permissions limited to the scopes.',
  request: struct({
    /** What the token may access; at least one scope. */
    scopes: list(
      struct({
        /** The resource type. */
        resource: oneOf(['topic', 'group']),
        /** The resource name. */
        name: text(GROUP_NAME_MAX_CHARACTERS),
        /** Whether `name` is a prefix. */
        isPrefix: boolean(),
        /** The permitted access; groups support only `read`. */
        access: oneOf(['read', 'write']),
      }),
      TOKEN_SCOPES_MAX,
    ),
    /** Capped by the expiry of the caller's own authentication. */
    lifetimeMs: integer(1_000, TOKEN_LIFETIME_MAX_MS),
  }),
  response: struct({
    /** A JWT for the mechanism OAUTHBEARER. */
    token: text(LOGIN_TOKEN_MAX_CHARACTERS),
    /** The principal of the caller. */
    principal: text(LOGIN_TOKEN_MAX_CHARACTERS),
    /** Milliseconds since 1970. */
    expiresAtMs: integer(0, Number.MAX_SAFE_INTEGER),
  }),
  errors: ['CLUSTER_AUTHORIZATION_FAILED', 'INVALID_REQUEST', 'LOGIN_UNAVAILABLE'],
})
