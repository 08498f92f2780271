// A cluster on virtual time with the topic `t`, and a remote client whose links can be slow or forget their connections.

import { expect } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { Client } from '../../../src/client/client.ts'
import type { Channel, ChannelHandlers, Transport } from '../../../src/io/net/transport.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import type { SimulatedChannel } from '../../../src/testing/network/simulated-channel.ts'
import { RecordingLog } from '../../../src/testing/process/recording-log.ts'
import { SimulatedClock } from '../../../src/testing/simulation/simulated-clock.ts'
import { resolveClientSettings } from '../../client/client-settings.ts'
import { Stage } from '../../support/stage.ts'

export const topic = 't'
export const PLATFORMS = ['Node', 'a browser'] as const
type Platform = (typeof PLATFORMS)[number]

/** In bytes per millisecond. */
export const MBIT = 125

export const REMOTE = 'remote'

export async function startWithTopic(
  options: {
    readonly nodes?: number
    readonly voters?: number
    readonly partitions?: number
    readonly settings?: Readonly<Record<string, number | string>>
    readonly beforeStart?: (stage: Stage) => void
  } = {},
): Promise<Stage> {
  const { nodes = 1, voters = 1, partitions = 1, settings = {} } = options
  const stage = new Stage({ seed: 1, nodes, voters, settings })
  options.beforeStart?.(stage)
  await stage.start()
  const client = stage.newClient()
  await stage.done(client.admin.createTopic({ name: topic, partitions, replicationFactor: nodes }))
  await stage.done(client.close())
  return stage
}

/** The machine of the remote clients, with its own clock, log and connections. */
export class Remote {
  readonly stage: Stage
  readonly clock: SimulatedClock
  readonly log = new RecordingLog()
  /** The connections that the remote client has opened. */
  readonly channels: SimulatedChannel[] = []

  constructor(stage: Stage) {
    this.stage = stage
    this.clock = new SimulatedClock({ kernel: stage.kernel, onCall: () => {} })
  }

  /** For work in the background: its error fails the next timed step. */
  readonly fail = (error: unknown): void => void this.stage.failures.push(String(error))

  get receivedBytes(): number {
    return this.channels.reduce((sum, { receivedBytes }) => sum + receivedBytes, 0)
  }

  get sentBytes(): number {
    return this.channels.reduce((sum, { sentBytes }) => sum + sentBytes, 0)
  }

  remoteClient(platform: Platform): Client {
    const { network, cluster } = this.stage
    const { clock, log } = this
    const endpoint = network.endpoint({ name: REMOTE, clock })
    const transport: Transport = {
      connect: async (url, options) => {
        const channel = (await endpoint.connect(url, options)) as SimulatedChannel
        this.channels.push(channel)
        return platform === 'Node' ? channel : asInBrowser(channel)
      },
    }
    const environment = {
      clock,
      log,
      transport,
      random: seededRandom(1),
      cpu: createNodeCpu(),
      hashing: null,
    }
    return new Client({ bootstrap: cluster.bootstrap, settings: resolveClientSettings({}), environment })
  }

  /** Drops all further bytes of the open connections without a reset, as a NAT does that has forgotten them. */
  forgetConnections(): void {
    for (const channel of this.channels) Object.assign(channel, { send() {}, ping() {}, receive() {} })
  }

  async freeze(ms: number): Promise<void> {
    this.clock.pause()
    await this.stage.pass(ms)
    this.clock.resume()
  }
}

/** Sets the speed between the remote client and all nodes. The buffers on the way hold any amount. */
export function limitLinks(stage: Stage, direction: 'up' | 'down', bytesPerMs: number, latencyMs = 20): void {
  const link = { bytesPerMs, latency: { minMs: latencyMs, meanMs: latencyMs } }
  for (const { name } of stage.nodes) {
    if (direction === 'up') stage.network.setLink(REMOTE, name, link)
    else stage.network.setLink(name, REMOTE, link)
  }
}

/** Sends records of this size round the partitions. @returns the virtual milliseconds that this took */
export function fill(
  stage: Stage,
  records: { readonly count: number; readonly bytes: number; readonly partitions?: number },
  producer = stage.newClient().producer(),
): Promise<number> {
  const { count, bytes, partitions = 1 } = records
  const value = new Uint8Array(bytes)
  const sends = Array.from({ length: count }, (_, i) =>
    producer.send({ topic, partition: i % partitions, value }),
  )
  return timed(stage, Promise.all(sends))
}

/** @returns the virtual milliseconds that the work took */
export async function timed(stage: Stage, work: Promise<unknown>): Promise<number> {
  const startMs = stage.nowMs
  await stage.done(work, 600_000)
  expect(stage.failures).toEqual([])
  return stage.nowMs - startMs
}

/** Hides the unfinished messages and the pings of a channel. */
function asInBrowser(channel: SimulatedChannel): Channel {
  channel.ping = () => {}
  return {
    remoteAddress: channel.remoteAddress,
    subprotocol: channel.subprotocol,
    hidesPartialMessages: true,
    get bufferedBytes() {
      return channel.bufferedBytes
    },
    start: (handlers: ChannelHandlers) => channel.start(handlers),
    send: (parts) => channel.send(parts),
    limitMessages: (maxBytes) => channel.limitMessages(maxBytes),
    close: (code, reason) => channel.close(code, reason),
    abort: (reason) => channel.abort(reason),
  }
}

export async function takeRecords(records: AsyncIterable<unknown>, count: number): Promise<void> {
  let taken = 0
  for await (const _ of records) if (++taken === count) break
}
