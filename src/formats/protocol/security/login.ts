// A client authenticates its connection with this request, which carries one SASL message in each direction.
import { integer, nullable, struct, text } from '../../../base/schema.ts'
import { LOGIN_TOKEN_MAX_CHARACTERS } from '../../../model/limits.ts'
import { defineApi } from '../api.ts'

/** A SASL message; large enough for an auth token plus its framing. */
const messageSchema = text(LOGIN_TOKEN_MAX_CHARACTERS + 768)

export const logIn = defineApi({
  key: 100,
  name: 'log-in',
  effect: 'read',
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
