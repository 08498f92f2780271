// The requests about who may do what. Admin clients manage users, ACLs and quotas, and any broker forwards those requests to the active
// controller. Any client can learn what the ACLs allow it without trying the operations, and can get a login token for a part of its
// permissions.
import {
  boolean,
  integer,
  list,
  nullable,
  oneOf,
  optional,
  struct,
  text,
  withFallback,
} from '../../base/schema.ts'
import { ACL_OPERATIONS, ACL_PATTERNS, ACL_PERMISSIONS, ACL_RESOURCES, aclSchema } from '../../model/acls.ts'
import { metadataOffsetSchema } from '../../model/id-schemas.ts'
import {
  ACLS_PER_CHANGE_MAX,
  GROUP_NAME_MAX_CHARACTERS,
  IP_ADDRESS_MAX_CHARACTERS,
  LOGIN_TOKEN_MAX_CHARACTERS,
  PERMISSION_QUERY_RESOURCES_MAX,
  PRINCIPAL_MAX_CHARACTERS,
  SCRAM_ITERATIONS_MAX,
  SECURITY_ENTRIES_PER_PAGE_MAX,
  TOKEN_LIFETIME_MAX_MS,
  TOKEN_SCOPES_MAX,
  TOPIC_NAME_MAX_CHARACTERS,
  TRANSACTIONAL_ID_MAX_CHARACTERS,
} from '../../model/limits.ts'
import { SCOPE_KEY_MAX_CHARACTERS } from '../../model/login.ts'
import { QUOTA_NAMES, quotaEntitySchema, quotaValuesSchema } from '../../model/quotas.ts'
import {
  credentialsSchema,
  SCRAM_MECHANISMS,
  scramMechanismSchema,
  userNameSchema,
} from '../../model/users.ts'
import { defineApi } from './api.ts'

const timeoutMs = integer(0, 300_000)

/** A pagination cursor: a key in the metadata image. The longest is a quota key with two fully escaped names. */
const cursor = nullable(text(5 * PRINCIPAL_MAX_CHARACTERS))

const changeResponse = struct({
  /** The metadata offset at which the change is committed. */
  metadataOffset: metadataOffsetSchema,
})

const aclFilter = struct({
  /** The ACL's principal, matched literally. In every filter field, null matches any value. */
  principal: nullable(text(PRINCIPAL_MAX_CHARACTERS)),
  /** An IP address, a CIDR range, or `*`. */
  host: nullable(text(IP_ADDRESS_MAX_CHARACTERS)),
  /** `all` matches only ACLs for the operation `all`. */
  operation: nullable(oneOf(ACL_OPERATIONS)),
  /** Whether the ACL allows or denies. */
  permission: nullable(oneOf(ACL_PERMISSIONS)),
  /** The resource type. */
  resource: nullable(oneOf(ACL_RESOURCES)),
  /** The resource name or prefix in the ACL. */
  name: nullable(text(TOPIC_NAME_MAX_CHARACTERS)),
  /** `match` selects all ACLs that apply to the named resource: literal, prefixed or `*`. */
  pattern: nullable(oneOf(['match', ...ACL_PATTERNS])),
})

const FORWARDED_API_FIELDS = {
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
} as const
const DESCRIBE_API_ERRORS = ['NOT_CONTROLLER', 'REQUEST_TIMED_OUT'] as const
const ALTER_API_ERRORS = [
  'INVALID_REQUEST',
  'UNSUPPORTED_VERSION',
  'SERVER_BUSY',
  ...DESCRIBE_API_ERRORS,
] as const

export const describeUsers = defineApi({
  key: 105,
  name: 'describe-users',
  effect: 'read',
  ...FORWARDED_API_FIELDS,
  doc: 'Lists a page of the users by name, without salts and keys.',
  request: struct({
    /** `next` of the previous page; null for the first page. */
    after: cursor,
    timeoutMs,
  }),
  response: struct({
    /** The users of this page. */
    entries: list(
      struct({
        /** The user, without `User:`. */
        name: userNameSchema,
        /** One for each mechanism with which the user can log in. */
        credentials: list(
          struct({
            /** The SCRAM mechanism. */
            mechanism: scramMechanismSchema,
            /** The PBKDF2 iteration count. */
            iterations: integer(0, SCRAM_ITERATIONS_MAX),
          }),
          SCRAM_MECHANISMS.length,
        ),
      }),
      SECURITY_ENTRIES_PER_PAGE_MAX,
    ),
    /** null on the last page. */
    next: cursor,
  }),
  errors: DESCRIBE_API_ERRORS,
})

