// Three brokers on virtual time, with a round trip either between them or between them and the client.

import { json } from '../../../src/client/typed/codecs/schema-codecs.ts'
import type { Stage } from '../../support/stage.ts'
import { REMOTE, Remote, startWithTopic } from './remote.ts'

export type Far = 'brokers' | 'client'

export class Distance {
  readonly stage
  readonly remote
  readonly client
  readonly roundTripMs

  private constructor(stage: Stage, roundTripMs: number) {
    this.stage = stage
    this.remote = new Remote(stage)
    this.client = this.remote.remoteClient('Node')
    this.roundTripMs = roundTripMs
  }

  static async start(far: Far, roundTripMs = 100, settings: Record<string, number | string> = {}) {
    const stage = await startWithTopic({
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
    return new Distance(stage, roundTripMs)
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
    const startMs = this.stage.nowMs
    await work()
    return (this.stage.nowMs - startMs) / this.roundTripMs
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

export function pushesTo(stage: Stage, fetcher: 'follower' | 'consumer' | 'worker'): number {
  const brokers = stage.nodes.flatMap(({ server }) => server?.broker ?? [])
  return brokers.reduce((sum, { counters }) => sum + counters.pushes[fetcher], 0)
}

const median = (values: number[]) => values.sort((a, b) => a - b)[values.length >> 1]!
