// The rights for the APIs about rules, users and quotas. Their changes have no error for the whole request.
import { createAclsApi, deleteAclsApi, describeAclsApi } from '../../kafka-wire/apis/acls.ts'
import {
  alterClientQuotasApi,
  alterUserScramCredentialsApi,
  describeClientQuotasApi,
  describeUserScramCredentialsApi,
} from '../../kafka-wire/apis/users.ts'
import type { KafkaError } from '../serving/kafka-errors.ts'
import { atTop, MESSAGES_MAX, onCluster, type Row } from './rows.ts'

export const ACCESS_ROWS: readonly Row[] = [
  onCluster(describeAclsApi, 'describe', atTop),
  onCluster(createAclsApi, 'alter', (error, { creations }) => ({ results: inEach(creations, error) })),
  onCluster(deleteAclsApi, 'alter', (error, { filters }) => ({ filterResults: inEach(filters, error) })),
  onCluster(describeUserScramCredentialsApi, 'describe', atTop),
  onCluster(alterUserScramCredentialsApi, 'alter', (error, { deletions, upsertions }) => {
    const names = new Set([...deletions, ...upsertions].map(({ name }) => name))
    return {
      results: inEach(
        [...names].map((user) => ({ user })),
        error,
      ),
    }
  }),
  onCluster(describeClientQuotasApi, 'describe-configs', atTop),
  onCluster(alterClientQuotasApi, 'alter-configs', (error, { entries }) => ({
    entries: inEach(entries, error),
  })),
]

function inEach<Entry extends object>(
  entries: readonly Entry[],
  error: KafkaError,
): (Entry & Pick<KafkaError, 'errorCode'>)[] {
  return entries.map((entry, i) => ({
    ...entry,
    ...(i < MESSAGES_MAX ? error : { errorCode: error.errorCode }),
  }))
}