export const alterUser = defineApi({
  key: 106,
  name: 'alter-user',
  effect: 'change',
  ...FORWARDED_API_FIELDS,
  respondsAfterApply: true,
  doc: 'Creates, changes or deletes a user. The client derives the keys, so the password is never sent.',
  request: struct({
    /** The user, without `User:`. */
    name: userNameSchema,
    /** `create` a new user; `replace` all credentials of an existing one; or `merge`: upsert, which ends the other credential unless a `merge` has just set it. */
    mode: oneOf(['create', 'replace', 'merge']),
    /** The new credentials. A user with no remaining credentials is deleted. */
    credentials: credentialsSchema,
    /** For `merge`: credentials to drop, which must exist. */
    removed: list(scramMechanismSchema, SCRAM_MECHANISMS.length),
    timeoutMs,
  }),
  response: changeResponse,
  errors: [
    'RESOURCE_NOT_FOUND',
    'DUPLICATE_RESOURCE',
    'UNACCEPTABLE_CREDENTIAL',
    'POLICY_VIOLATION',
    ...ALTER_API_ERRORS,
  ],
})

export const describeAcls = defineApi({
  key: 107,
  name: 'describe-acls',
  effect: 'read',
  ...FORWARDED_API_FIELDS,
  doc: 'Lists a page of the ACLs, sorted by resource.',
  request: struct({
    /** Selects the ACLs to list. */
    filter: aclFilter,
    /** `next` of the previous page; null for the first page. */
    after: cursor,
    timeoutMs,
  }),
  response: struct({
    /** The ACLs of this page. */
    entries: list(aclSchema, SECURITY_ENTRIES_PER_PAGE_MAX),
    /** null on the last page. */
    next: cursor,
  }),
  errors: DESCRIBE_API_ERRORS,
})

export const createAcls = defineApi({
  key: 108,
  name: 'create-acls',
  effect: 'change',
  ...FORWARDED_API_FIELDS,
  respondsAfterApply: true,
  doc: 'Creates ACLs atomically.',
  request: struct({
    /** An ACL that already exists is not an error. */
    acls: list(aclSchema, ACLS_PER_CHANGE_MAX),
    timeoutMs,
  }),
  response: changeResponse,
  errors: ['POLICY_VIOLATION', ...ALTER_API_ERRORS],
})

export const deleteAcls = defineApi({
  key: 109,
  name: 'delete-acls',
  effect: 'change',
  ...FORWARDED_API_FIELDS,
  respondsAfterApply: true,
  doc: 'Atomically deletes all ACLs that match any of the filters.',
  request: struct({
    /** A filter that matches nothing is not an error. */
    filters: list(aclFilter, ACLS_PER_CHANGE_MAX),
    timeoutMs,
  }),
  response: struct({
    /** The metadata offset at which the change is committed. */
    metadataOffset: metadataOffsetSchema,
    /** The deleted ACLs, one list per filter. An ACL is listed under the first filter that matches it. */
    removed: list(list(aclSchema, ACLS_PER_CHANGE_MAX), ACLS_PER_CHANGE_MAX),
  }),
  errors: ['POLICY_VIOLATION', ...ALTER_API_ERRORS],
})

export const describeQuotas = defineApi({
  key: 110,
  name: 'describe-quotas',
  effect: 'read',
  ...FORWARDED_API_FIELDS,
  doc: 'Lists a page of the stored quotas.',
  request: struct({
    /** Selects the quota entities that have this user, client id or IP address; null fields match anything. */
    filter: quotaEntitySchema,
    /** `next` of the previous page; null for the first page. */
    after: cursor,
    timeoutMs,
  }),
  response: struct({
    /** The quotas of this page. */
    entries: list(
      struct({
        /** The clients that the quotas apply to. */
        entity: quotaEntitySchema,
        /** The quota values; each applies per broker. */
        values: quotaValuesSchema,
      }),
      SECURITY_ENTRIES_PER_PAGE_MAX,
    ),
    /** null on the last page. */
    next: cursor,
  }),
  errors: DESCRIBE_API_ERRORS,
})

export const alterQuotas = defineApi({
  key: 111,
  name: 'alter-quotas',
  effect: 'change',
  ...FORWARDED_API_FIELDS,
  respondsAfterApply: true,
  doc: 'Sets and removes quotas of one entity. Its other quotas stay.',
  request: struct({
    /** The clients that the quotas apply to. */
    entity: quotaEntitySchema,
    /** The quotas to set. */
    values: quotaValuesSchema,
    /** The quotas to remove. */
    removed: list(oneOf(QUOTA_NAMES), QUOTA_NAMES.length),
    /** Validates the change without applying it. */
    validateOnly: boolean(),
    timeoutMs,
  }),
  response: changeResponse,
  errors: ['POLICY_VIOLATION', ...ALTER_API_ERRORS],
})

