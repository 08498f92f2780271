import { ACL_OPERATIONS } from '../../model/acls.ts'
import {
  GROUP_NAME_MAX_CHARACTERS,
  PERMISSION_NAMES_MAX,
  PRINCIPAL_MAX_CHARACTERS,
  TOPIC_NAME_MAX_CHARACTERS,
} from '../../model/limits.ts'
import { boolean, list, oneOf, struct, text, withFallback } from '../../schema/schema.ts'
import { defineApi } from '../api.ts'

const operationsSchema = list(oneOf(ACL_OPERATIONS), ACL_OPERATIONS.length)

export const describePermissions = defineApi({
  key: 115,
  name: 'describe-permissions',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Tells the caller its principal and its allowed operations. The named topics and groups need not exist.',
  request: struct({
    /** Names of topics. */
    topics: list(text(TOPIC_NAME_MAX_CHARACTERS), PERMISSION_NAMES_MAX),
    /** Names of groups. */
    groups: list(text(GROUP_NAME_MAX_CHARACTERS), PERMISSION_NAMES_MAX),
  }),
  response: struct({
    /** `User:ANONYMOUS` without a login. */
    principal: text(PRINCIPAL_MAX_CHARACTERS),
    /** Whether rules or the scopes of a token bind the caller. */
    isEnforced: boolean(),
    /** The setting `authorizer` of this node. */
    isAuthorizerOn: boolean(),
    /** The operations on the cluster. `all` is spelled out. */
    cluster: operationsSchema,
    /** Whether it may create a topic of some name. */
    mayCreateTopics: boolean(),
    /** In the order of the request. */
    topics: list(operationsSchema, PERMISSION_NAMES_MAX),
    /** In the order of the request. */
    groups: list(operationsSchema, PERMISSION_NAMES_MAX),
    /** The topics of the request that it may delete only through `delete` on the cluster, which does not cover their records. */
    deletableThroughCluster: withFallback(list(text(TOPIC_NAME_MAX_CHARACTERS), PERMISSION_NAMES_MAX), []),
  }),
  errors: ['BROKER_FENCED'],
})
