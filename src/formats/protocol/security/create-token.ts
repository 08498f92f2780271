// An authenticated client sends this request to a node to get a short-lived login token, which it can pass on, for example to a web page.
// The token's scopes name the topics, groups or keys that its holder may use.
import { boolean, integer, list, oneOf, optional, struct, text } from '../../../base/schema.ts'
import {
  GROUP_NAME_MAX_CHARACTERS,
  LOGIN_TOKEN_MAX_CHARACTERS,
  TOKEN_LIFETIME_MAX_MS,
  TOKEN_SCOPES_MAX,
} from '../../../model/limits.ts'
import { SCOPE_KEY_MAX_CHARACTERS } from '../../../model/login.ts'
import { defineApi } from '../api.ts'

export const createToken = defineApi({
  key: 101,
  name: 'create-token',
  effect: 'read',
  version: 1,
  caller: 'client',
  servedBy: 'node',
  oneWay: false,
  doc: 'Signs a token that authenticates as the caller, with its permissions limited to the scopes.',
  request: struct({
    /** What the token may access; at least one scope. */
    scopes: list(
      struct({
        /** The resource type; `topic-key` from version 1. */
        resource: oneOf(['topic', 'group', 'topic-key']),
        /** The resource name. */
        name: text(GROUP_NAME_MAX_CHARACTERS),
        /** Whether `name` is a prefix. */
        isPrefix: boolean(),
        /** The permitted access; groups support only `read`. */
        access: oneOf(['read', 'write']),
        /** With `topic-key`: the one key that is granted, in UTF-8. */
        key: optional(text(SCOPE_KEY_MAX_CHARACTERS)),
        /** With `topic-key`, in place of `key`: the start of the granted keys. */
        keyPrefix: optional(text(SCOPE_KEY_MAX_CHARACTERS)),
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
