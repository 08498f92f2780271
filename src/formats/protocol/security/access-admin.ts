// The requests with which admin clients manage users, ACLs and quotas. Any broker forwards them to the active controller.
import { boolean, integer, list, nullable, oneOf, struct, text } from '../../../base/schema.ts'
import {
  ACL_OPERATIONS,
  ACL_PATTERNS,
  ACL_PERMISSIONS,
  ACL_RESOURCES,
  aclSchema,
} from '../../../model/acls.ts'
import { metadataOffsetSchema } from '../../../model/id-schemas.ts'
import {
  ACLS_PER_CHANGE_MAX,
  IP_ADDRESS_MAX_CHARACTERS,
  PRINCIPAL_MAX_CHARACTERS,
  SCRAM_ITERATIONS_MAX,
  SECURITY_ENTRIES_PER_PAGE_MAX,
  TOPIC_NAME_MAX_CHARACTERS,
} from '../../../model/limits.ts'
import { QUOTA_NAMES, quotaEntitySchema, quotaValuesSchema } from '../../../model/quotas.ts'
import {
  credentialsSchema,
  SCRAM_MECHANISMS,
  scramMechanismSchema,
  userNameSchema,
} from '../../../model/users.ts'
import { defineApi } from '../api.ts'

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
  oneWay: false,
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
