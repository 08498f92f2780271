// The ACL checks of Kafka's APIs for ACLs, SCRAM users and quotas. Each request is allowed or denied as a whole. The responses to changes
// have no top-level error code, so each of their entries reports the denial.

import { createAclsApi, deleteAclsApi, describeAclsApi } from '../../formats/kafka-wire/apis/acls.ts'
import {
  alterClientQuotasApi,
  alterUserScramCredentialsApi,
  describeClientQuotasApi,
  describeUserScramCredentialsApi,
} from '../../formats/kafka-wire/apis/users.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { KafkaError } from '../serving/kafka-errors.ts'
import { authorizeRequest, DENIAL_MESSAGES_MAX, type Policy } from './policy.ts'

export const SECURITY_POLICIES: readonly Policy[] = [
  authorizeRequest(describeAclsApi, ACTIONS.describeCluster),
  authorizeRequest(createAclsApi, ACTIONS.alterCluster, (error, { creations }) => ({
    results: entryErrors(creations, error),
  })),
  authorizeRequest(deleteAclsApi, ACTIONS.alterCluster, (error, { filters }) => ({
    filterResults: entryErrors(filters, error),
  })),
  authorizeRequest(describeUserScramCredentialsApi, ACTIONS.describeCluster),
  authorizeRequest(alterUserScramCredentialsApi, ACTIONS.alterCluster, (error, { deletions, upsertions }) => {
    const names = new Set([...deletions, ...upsertions].map(({ name }) => name))
    return {
      results: entryErrors(
        [...names].map((user) => ({ user })),
        error,
      ),
    }
  }),
  authorizeRequest(describeClientQuotasApi, ACTIONS.describeQuotas),
  authorizeRequest(alterClientQuotasApi, ACTIONS.alterQuotas, (error, { entries }) => ({
    entries: entryErrors(entries, error),
  })),
]

function entryErrors<Entry extends object>(
  entries: readonly Entry[],
  error: KafkaError,
): (Entry & Pick<KafkaError, 'errorCode'>)[] {
  return entries.map((entry, i) => ({
    ...entry,
    ...(i < DENIAL_MESSAGES_MAX ? error : { errorCode: error.errorCode }),
  }))
}
