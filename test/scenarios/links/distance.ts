// Three brokers on virtual time, with a round trip either between them or between them and the client.
import { json } from '../../../src/client/typed/codecs/schema-codecs.ts'
import { REMOTE, Remote } from './remote.ts'

export type Far = 'brokers' | 'client'

export class Distance {
  readonly remote
  readonly client
  readonly roundTripMs

  private constructor(remote: Remote, roundTripMs: number) {
    this.remote = remote
    this.client = remote.remoteClient('Node')
    this.roundTripMs = roundTripMs
  }

  static async start(far: Far, roundTripMs = 100, settings: Record<string, number | string> = {}) {
    const remote = await Remote.start({
      nodes: 3,
      voters: 3,
      settings,
      beforeStart: ({ cluster, network }) => {
        const names = [REMOTE, ...cluster.nodes.map(({ name }) => name)]
        for (const a of names)
          for (const b of names) {
            const ms = [a, b].includes(REMOTE) === (far === 'client') ? roundTripMs / 2 : 0.05
            if (a !== b) network.setLink(a, b, { latency: { minMs: ms, meanMs: ms } })
          }
      },
    })
    return new Distance(remote, roundTripMs)
  }

  get nowMs() {
    return this.remote.stage.nowMs
  }

  get brokers() {
    return this.remote.stage.nodes.flatMap(({ server }) => server?.broker ?? [])
  }

  pushesTo(fetcher: 'follower' | 'consumer' | 'worker') {
    return this.brokers.reduce((sum, { counters }) => sum + counters.pushes[fetcher], 0)
  }

  async run<T>(work: () => Promise<T>) {
    const result = work()
    await this.remote.timed(result)
    return result
  }

  async topic(options: { partitions?: number; keyIndex?: boolean; queue?: boolean } = {}) {
    const topic = this.client.topic('far', { value: json<number>() })
    await topic.create({ partitions: 3, replicationFactor: 3, ...options })
    return topic
  }

  sleep(roundTrips: number) {
    return new Promise<void>((resolve) => this.remote.clock.setTimer(roundTrips * this.roundTripMs, resolve))
  }

  async roundTrips(work: () => Promise<unknown>) {
    const startMs = this.nowMs
    await work()
    return (this.nowMs - startMs) / this.roundTripMs
  }

  /** The median of calls that overlap. */
  async steady(work: (i: number) => Promise<unknown>, perRoundTrip = 10, roundTrips = 30) {
    const calls = []
    for (let i = 0; i < roundTrips * perRoundTrip; i++) {
      calls.push(this.roundTrips(() => work(i)))
      await this.sleep(1.013 / perRoundTrip)
    }
    return median((await Promise.all(calls)).slice(calls.length / 3))
  }

  /** The worst of single calls, after a warm-up. */
  async lone(work: (i: number) => Promise<unknown>) {
    const times = []
    for (let i = 0; i < 20; i++) {
      await this.sleep(2 + ((i * 0.37) % 1))
      times.push(await this.roundTrips(() => work(i % 10)))
    }
    return Math.max(...times.slice(10))
  }
}

const median = (values: number[]) => values.sort((a, b) => a - b)[values.length >> 1]!