/** The types of resources that brokers leave out of lists. */
export const LISTED_RESOURCES = ['topic', 'group', 'transactional-id'] as const

const operationsSchema = list(oneOf(ACL_OPERATIONS), ACL_OPERATIONS.length)

export const describePermissions = defineApi({
  key: 115,
  name: 'describe-permissions',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Returns the principal and allowed operations of the caller. The named resources need not exist.',
  request: struct({
    /** Names of topics. */
    topics: list(text(TOPIC_NAME_MAX_CHARACTERS), PERMISSION_QUERY_RESOURCES_MAX),
    /** Names of groups. */
    groups: list(text(GROUP_NAME_MAX_CHARACTERS), PERMISSION_QUERY_RESOURCES_MAX),
    /** Transactional ids. */
    transactionalIds: optional(list(text(TRANSACTIONAL_ID_MAX_CHARACTERS), PERMISSION_QUERY_RESOURCES_MAX)),
  }),
  response: struct({
    /** `User:ANONYMOUS` for an unauthenticated caller. */
    principal: text(PRINCIPAL_MAX_CHARACTERS),
    /** Whether ACLs or token scopes restrict the caller. */
    isEnforced: boolean(),
    /** Whether the `authorizer` config is enabled on this node. */
    isAuthorizerOn: boolean(),
    /** The allowed operations on the cluster, with `all` expanded. */
    cluster: operationsSchema,
    /** Whether the caller may create at least some topics. */
    mayCreateTopics: boolean(),
    /** The allowed operations on each topic, in the order of the request. */
    topics: list(operationsSchema, PERMISSION_QUERY_RESOURCES_MAX),
    /** The allowed operations on each group, in the order of the request. */
    groups: list(operationsSchema, PERMISSION_QUERY_RESOURCES_MAX),
    /**
     * The requested topics that the caller may delete only through a cluster-level ACL. Such an ACL does not permit deleting
     * their records.
     */
    deletableThroughCluster: withFallback(
      list(text(TOPIC_NAME_MAX_CHARACTERS), PERMISSION_QUERY_RESOURCES_MAX),
      [],
    ),
    /** The resource types of which the caller may not describe every name, whether or not such a resource exists. */
    partlyHidden: optional(list(oneOf(LISTED_RESOURCES), LISTED_RESOURCES.length)),
    /** The allowed operations on each transactional id, in the order of the request. Sent if the request has that field. */
    transactionalIds: optional(list(operationsSchema, PERMISSION_QUERY_RESOURCES_MAX)),
  }),
  errors: ['BROKER_FENCED'],
})

/**
 * A client that replays a dead letter copies it to where the letter's headers say, with the client's own permissions. Whoever may write to
 * the dead-letter topic chooses those headers, and could so reach topics that are closed to them. The client therefore first asks a broker
 * whether the ACLs rule that out.
 */
export const checkReplay = defineApi({
  key: 116,
  name: 'check-replay',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: "Returns whether a replay may follow a dead letter's headers without lending its permissions to whoever wrote them.",
  request: struct({
    /** Where the letter is. */
    deadLetterTopic: text(TOPIC_NAME_MAX_CHARACTERS),
    /** The source topic in its headers. */
    topic: text(TOPIC_NAME_MAX_CHARACTERS),
    /** The group in its headers. */
    group: nullable(text(GROUP_NAME_MAX_CHARACTERS)),
    /** Whether the copy goes to the source topic instead of the group's retry topic. */
    toSource: boolean(),
    /** Whether the letter lacks its record, so that the replay reads it from the source topic. */
    readsSource: boolean(),
  }),
  response: struct({
    /** false if the ACLs let a principal write such a letter, but not use that source. */
    isTrusted: boolean(),
  }),
  errors: ['BROKER_FENCED', 'TOPIC_AUTHORIZATION_FAILED'],
})

/**
 * The caller can pass the short-lived token on, for example to a web page. Its scopes name the topics, groups or keys that its holder may
 * use.
 */
export const createToken = defineApi({
  key: 101,
  name: 'create-token',
  effect: 'read',
  version: 1,
  caller: 'client',
  servedBy: 'node',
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
