// Loops over a topic of the fake cluster, by a reader or by the full client.

import { seededRandom } from '../../../src/base/random.ts'
import { Reader, type ReaderRecordsOptions } from '../../../src/client/reader/reader.ts'
import type { ReaderInit } from '../../../src/client/reader/reader-context.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import type { RecordStream } from '../../../src/client/typed/common/record-stream.ts'
import { createWebCpu } from '../../../src/io/platform/web/web-cpu.ts'
import { type ClientSettings, resolveClientSettings } from '../client-settings.ts'
import type { FakeTopic } from '../fake-cluster.ts'
import { type Harness, makeHarness, type Watched, watch } from '../harness.ts'

export interface Loop {
  readonly stream: RecordStream<string>
  readonly values: readonly string[]
  readonly end: Watched<void>
}

export interface ReaderHarness extends Harness {
  readonly topic: FakeTopic
  readonly reader: Reader
  /** The reader or the full client, whichever `read` uses. */
  readonly subject: { close(): Promise<void> }
  /** Starts a loop over a topic in the background. */
  read(options?: ReaderRecordsOptions<string>, name?: string): Loop
}

export interface ReaderHarnessOptions {
  readonly settings?: ClientSettings
  readonly loadCodec?: ReaderInit['loadCodec']
}

/** A reader or the full client, and the topic "orders", whose partitions have these leaders. */
export async function withOrders(
  kind: 'reader' | 'client',
  leaders: readonly (number | null)[],
  { settings = {}, loadCodec = () => null }: ReaderHarnessOptions = {},
): Promise<ReaderHarness> {
  const harness = await makeHarness({ settings })
  const { clock, log, network, cluster, client } = harness
  const transport = network.endpoint('reader')
  const reader = new Reader({
    bootstrap: cluster.bootstrap,
    environment: { clock, log, transport, random: seededRandom(1), cpu: createWebCpu(), hashing: null },
    settings: resolveClientSettings(settings),
    loadCodec,
  })
  const read = (options: ReaderRecordsOptions<string> = { from: 'beginning' }, name = 'orders'): Loop => {
    const codecs = { value: text() }
    const stream = (kind === 'reader' ? reader.topic(name, codecs) : client.topic(name, codecs)).records(
      options,
    )
    const values: string[] = []
    const run = async (): Promise<void> => {
      for await (const { value } of stream) values.push(value)
    }
    return { stream, values, end: watch(run()) }
  }
  const topic = cluster.addTopic('orders', leaders)
  return { ...harness, topic, read, reader, subject: kind === 'reader' ? reader : client }
}
