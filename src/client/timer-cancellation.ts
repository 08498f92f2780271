// Cancels one *timer*, a stored record that is published when it is due, for the CLI and the console. It also finds out whether that was in
// time. `producer.cancelTimer` cannot, because it only writes a record.
import type { RequestOf, ResponseOf } from '../formats/protocol/api.ts'
import { cancelPendingTimer } from '../formats/protocol/timers.ts'
import { partitionForKey } from '../formats/record/key-partition.ts'
import { toVltavaError } from '../model/errors.ts'
import { TIMERS_TOPIC } from '../model/topic-name.ts'
import { startCall } from './admin/admin-call.ts'
import { timerPartitions } from './admin/timer-admin.ts'
import { Client } from './client.ts'
import { type Call, toLeader } from './cluster/call.ts'
import { COORDINATOR_TIMEOUT_MS } from './cluster/coordinator.ts'

/** `sent`: the timer is not pending now, but it is unknown whether it was before. */
export type CancellationOutcome = ResponseOf<typeof cancelPendingTimer>['outcome'] | 'sent'

export interface CancellationTarget {
  readonly topic: string
  readonly timerId: string
  /** Spares a timer that has replaced the one with this due time. null cancels whichever has the id. */
  readonly dueMs: number | null
}

const OUTCOME_TEXTS: Readonly<Record<CancellationOutcome, string>> = {
  cancelled: 'is cancelled',
  'not-found': 'is not pending: it was published or cancelled, or the id is wrong',
  'too-late': 'is no longer pending, but its publication had begun, so its record may have been published',
  replaced: 'was not cancelled: its id now belongs to a timer with another due time',
  sent: 'is no longer pending, but it is unknown whether it was pending before. You lack read on the topic, a response was lost, or the broker runs 0.6.0',
}

export function describeTimerCancellation(
  { topic, timerId }: CancellationTarget,
  outcome: CancellationOutcome,
): string {
  return `Timer ${JSON.stringify(timerId)} of ${topic} ${OUTCOME_TEXTS[outcome]}.`
}

export async function cancelTimerWithOutcome(
  client: Client,
  { topic, timerId, dueMs }: CancellationTarget,
  timeoutMs?: number,
): Promise<CancellationOutcome> {
  try {
    return await startCall(Client.contextOf(client), { timeoutMs }, 'timer cancellation').run((call) =>
      cancelAtLeader(call, { topic, id: timerId, dueMs }),
    )
  } catch (thrown) {
    const { code } = toVltavaError(thrown)
    if (code !== 'TOPIC_AUTHORIZATION_FAILED' && code !== 'UNSUPPORTED_VERSION') throw thrown
  }
  // A produced cancellation needs only `write`, and every broker takes it.
  const producer = client.producer({ deliveryTimeoutMs: timeoutMs })
  try {
    await producer.cancelTimer({ topic, timerId })
  } finally {
    await producer.close()
  }
  return 'sent'
}

async function cancelAtLeader(
  call: Call,
  timer: Omit<RequestOf<typeof cancelPendingTimer>, 'partition'>,
): Promise<CancellationOutcome> {
  const { length } = await timerPartitions(call, timer.topic)
  if (length === 0) return 'not-found'
  const partition = partitionForKey(call.context.environment.cpu.encodeUtf8(timer.id), length)
  let mayHaveCancelled = false
  const { outcome } = await call.exchange(
    toLeader(TIMERS_TOPIC, partition, COORDINATOR_TIMEOUT_MS),
    ({ send }) =>
      send(cancelPendingTimer, { ...timer, partition }).catch((thrown: unknown) => {
        mayHaveCancelled ||= !toVltavaError(thrown).definite
        throw thrown
      }),
  )
  return outcome === 'not-found' && mayHaveCancelled ? 'sent' : outcome
}
