// Pauses a queue, or pins its policy so that joining workers cannot change it. Both *switches* are group configs. A change reaches the
// coordinator with the metadata. Each partition's leader learns of it from the response to its next write of the queue's state to the
// coordinator. The calls wait until the change is in effect.
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import { QUEUE_PAUSED_CONFIG, QUEUE_PINNED_CONFIG } from '../../../model/queues/queue-config.ts'
import type { Call } from '../../cluster/call.ts'
import { unlessCallEnded } from '../admin-call.ts'
import { changeConfigs, fetchConfigs } from '../config-calls.ts'
import { fetchQueue } from './fetch-queue.ts'
import type { DescribeQueueResponse } from './queue-description.ts'

/** Each state write gives a leader a lease: it may deliver jobs for 1 s after the write began. The rest is a margin for its clock. */
const LEASE_WAIT_MS = 1_250
const POLL_MS = 100

export const PAUSE = { config: QUEUE_PAUSED_CONFIG, field: 'isPaused' } as const
export const PIN = { config: QUEUE_PINNED_CONFIG, field: 'isPinned' } as const

type Switch = typeof PAUSE | typeof PIN

export interface ConfigChange {
  readonly name: string
  readonly value: string | null
}

export async function pauseQueue(call: Call, queue: string): Promise<void> {
  await switchOn(call, queue, PAUSE)
  // Once the lease has passed, even a leader that does not respond has stopped delivering. `call.pause` may return early, hence the loop.
  const lease = call.renewed(LEASE_WAIT_MS)
  while (!lease.isExpired && !call.isExpired) await call.pause(Math.min(lease.remainingMs, call.remainingMs))
  await awaitEffect(
    call,
    queue,
    // `isPausing` means that the coordinator has the pause, but the leader of some partition may still deliver.
    ({ isPaused, isPausing }) => lease.isExpired && isPaused === true && !isPausing,
  )
}

/** @param others configs to set in the same change */
export async function switchOn(
  call: Call,
  queue: string,
  { config, field }: Switch,
  others: readonly ConfigChange[] = [],
): Promise<void> {
  // Fetch the queue first: group configs can be set for any name, so a misspelt one would succeed.
  await fetchQueue(call, queue)
  await alter(call, queue, [{ name: config, value: 'true' }, ...others])
  await awaitEffect(call, queue, (response) => response[field] === true)
}

export async function switchOff(call: Call, queue: string, { config, field }: Switch): Promise<void> {
  const found = await fetchQueue(call, queue).catch(async (thrown: unknown) => {
    // The config outlives a deleted queue, and would apply to the next one of that name.
    if (toVltavaError(thrown).code === 'GROUP_ID_NOT_FOUND' && (await isSet(call, queue, config))) return null
    throw thrown
  })
  await alter(call, queue, [{ name: config, value: null }])
  if (found !== null) await awaitEffect(call, queue, (response) => response[field] === false)
}

function alter(call: Call, queue: string, changes: readonly ConfigChange[]): Promise<void> {
  return changeConfigs(call, { resource: 'group', name: queue, changes, validateOnly: false })
}

async function isSet(call: Call, queue: string, config: string): Promise<boolean> {
  const configs = await fetchConfigs(call, { resource: 'group', name: queue })
  return configs.some(({ name, isDefault }) => name === config && !isDefault)
}

async function awaitEffect(
  call: Call,
  queue: string,
  isInEffect: (response: DescribeQueueResponse) => boolean,
): Promise<void> {
  const unconfirmed = `The change of queue "${queue}" is stored, but is not known to be in effect.`
  while (!call.isExpired) {
    const { response } = await fetchQueue(call, queue).catch((thrown: unknown) => {
      const cause = unlessCallEnded(thrown)
      throw new VltavaError(cause.code, `${unconfirmed} ${cause.message}`, { cause })
    })
    if (isInEffect(response)) return
    await call.pause(Math.min(POLL_MS, call.remainingMs))
  }
  throw new VltavaError(
    'REQUEST_TIMED_OUT',
    `${unconfirmed} The timeout is too short, a broker is slow, or someone has undone the change. Repeat the call.`,
  )
}
