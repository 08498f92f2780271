// The page joins no group, has no session, typed topic or causal order, consumes only from leaders, writes no gzip, creates no
// tokens and keeps no log. vite.config.ts puts this file in place of those parts of the client, and of the parts that views load
// on demand. That keeps the first view within its size budget.
import { type Log, silentLog } from '../../src/base/log.ts'
import type { drainPlan as realDrainPlan } from '../../src/client/admin/drain-plan.ts'
import type { changeReplicationFactor as realChangeFactor } from '../../src/client/admin/replication-factor.ts'
import type { ClientContext } from '../../src/client/cluster/client-context.ts'
import type { TLS_OPTION as RealTlsOption, ResolvedTls } from '../../src/client/common/tls-option.ts'
import type { ConsistencyTokenWaiter as RealTokenWaiter } from '../../src/client/consumer/consistency-token-waiter.ts'
import type { Consumer as RealConsumer } from '../../src/client/consumer/consumer.ts'
import type { DeadLetterHost } from '../../src/client/dead-letters/letter-scan.ts'
import type { UnknownFieldWarner as RealFieldWarner } from '../../src/client/producer/unknown-field-warner.ts'
import type { AnyApi } from '../../src/protocol/api.ts'
import { metadataChanged } from '../../src/protocol/cluster-metadata.ts'
import { offsetsAwaited } from '../../src/protocol/groups/await-offsets.ts'
import { groupChanged } from '../../src/protocol/groups/membership.ts'

/** The only messages that a client serves. The whole table would bring in the schemas of the requests between nodes. */
const APIS: readonly AnyApi[] = [metadataChanged, groupChanged, offsetsAwaited]
export const API_BY_KEY: ReadonlyMap<number, AnyApi> = new Map(APIS.map((api) => [api.key, api]))

function leftOut(): never {
  throw new Error('The console is built without this part of the client; see console/vite.config.ts.')
}

/** Every client constructs these parts. */
class WithoutCalls {}

/** Only typed topics wait for a group. */
export class GroupWaits {
  close(): void {}
}
export const KeyClient = GroupWaits

/** The page's consumers have no token to wait for. */
export class ConsistencyTokenWaiter implements Pick<RealTokenWaiter, 'isValidFor' | 'mayFetchPartition'> {
  isValidFor = (): boolean => true
  mayFetchPartition = (): boolean => true
}

/** The page passes `tls: true` or nothing, so it needs no checks of certificates. */
export const TLS_OPTION: typeof RealTlsOption = {
  fallback: { value: undefined },
  allowed: 'true',
  check: () => true,
}

export function resolveTls(isRequired: true | undefined): ResolvedTls {
  return { isRequired, credentials: {} }
}

export function rejectNodeOnlyTlsOptions(): void {}

export function createDefaultLog(): Log {
  return silentLog
}

/** Its warnings would go to the log. */
export class UnknownFieldWarner implements Pick<RealFieldWarner, 'check'> {
  check(): void {}
}

/** Only the live tail consumes, so the view of records provides the real class when it loads. */
export let Consumer: typeof RealConsumer | typeof leftOut = leftOut

export function provideConsumer(real: typeof RealConsumer): void {
  Consumer = real
}

/** The view of brokers provides the real function when it loads. */
export let drainPlan: typeof realDrainPlan = leftOut

export function provideDrainPlan(real: typeof realDrainPlan): void {
  drainPlan = real
}

/** The dialog that changes a replication factor provides the real function when it loads. */
export let changeReplicationFactor: typeof realChangeFactor = leftOut

export function provideChangeFactor(real: typeof realChangeFactor): void {
  changeReplicationFactor = real
}

/** The view of users, ACLs and quotas loads the real classes on demand, and builds them from this context. */
export class UserAdmin {
  readonly context: ClientContext

  constructor(context: ClientContext) {
    this.context = context
  }
}

/** The views of dead letters, queues, timers and backups load their classes on demand, and build them from these parts. */
export class DeadLetters {
  readonly host: DeadLetterHost

  constructor(host: DeadLetterHost) {
    this.host = host
  }
}

/** The page reads gzip batches, but writes none. */
export { Gunzip } from 'fflate'

export {
  leftOut as gzipSync,
  leftOut as isLogger,
  leftOut as toLog,
  leftOut as CausalBatchSplitter,
  leftOut as ReplicaLagPoller,
  leftOut as GroupConsumer,
  leftOut as resolveGroupOptions,
  leftOut as countPendingLetters,
  leftOut as Session,
  leftOut as startQueueWorker,
  leftOut as Topic,
  WithoutCalls as Tracing,
  WithoutCalls as AclAdmin,
  WithoutCalls as BackupAdmin,
  WithoutCalls as ClusterAdmin,
  WithoutCalls as RestoreAdmin,
  WithoutCalls as QueueAdmin,
  WithoutCalls as QuotaAdmin,
  WithoutCalls as TimerAdmin,
  WithoutCalls as TokenAdmin,
}
