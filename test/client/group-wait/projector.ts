// A worker to wait for, and what the tests of such waits expect.

import type { WorkerHandler, WorkerOptions } from '../../../src/index.ts'
import type { Simulation } from '../../../src/testing/index.ts'
import { failure } from '../../support/promises.ts'
import type { Requests } from '../requests.ts'
import { textTopic } from '../shop.ts'

/** Far below the heartbeat interval and the length of a poll, so only a notification gets a wait done in this virtual time. */
export const AT_ONCE = { timeout: '300ms' } as const

/** A worker in a client of its own, which would not commit for an hour by itself. */
export function projector(
  sim: Simulation,
  handler: WorkerHandler<string, string> = () => {},
  options: WorkerOptions = {},
) {
  const consumer = { autoCommitIntervalMs: 3_600_000 }
  return textTopic(sim.client(), 'orders').consume('projector', handler, {
    from: 'beginning',
    consumer,
    ...options,
  })
}

export const countOf = ({ names }: Requests, api: string): number =>
  names.filter((name) => name === api).length

export const timedOut = (message: string | RegExp): object => failure('REQUEST_TIMED_OUT', message)
