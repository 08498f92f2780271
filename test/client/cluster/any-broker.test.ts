import { expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { type AnyBrokerOptions, AnyBrokerSender } from '../../../src/client/cluster/any-broker.ts'
import { VltavaError } from '../../../src/model/errors.ts'

/** Broker 4 runs. The bootstrap addresses 1 to 3 drop packets, so one dial outlasts the deadline of a request. */
function lostRegion(dialMs: number) {
  let nowMs = 0
  const survivor = { brokerId: 4, url: 'ws://4', fenced: false }
  const connection = {}
  const dial = ({ url }: { url: string }) => {
    if (url === survivor.url) return Promise.resolve(connection)
    nowMs += dialMs
    return Promise.reject(new VltavaError('CONNECTION_FAILED', 'no channel was opened'))
  }
  const sender = new AnyBrokerSender({
    clock: { monotonicMs: () => nowMs },
    random: seededRandom(1),
    bootstrapUrls: ['ws://1', 'ws://2', 'ws://3', survivor.url],
    view: { clusterId: 'c', standbys: [], brokers: () => [survivor], broker: () => survivor },
    connections: {
      dial,
      connectedTo: ({ url }: { url: string }) => (url === survivor.url ? connection : null),
      isBackingOff: () => false,
    },
  } as unknown as AnyBrokerOptions<never>)
  const request = () => Promise.resolve('response')
  return () =>
    sender
      .send({ request, attemptTimeoutMs: dialMs, deadlineMs: nowMs + dialMs, tryLast: new Set([4]) })
      .catch((error: VltavaError) => error.code)
}

it.each([700, 5_000])(
  'the only broker is to be tried last, after addresses that are silent for %i ms -> each delays it once',
  async (dialMs) => {
    const send = lostRegion(dialMs)
    const results = [await send(), await send(), await send(), await send(), await send()]
    expect(results).toEqual([...Array(3).fill('CONNECTION_FAILED'), 'response', 'response'])
  },
)
