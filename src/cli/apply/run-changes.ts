// Makes the changes that `vltava apply` has planned. Each request is atomic and harmless to repeat, so a run may be interrupted, or overlap
// with another run.
import { unreachable } from '../../base/assert.ts'
import { forEachConcurrently } from '../../base/async/concurrency.ts'
import type { Admin, CreatePartitionsOptions } from '../../client/admin/admin.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { KAFKA_ACLS_AT_ONCE_MAX } from '../../model/limits.ts'
import { configText } from './apply-file.ts'
import { type Change, changeLines, type ValueChange } from './changes.ts'

/** Each call waits until its change has reached all brokers. Concurrent requests hide that wait. */
const REQUESTS_AT_ONCE = 32

/** A phase starts when the one before it is complete. Deletions wait for the other changes of topics, as they cannot be undone. */
const PHASES: readonly { readonly actions: readonly Change['action'][]; readonly concurrency: number }[] = [
  { actions: ['alter-broker-settings'], concurrency: 1 },
  { actions: ['create-topic', 'add-partitions', 'alter-configs'], concurrency: REQUESTS_AT_ONCE },
  // A lower factor may need the new min.insync.replicas.
  { actions: ['alter-replication-factor'], concurrency: REQUESTS_AT_ONCE },
  { actions: ['delete-topic'], concurrency: REQUESTS_AT_ONCE },
  // A group's dead-letter topic must exist by now.
  { actions: ['alter-group-configs'], concurrency: REQUESTS_AT_ONCE },
  { actions: ['alter-quotas'], concurrency: REQUESTS_AT_ONCE },
  { actions: ['add-acl', 'remove-acl'], concurrency: 1 },
]

/**
 * Groups changes into requests. Neighboring ACL changes of one action share a request, up to a limit. A removal that `mayLockOut` can take
 * away the caller's own right to change ACLs, so it and all removals after it go into one final request.
 */
export function toRequests(changes: readonly Change[]): readonly (readonly Change[])[] {
  const requests: Change[][] = []
  let isFinalRequest = false
  for (const change of changes) {
    const last = requests.at(-1)
    const startsFinalRequest: boolean = 'acl' in change && change.mayLockOut === true && !isFinalRequest
    const fits =
      'acl' in change &&
      last?.[0]?.action === change.action &&
      (isFinalRequest || last.length < KAFKA_ACLS_AT_ONCE_MAX)
    if (fits && !startsFinalRequest) last.push(change)
    else requests.push([change])
    isFinalRequest ||= startsFinalRequest
  }
  return requests
}

/**
 * Stops at the first failure. A topic to be deleted that is already gone is none, and neither is a topic to be created that somebody else
 * has created meanwhile. Returns the latter.
 */
export async function runChanges(
  admin: Admin,
  changes: readonly Change[],
  onDone: (count: number) => void,
  partitionOptions: CreatePartitionsOptions = {},
): Promise<ReadonlySet<string>> {
  const createdByOthers = new Set<string>()
  for (const { actions, concurrency } of PHASES) {
    const requests = toRequests(changes.filter(({ action }) => actions.includes(action)))
    await forEachConcurrently(requests, concurrency, async (request) => {
      const first = request[0]!
      try {
        await send(admin, request, partitionOptions)
      } catch (thrown) {
        const { code, message } = toVltavaError(thrown)
        if (first.action === 'create-topic' && code === 'TOPIC_ALREADY_EXISTS')
          createdByOthers.add(first.topic)
        else if (!(first.action === 'delete-topic' && code === 'UNKNOWN_TOPIC_OR_PARTITION'))
          throw new VltavaError(code, `The change "${changeLines(first)[0]}" failed. ${message}`, {
            cause: thrown,
          })
      }
      onDone(request.length)
    })
  }
  return createdByOthers
}

function send(
  admin: Admin,
  request: readonly Change[],
  partitionOptions: CreatePartitionsOptions,
): Promise<unknown> {
  const change = request[0]!
  const acls = request.flatMap((one) => ('acl' in one ? [one.acl] : []))
  switch (change.action) {
    case 'alter-broker-settings':
      return admin.brokers.alterConfigs({ broker: null, ...toAlteration(change.configs) })
    case 'create-topic': {
      const { topic: name, partitions, replicationFactor, observers } = change
      return admin.createTopic({
        name,
        partitions,
        replicationFactor: change.isDefaultFactor ? null : replicationFactor,
        observers,
        configs: toAlteration(change.configs).set,
      })
    }
    case 'add-partitions':
      return admin.createPartitions(change.topic, change.to, partitionOptions)
    case 'alter-replication-factor':
      return admin.alterReplicationFactor({ topic: change.topic, replicationFactor: change.to })
    case 'alter-configs':
      return admin.alterConfigs({ topic: change.topic, ...toAlteration(change.configs) })
    case 'alter-group-configs':
      return admin.groups.alterConfigs({ group: change.group, ...toAlteration(change.configs) })
    case 'delete-topic':
      return admin.deleteTopic(change.topic)
    case 'alter-quotas':
      return admin.quotas.set(
        change.entity,
        Object.fromEntries(change.quotas.map(({ name, to }) => [name, to])),
      )
    case 'add-acl':
      return admin.acls.add(acls)
    case 'remove-acl':
      return admin.acls.remove(acls)
    default:
      return unreachable(change)
  }
}

function toAlteration(configs: readonly ValueChange[]): {
  readonly set: Readonly<Record<string, string>>
  readonly delete: readonly string[]
} {
  return {
    set: Object.fromEntries(
      configs.flatMap(({ name, to }) => (to === null ? [] : [[name, configText(name, to)]])),
    ),
    delete: configs.filter(({ to }) => to === null).map(({ name }) => name),
  }
}
