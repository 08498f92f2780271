// Lets `createClient` find the clock of a test cluster in the same process. A diagnostics channel also connects separate copies of
// this module, as in a bundled application or after a test runner has reset its modules. In production nothing subscribes.
import { channel, subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Clock, Timer } from '../../../base/clock.ts'

const CHANNEL_NAME = 'vltava:test-clock'

interface ClockRequest {
  readonly bootstrap: string | readonly string[]
  clock: Clock | null
}

export function findTestClock(bootstrap: ClockRequest['bootstrap']): Clock | null {
  const request: ClockRequest = { bootstrap, clock: null }
  channel(CHANNEL_NAME).publish(request)
  return request.clock
}

/** Until it is cancelled, gives the clock to each new client that bootstraps from one of these loopback ports. */
export function offerTestClock(ports: readonly number[], clock: Clock): Timer {
  const address = new RegExp(`(^|[\\s,/])(127\\.0\\.0\\.1|localhost):(${ports.join('|')})\\b`, 'i')
  const respond = (message: unknown): void => {
    const request = message as ClockRequest
    if (address.test(String(request.bootstrap))) request.clock = clock
  }
  subscribe(CHANNEL_NAME, respond)
  return { cancel: () => void unsubscribe(CHANNEL_NAME, respond) }
}
